package tidegate

import (
	"cmp"
	"slices"
	"time"

	"tidegate/internal/millis"
)

// A forecast visits every job, so a long queue gets a new one less often.
const forecastTimePerJob = 100 * time.Microsecond

// A waitQueue has the jobs of Schedule that wait for one key. It keeps them in order, and ends a job early if its turn
// would come after its maxWait. The mutex of waitQueues guards it.
type waitQueue struct {
	name    queueName
	waiters []*waiter // the oldest first
	denial  *Decision // the reason why the first job waits; nil while it calls the service
	window  sendWindow
	planner callPlanner

	forecast       *forecast // follows from denial, and is valid only with it
	nextForecastAt time.Time
}

// add inserts a job by its arrival. At the end of the queue, the job also joins the forecast.
func (q *waitQueue) add(w *waiter) {
	position := q.position(w)
	q.waiters = slices.Insert(q.waiters, position, w)
	if isLast := position == len(q.waiters)-1; !isLast || !q.canForecast(w) {
		return
	}

	denial, isLate := q.predictDenial(w)
	switch {
	case !isLate:
		q.forecast.add(w, w.unitsIn(q))
	case time.Now().After(q.nextForecastAt) && w.timeLeft() > q.planner.lastRoundTrip:
		// A reset, a refund or a raised limit may have come since the forecast, and there is time to get a new one.
		q.waiters[0].wakeUp()
	default:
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
	// Other jobs may end with this denial, so it drops the fields that belong to this job.
	denial := denied.Decision
	denial.Parts, denial.Crossed = nil, nil
	q.denial = &denial
	q.forecast = nil
	q.planner.recordPace(denied)

	// Held units may return at any moment, so their denial predicts nothing.
	firstTurn := denied.sentAt.Add(denial.RetryAfter)
	if denial.OnlyHeld || firstTurn.Before(q.nextForecastAt) {
		return
	}
	q.forecast = newForecast(first, first.unitsIn(q), firstTurn, denied.pacing.pace)
	q.nextForecastAt = denied.sentAt.Add(forecastTimePerJob * time.Duration(len(q.waiters)))
	q.applyForecast(q.behind(first))
}

// applyForecast ends the jobs whose turn would come too late, and adds the others to the forecast.
func (q *waitQueue) applyForecast(jobs []*waiter) {
	for _, w := range jobs {
		if !q.canForecast(w) {
			continue
		}
		if denial, isLate := q.predictDenial(w); isLate {
			w.endWith(denial)
		} else {
			q.forecast.add(w, w.unitsIn(q))
		}
	}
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
