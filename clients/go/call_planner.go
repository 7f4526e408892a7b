package tidegate

import (
	"cmp"
	"time"

	"tidegate/internal/millis"
)

const (
	// Only a denial reports the pace of a limit. It is trusted for this long, because the limit may change.
	paceValidity = time.Second
	// With a shorter round trip, a call that comes too early costs too little time to be worth avoiding.
	distantRoundTrip = 5 * time.Millisecond
)

// A callPlanner times the next call of a wait queue, so that it reaches the service just when the limit allows it.
//
// For example, a denial says to retry in 100 ms, and its round trip took 30 ms. The next call then leaves 70 ms after
// the denial has arrived. After an allowed job there is no such wait, so the planner derives one from the limit's pace.
type callPlanner struct {
	msPerUnit     float64 // the pace of the last denial
	paceExpiresAt time.Time
	nextCallAt    time.Time
	lastRoundTrip time.Duration // 0 before the first call
}

// recordPace remembers the pace of a denial, if its limit returns units one by one.
func (p *callPlanner) recordPace(denied outcome) {
	if denied.advice.pace.unitsPerStep == 1 {
		p.msPerUnit = denied.advice.pace.stepMs
		p.paceExpiresAt = denied.sentAt.Add(paceValidity)
	}
}

// planNextCall plans the call that follows the outcome of a job with this cost, and returns the time until then.
func (p *callPlanner) planNextCall(result outcome, units float64) time.Duration {
	wait := result.RetryAfter
	if result.Allowed && time.Now().Before(p.paceExpiresAt) {
		wait = millis.Duration(units * p.msPerUnit)
	}

	// The wait began a round trip ago. Take the shorter of the last two, in case this call was slow by chance.
	roundTrip := time.Since(result.sentAt)
	wait -= min(roundTrip, cmp.Or(p.lastRoundTrip, roundTrip))
	p.nextCallAt = time.Now().Add(wait)
	p.lastRoundTrip = roundTrip
	return wait
}

// delayBeforeCall returns how long to hold back a call. One that is sent shortly before the planned time would be
// denied, and would still be in flight when the right time comes.
func (p *callPlanner) delayBeforeCall() time.Duration {
	untilPlanned := time.Until(p.nextCallAt)
	if p.lastRoundTrip > distantRoundTrip && untilPlanned < p.lastRoundTrip {
		return untilPlanned
	}
	return 0
}
