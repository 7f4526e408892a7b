package tidegate

import (
	"cmp"
	"slices"
	"time"
)

// docs/design/waiting.md explains these times.
const (
	// A forecast visits every job, so a long queue gets a new one less often.
	forecastTimePerJob = 100 * time.Microsecond
	paceValidity       = time.Second
	distantRoundTrip   = 5 * time.Millisecond
)

// A waitQueue has the jobs that wait for one key. It orders them, times their calls, and ends those early that cannot
// wait for their turn. The mutex of waitQueues guards it.
type waitQueue struct {
	name    queueName
	waiters []*waiter // the oldest first
	denial  *Decision // the reason why the first job waits; nil while it calls the service
	window  sendWindow

	forecast       *forecast // follows from denial, and is valid only with it
	nextForecastAt time.Time

	msPerUnit     float64 // the pace of the last denial
	paceExpiresAt time.Time
	nextCallAt    time.Time     // a call that is sent then reaches the service just when the limit allows it
	lastRoundTrip time.Duration // 0 before the first call
}

// add inserts a job by its arrival.
func (q *waitQueue) add(w *waiter) {
	position := q.position(w)
	q.waiters = slices.Insert(q.waiters, position, w)
	if isLast := position == len(q.waiters)-1; !isLast {
		return
	}

	denial, isLate := q.countOrDeny(w)
	if !isLate {
		return
	}
	// A reset, a refund or a raised limit may have come since the forecast. If there is time, get a new one.
	if time.Now().After(q.nextForecastAt) && w.timeLeft() > q.lastRoundTrip {
		q.waiters[0].wakeUp()
	} else {
		w.endWith(denial)
	}
}

// remove removes a job, and wakes the next one if this job was holding it up.
func (q *waitQueue) remove(w *waiter) {
	position := q.position(w)
	q.waiters = slices.Delete(q.waiters, position, position+1)
	if w.finalDenial == nil {
		q.forecast = nil // it has counted the units of this job
	}

	if next := q.nextToSend(); next != nil && w.isOlderThan(next) {
		next.wakeUp()
	}
}

// recordDenial holds up the queue with the denial of a job, and ends the later jobs that cannot wait.
func (q *waitQueue) recordDenial(first *waiter, denied outcome) {
	// Other jobs may end with this denial, so it keeps only what concerns the key.
	denial := denied.Decision
	denial.Parts, denial.Crossed = nil, nil
	q.denial = &denial
	q.forecast = nil

	step := denied.pacing.step
	if step.units == 1 {
		q.msPerUnit = step.ms
		q.paceExpiresAt = denied.sentAt.Add(paceValidity)
	}

	firstTurn := denied.sentAt.Add(denial.RetryAfter)
	if denial.OnlyHeld || firstTurn.Before(q.nextForecastAt) {
		return
	}

	units := first.unitsIn(q)
	q.forecast = &forecast{firstTurn: firstTurn, firstUnits: units, step: step, unitsAhead: map[string]float64{}}
	q.forecast.add(first, units)
	q.nextForecastAt = denied.sentAt.Add(forecastTimePerJob * time.Duration(len(q.waiters)))
	for _, later := range q.behind(first) {
		if lateDenial, isLate := q.countOrDeny(later); isLate {
			later.endWith(lateDenial)
		}
	}
}

// countOrDeny adds a job to the forecast, or returns its denial if its turn would come too late.
func (q *waitQueue) countOrDeny(w *waiter) (denial Decision, isLate bool) {
	if q.denial == nil || q.forecast == nil || w.finalDenial != nil {
		return Decision{}, false
	}

	units := w.unitsIn(q)
	waitMs := q.forecast.waitMs(w, units)
	if w.maxWait != Never && waitMs > milliseconds(w.timeLeft()) {
		denial = *q.denial
		denial.RetryAfter = duration(waitMs)
		return denial, true
	}
	q.forecast.add(w, units)
	return Decision{}, false
}

// timeNextCall plans the next call after the outcome of a job, and returns the time until then.
func (q *waitQueue) timeNextCall(w *waiter, result outcome) time.Duration {
	wait := result.RetryAfter
	if result.Allowed && time.Now().Before(q.paceExpiresAt) {
		wait = duration(w.unitsIn(q) * q.msPerUnit)
	}

	// The wait began a round trip ago. Take the shorter of the last two, in case this call was slow by chance.
	roundTrip := time.Since(result.sentAt)
	wait -= min(roundTrip, cmp.Or(q.lastRoundTrip, roundTrip))
	q.nextCallAt = time.Now().Add(wait)
	q.lastRoundTrip = roundTrip
	return wait
}

// delayBeforeCall returns the time until the planned call, if a call that is sent now would still be in flight then.
func (q *waitQueue) delayBeforeCall(w *waiter) time.Duration {
	untilPlanned := time.Until(q.nextCallAt)
	if q.waiters[0] == w && q.lastRoundTrip > distantRoundTrip && untilPlanned < q.lastRoundTrip {
		return untilPlanned
	}
	return 0
}

// timeUntilSend returns the time until a job may call beside the earlier ones. It never passes one that has to wait.
func (q *waitQueue) timeUntilSend(w *waiter) time.Duration {
	if q.denial != nil {
		return Never
	}
	if next := q.nextToSend(); next != nil && next.isOlderThan(w) {
		return Never
	}
	return q.window.timeUntilSend(w.requestIn(q).Cost)
}

// nextToSend returns the first job that has no call in flight, or nil.
func (q *waitQueue) nextToSend() *waiter {
	for _, w := range q.waiters {
		if !w.isSending {
			return w
		}
	}
	return nil
}

// behind returns the jobs that are younger than w.
func (q *waitQueue) behind(w *waiter) []*waiter { return q.waiters[q.position(w)+1:] }

// position returns where a job is, or where it belongs.
func (q *waitQueue) position(w *waiter) int {
	i, _ := slices.BinarySearchFunc(q.waiters, w, func(a, b *waiter) int { return cmp.Compare(a.arrival, b.arrival) })
	return i
}
