package tidegate

// This file predicts when a limit will allow the jobs of a wait queue. docs/design/waiting.md explains the numbers.

import (
	"cmp"
	"math"
	"time"

	"tidegate/internal/millis"
)

const (
	// The pace of a denial times later calls for this long.
	paceValidity = time.Second
	// With a shorter round trip, a call that comes too early costs too little time to be worth avoiding.
	distantRoundTrip = 5 * time.Millisecond
)

// pacing is the advice that the service adds to its decision for a job.
type pacing struct {
	minPause time.Duration // after a denial: how long to leave the key to an older job of another process
	pace     pace          // after a denial
	room     []room        // after an allowed decision: one for each request
}

// A pace is the rate of a limit: at most so many units pass in so many milliseconds. It is zero if it is unknown.
type pace struct{ units, ms float64 }

// room is the capacity that the limits of a request have left, right after they have allowed it.
type room struct {
	Jobs  float64 // how many more requests with the same cost fit
	GapUs float64 // the time that a leaky bucket keeps between two of them
}

// A callPlanner times the next call of a queue, so that it reaches the service just when the limit allows it.
type callPlanner struct {
	msPerUnit     float64 // the pace of the last denial
	paceExpiresAt time.Time
	nextCallAt    time.Time
	lastRoundTrip time.Duration // 0 before the first call
}

// recordPace remembers the pace of a denial, if its limit returns units one by one.
func (p *callPlanner) recordPace(denied outcome) {
	if denied.pacing.pace.units == 1 {
		p.msPerUnit = denied.pacing.pace.ms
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

// delayBeforeCall returns the time until the planned call, if a call that is sent now would still be in flight then.
func (p *callPlanner) delayBeforeCall() time.Duration {
	untilPlanned := time.Until(p.nextCallAt)
	if p.lastRoundTrip > distantRoundTrip && untilPlanned < p.lastRoundTrip {
		return untilPlanned
	}
	return 0
}

// A forecast predicts the turns of the later jobs in a queue from the denial of the first one. So a job that cannot
// wait that long gives up at once.
type forecast struct {
	firstTurn  time.Time
	firstUnits float64
	pace       pace
	// unitsAhead has the costs of the jobs counted so far, by their allKeys. A job with other keys may be held up
	// elsewhere, so it does not count.
	unitsAhead map[string]float64
}

func newForecast(first *waiter, units float64, firstTurn time.Time, p pace) *forecast {
	unitsAhead := map[string]float64{first.allKeys: units}
	return &forecast{firstTurn: firstTurn, firstUnits: units, pace: p, unitsAhead: unitsAhead}
}

// waitMs returns the least wait of a job that follows those counted so far.
func (f *forecast) waitMs(w *waiter, units float64) float64 {
	// A job that is cheaper than the first needs that much less to be refilled.
	saving := max(f.firstUnits-units, 0)
	missing := max(f.unitsAhead[w.allKeys]-saving, 0)
	steps := math.Floor(missing / max(f.pace.units, 1))
	return millis.Of(time.Until(f.firstTurn)) + steps*f.pace.ms
}

func (f *forecast) add(w *waiter, units float64) { f.unitsAhead[w.allKeys] += units }
