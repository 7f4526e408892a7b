package tidegate

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// clients/README.md explains these times.
const (
	forecastPause = 100 * time.Microsecond
	paceValidity  = time.Second
	distantTrip   = 5 * time.Millisecond
)

// step is the most that a limit lets pass after the first job of a queue. It is zero if the rate is unknown.
type step struct{ units, ms float64 }

// forecast finds the jobs of a queue whose turn lies beyond their maxWait. It needs the mutex of queues.
type forecast struct {
	firstDue  time.Time
	firstCost float64
	step      step
	ahead     map[string]float64 // units, by the keys of a job
}

// add returns the least wait of the next job of the queue, and counts the job if it can wait that long.
func (f *forecast) add(j *job) (wait time.Duration, isLate bool) {
	cost := j.costInQueue()
	units := max(f.ahead[j.keys]-max(f.firstCost-cost, 0), 0)
	ms := milliseconds(time.Until(f.firstDue)) + f.step.ms*math.Floor(units/max(f.step.units, 1))
	if j.maxWait != Never && ms > milliseconds(j.left()) {
		return duration(math.Ceil(ms)), true
	}
	f.ahead[j.keys] += cost
	return 0, false
}

// wakeIfLate wakes the first job instead if canRenew is set. Its answer gives a new forecast.
func (q *queue) wakeIfLate(j *job, canRenew bool) {
	if q.denial == nil || q.forecast == nil || j.late != nil {
		return
	}
	if wait, isLate := q.forecast.add(j); isLate && canRenew {
		q.jobs[0].wakeUp()
	} else if isLate {
		j.late = new(*q.denial)
		j.late.RetryAfter = wait
		j.wakeUp()
	}
}

func keysOf(requests []Request) (keys string) {
	for _, request := range requests {
		keys += fmt.Sprintf("%q", nameOf(request))
	}
	return keys
}

// indexIn returns the index of the job's request that belongs to a queue.
func (j *job) indexIn(q *queue) int {
	return slices.IndexFunc(j.requests, func(r Request) bool { return nameOf(r) == q.name })
}

func (j *job) requestInQueue() Request { return j.requests[j.indexIn(j.queue)] }

func (j *job) costInQueue() float64 {
	if units, ok := j.requestInQueue().Cost.(Units); ok {
		return float64(units)
	}
	return 1
}
