package tidegate

import (
	"cmp"
	"slices"
	"time"

	"tidegate/internal/millis"
)

// A forecast visits every job, so a long queue gets a new one less often.
const forecastTimePerJob = 100 * time.Microsecond

// A waitQueue has the jobs of Schedule that wait for one key, in order. The mutex of waitQueues guards it.
//
// A queue is in one of two states:
//   - Calling: denial is nil. The first job calls the service, and the window may let the next ones call beside it.
//   - Denied: recordDenial has set denial, and all jobs wait until resume. The denial may give a forecast of their
//     turns. A job whose turn would come after its maxWait then gives up at once.
type waitQueue struct {
	name    queueName
	waiters []*waiter // the oldest first
	denial  *Decision
	window  sendWindow
	planner callPlanner

	forecast       *forecast // nil if there is none; used only while the queue is denied
	nextForecastAt time.Time // before this, a new forecast is not worth its cost
}

// add inserts a job by its arrival. The forecast counts jobs in order, so only a job at the end can join it.
func (q *waitQueue) add(w *waiter) {
	position := q.position(w)
	q.waiters = slices.Insert(q.waiters, position, w)

	if isLast := position == len(q.waiters)-1; isLast {
		q.applyForecast(w, true)
	}
}

// remove removes a job, and wakes the next one if this job was holding it up.
func (q *waitQueue) remove(w *waiter) {
	position := q.position(w)
	q.waiters = slices.Delete(q.waiters, position, position+1)
	// The forecast has counted the units of this job, unless it was told to give up.
	if w.finalDenial == nil {
		q.forecast = nil
	}

	if next := q.nextToSend(); next != nil && w.isOlderThan(next) {
		next.wakeUp()
	}
}

// recordDenial holds up the queue with the denial of a job, and ends the later jobs that cannot wait.
func (q *waitQueue) recordDenial(first *waiter, denied outcome) {
	// Other jobs may end with this denial, so it drops the fields that belong to this job.
	denial := denied.Decision
	denial.Parts, denial.Crossed = nil, nil
	q.denial = &denial
	q.forecast = nil
	q.planner.recordPace(denied)

	// Held units may return at any moment, so their denial predicts nothing.
	if denial.OnlyHeld {
		return
	}
	// If the queue moves on before a new forecast is due, leave that to a later denial.
	firstTurn := denied.sentAt.Add(denial.RetryAfter)
	if firstTurn.Before(q.nextForecastAt) {
		return
	}

	q.forecast = newForecast(first, first.unitsIn(q), firstTurn, denied.advice.pace)
	q.nextForecastAt = denied.sentAt.Add(forecastTimePerJob * time.Duration(len(q.waiters)))
	for _, w := range q.behind(first) {
		q.applyForecast(w, w.isNewerThan(denied))
	}
}

// resume ends the denied state, because a job is about to call the service.
func (q *waitQueue) resume() { q.denial = nil }

// applyForecast ends a job whose turn would come too late, or adds it to the forecast.
//
// A newcomer has arrived after the denied call was sent. The forecast may be outdated by then, because of a reset, a
// refund or a raised limit. So before it ends such a job, it gets a new one if there is time.
func (q *waitQueue) applyForecast(w *waiter, isNewcomer bool) {
	if !q.canForecast(w) {
		return
	}

	denial, isLate := q.predictDenial(w)
	switch {
	case !isLate:
		q.forecast.add(w, w.unitsIn(q))
	case isNewcomer && q.canRenewForecast(w):
		q.waiters[0].wakeUp() // its next denial brings the new forecast
	default:
		w.endWith(denial)
	}
}

// canRenewForecast reports whether a new forecast is due, and a job can wait for the round trip that brings it.
func (q *waitQueue) canRenewForecast(w *waiter) bool {
	return time.Now().After(q.nextForecastAt) && w.timeLeft() > q.planner.lastRoundTrip
}

// canForecast reports whether the queue has a valid forecast, and the job is still waiting.
func (q *waitQueue) canForecast(w *waiter) bool {
	return q.denial != nil && q.forecast != nil && w.finalDenial == nil
}

// predictDenial returns the denial of a job if, by the forecast, its turn would come too late.
func (q *waitQueue) predictDenial(w *waiter) (denial Decision, isLate bool) {
	waitMs := q.forecast.waitMs(w, w.unitsIn(q))
	if w.maxWait == Never || waitMs <= millis.Of(w.timeLeft()) {
		return Decision{}, false
	}
	denial = *q.denial
	denial.RetryAfter = millis.Duration(waitMs)
	return denial, true
}

// timeUntilSend returns the time until a job may call beside the older ones. It is Never while one of them has to wait.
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
