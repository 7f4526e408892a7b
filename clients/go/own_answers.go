package tidegate

// This file keeps the calls that the fallback has allowed under their caller's ID, so that a retry counts only once.
// The service gets the units of an outage without their calls, so only this client can recognise such a retry.

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"slices"
	"time"
)

const (
	defaultIDTTL = "1m"

	maxOwnAnswerBytes = 32 << 20
	ownRequestBytes   = 1000 // the memory of an answer for each of its requests, without the key
)

// An ownAnswer is a call that the fallback has decided. The mutex of the fallback guards it.
type ownAnswer struct {
	decision Decision
	hold     *localHold
	isOwed   bool // the backlog gets its units. It does not if the service may have run the call
}

// reservation returns a new result for an allowed call.
func (a *ownAnswer) reservation() *Reservation {
	reservation := &Reservation{Decision: a.decision, startAt: time.Now().Add(a.decision.Delay), hold: a.hold}
	if a.hold.owed != nil {
		reservation.extendInterval = a.hold.owed.ttl / extensionsPerTTL
	}
	return reservation
}

type callHash [sha256.Size]byte

type ownEntry struct {
	call   callHash
	answer *ownAnswer
	endsAt time.Time
	bytes  int
}

// ownAnswers drops its oldest entries if it is full. The zero value is empty. The mutex of the fallback guards it.
type ownAnswers struct {
	byCall      map[callHash]*ownEntry
	oldestFirst []*ownEntry
	bytes       int
}

// find returns nil if the call is no retry.
func (t *ownAnswers) find(call decisionCall) *ownAnswer {
	if id, _ := call.idAndTTL(); id == "" || len(t.byCall) == 0 {
		return nil
	}
	entry := t.byCall[call.hash()]
	if entry == nil || time.Now().After(entry.endsAt) || entry.answer.hold.isCancelled {
		return nil
	}
	return entry.answer
}

// add keeps the answer to a call with an ID, for the idTtl of its policies. That of a reservation also lasts its TTL.
func (t *ownAnswers) add(call decisionCall, answer *ownAnswer, allRules []rules) {
	id, ttl := call.idAndTTL()
	if id == "" {
		return
	}

	longest := slices.MaxFunc(allRules, func(a, b rules) int { return cmp.Compare(a.idTTL, b.idTTL) }).idTTL
	if call.method == methodReserve {
		longest = max(longest, cmp.Or(ttl, defaultTTL))
	}
	entry := &ownEntry{call: call.hash(), answer: answer, endsAt: time.Now().Add(longest)}
	for _, request := range call.requests {
		entry.bytes += ownRequestBytes + len(request.Key)
	}

	if t.byCall == nil {
		t.byCall = map[callHash]*ownEntry{}
	}
	t.byCall[entry.call] = entry
	t.oldestFirst = append(t.oldestFirst, entry)
	t.bytes += entry.bytes
	for len(t.oldestFirst) > 0 && (t.bytes > maxOwnAnswerBytes || time.Now().After(t.oldestFirst[0].endsAt)) {
		t.removeOldest()
	}
}

func (t *ownAnswers) removeOldest() {
	oldest := t.oldestFirst[0]
	t.oldestFirst[0], t.oldestFirst = nil, t.oldestFirst[1:]
	t.bytes -= oldest.bytes
	if t.byCall[oldest.call] == oldest {
		delete(t.byCall, oldest.call)
	}
}

// hash is equal for a call and its retries. The hint of a waiting job changes with each call, so it is left out.
func (call decisionCall) hash() callHash {
	call.hint = nil
	encoded, _ := json.Marshal([]any{call.method, call.body()}) // the call has been encoded before
	return sha256.Sum256(encoded)
}
