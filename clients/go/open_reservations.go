package tidegate

import (
	"cmp"
	"crypto/rand"
	"sync"
	"time"

	"tidegate/internal/backlog"
)

// defaultTTL is the service's ttl for a reservation that sets none.
const defaultTTL = time.Minute

// openReservations are those that the fallback has granted. The service is owed only their final cost: when they are
// settled, or else their estimate when they expire or the client closes. A settlement after that is owed as a
// difference. It is safe for concurrent use.
type openReservations struct {
	owe  func(backlog.Sum)
	mu   sync.Mutex
	byID map[string]*openReservation
}

type openReservation struct {
	table     *openReservations
	id        string
	estimates []*backlog.Sum // by request; nil if the fallback has not counted it
	ttl       time.Duration
	expiry    *time.Timer
	state     reservationState // guarded by the mutex of its table
}

type reservationState uint8

const (
	stateOpen    reservationState = iota
	stateExpired                  // its estimate is owed
	stateEnded
)

// open returns the earlier reservation if the caller repeats a call under its own ID.
func (t *openReservations) open(ownID string, ttl time.Duration, estimates []*backlog.Sum) *openReservation {
	t.mu.Lock()
	defer t.mu.Unlock()
	if earlier := t.byID[ownID]; earlier != nil {
		return earlier
	}

	r := &openReservation{table: t, id: cmp.Or(ownID, rand.Text()), estimates: estimates, ttl: cmp.Or(ttl, defaultTTL)}
	r.expiry = time.AfterFunc(r.ttl, r.expire)
	if t.byID == nil {
		t.byID = map[string]*openReservation{}
	}
	t.byID[r.id] = r
	return r
}

// forget owes nothing for a reservation, because the service has granted one with the same ID.
func (t *openReservations) forget(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.byID[id]; r != nil {
		r.leaveLocked(stateEnded)
	}
}

func (t *openReservations) expireAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.byID {
		r.endLocked(Settlement{}, stateExpired)
	}
}

func (r *openReservation) extend() { r.expiry.Reset(r.ttl) }

func (r *openReservation) expire() {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	if r.state == stateOpen {
		r.endLocked(Settlement{}, stateExpired)
	}
}

func (r *openReservation) settle(settlement Settlement) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	if r.state != stateEnded {
		r.endLocked(settlement, stateEnded)
	}
}

func (r *openReservation) endLocked(settlement Settlement, next reservationState) {
	for i, estimate := range r.estimates {
		if estimate == nil {
			continue
		}
		sum := *estimate
		sum.Amounts = settledAmounts(estimate.Amounts, settlement.usedBy(i))
		if r.state == stateExpired {
			sum.Amounts = sum.Amounts.Plus(estimate.Amounts.Negated())
		}
		r.table.owe(sum)
	}
	r.leaveLocked(next)
}

func (r *openReservation) leaveLocked(next reservationState) {
	if r.state == stateOpen {
		r.expiry.Stop()
		delete(r.table.byID, r.id)
	}
	r.state = next
}
