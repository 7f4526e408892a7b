package tidegate

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"tidegate/internal/async"
)

// A waiter is a job of Schedule, as the wait queues see it.
type waiter struct {
	requests   []Request
	queueNames []queueName // by request
	allKeys    string      // the queueNames as one map key
	arrival    int64       // orders the waiters of a client
	arrivedAt  time.Time
	maxWait    time.Duration
	wake       chan struct{} // ends the job's pause

	// The mutex of waitQueues guards the rest. Only the job's goroutine changes queue, so it may read that unlocked.
	queue       *waitQueue
	isSending   bool      // whether it is in the send window of its queue
	finalDenial *Decision // set if its turn lies beyond maxWait
}

// A queueName identifies a wait queue. A job waits only behind jobs with the same key, limits and units.
type queueName struct {
	policyKey
	variant string // the plan, the limits and the units of the request
}

type policyKey struct{ policy, key string }

func newWaiter(requests []Request, maxWait time.Duration, arrival int64) *waiter {
	names := make([]queueName, len(requests))
	for i, request := range requests {
		names[i] = queueNameOf(request)
	}
	return &waiter{
		requests:   requests,
		queueNames: names,
		allKeys:    fmt.Sprintf("%q", names),
		arrivedAt:  time.Now(),
		arrival:    arrival,
		maxWait:    maxWait,
		wake:       make(chan struct{}, 1),
	}
}

func queueNameOf(request Request) queueName {
	var units []string
	byUnit, _ := request.Cost.(ByUnit)
	for unit, amount := range byUnit {
		if amount > 0 {
			units = append(units, unit)
		}
	}
	slices.Sort(units)

	return queueName{
		policy: request.Policy, key: request.Key,
		variant: fmt.Sprint(request.Plan, request.Limits, request.BillingDay, units),
	}
}

func (w *waiter) timeLeft() time.Duration { return max(0, w.maxWait-time.Since(w.arrivedAt)) }

func (w *waiter) isOlderThan(other *waiter) bool { return w.arrival < other.arrival }

// isNewerThan reports whether the job arrived after a call was sent. A reset in between may have outdated its denial.
func (w *waiter) isNewerThan(result outcome) bool { return w.arrivedAt.After(result.sentAt) }

// hasEqualRequests reports whether a decision for one of the waiters would serve the other as well.
func (w *waiter) hasEqualRequests(other *waiter) bool {
	return reflect.DeepEqual(w.requests, other.requests)
}

// indexIn returns the index of the request that belongs to a queue.
func (w *waiter) indexIn(q *waitQueue) int { return slices.Index(w.queueNames, q.name) }

func (w *waiter) requestIn(q *waitQueue) Request { return w.requests[w.indexIn(q)] }

// unitsIn returns the cost of the request that belongs to a queue. A cost by unit counts as 1.
func (w *waiter) unitsIn(q *waitQueue) float64 {
	if units, ok := w.requestIn(q).Cost.(Units); ok {
		return float64(units)
	}
	return 1
}

func (w *waiter) wakeUp() { async.Signal(w.wake) }

// endWith makes the job give up.
func (w *waiter) endWith(denial Decision) {
	w.finalDenial = &denial
	w.wakeUp()
}
