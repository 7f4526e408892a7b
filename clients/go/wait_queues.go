package tidegate

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// waitQueues has all jobs of Schedule that wait, under one mutex. A job with several keys is in one queue at a time:
// that of the key that holds it up. A queue exists only while it has jobs.
//
// A job goes through these steps:
//  1. lineUp, and a pause, until it may call the service.
//  2. That call, in the send window of its queue. See pooled_call.go.
//  3. After a denial: recordDenial and back to step 1, or shareDenial if it cannot wait.
//  4. leave.
type waitQueues struct {
	arrivals atomic.Int64 // numbers the jobs

	mu     sync.Mutex
	byName map[queueName]*waitQueue
	byKey  map[policyKey][]*waitQueue // the same queues, for wake
}

func newWaitQueues() *waitQueues {
	return &waitQueues{byName: map[queueName]*waitQueue{}, byKey: map[policyKey][]*waitQueue{}}
}

// lineUp moves a job to the queue in which older jobs hold it up, if there is one. It returns the time until the job
// may call the service, which is Never if it must wait to be woken. It returns a denial if the job must give up.
func (qs *waitQueues) lineUp(w *waiter) (wait time.Duration, denial *Decision) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if w.finalDenial != nil {
		return Never, w.finalDenial
	}

	if blocking, wait := qs.findBlockingLocked(w); blocking != nil {
		qs.moveLocked(w, blocking.name)
		return wait, reasonToGiveUp(w)
	}
	return qs.admitLocked(w), nil
}

// reasonToGiveUp returns the denial of a job that is held up in its queue, or nil if it goes on waiting.
func reasonToGiveUp(w *waiter) *Decision {
	switch {
	case w.finalDenial != nil: // the forecast has ended it when it joined
		return w.finalDenial
	case w.timeLeft() == 0:
		return w.queue.denial
	default:
		return nil
	}
}

// admitLocked prepares the call of a job that no other holds up, and returns the time until that call.
func (qs *waitQueues) admitLocked(w *waiter) time.Duration {
	// It still needs a queue, so that later jobs line up behind it.
	if w.queue == nil {
		qs.moveLocked(w, qs.chooseQueueLocked(w))
	}
	w.queue.resume()

	if isFirst := w.queue.waiters[0] == w; isFirst {
		return w.queue.planner.delayBeforeCall()
	}
	return 0
}

// findBlockingLocked returns the first queue in which older jobs keep a job from calling, and for how long, or nil.
func (qs *waitQueues) findBlockingLocked(w *waiter) (*waitQueue, time.Duration) {
	for _, name := range w.queueNames {
		if !qs.hasOlderJobLocked(name, w) {
			continue
		}
		q := qs.byName[name]
		if wait := q.timeUntilSend(w); wait > 0 {
			return q, wait
		}
	}
	return nil, 0
}

// chooseQueueLocked prefers a queue with older jobs, so that a new job keeps its order with them.
func (qs *waitQueues) chooseQueueLocked(w *waiter) queueName {
	for _, name := range w.queueNames {
		if qs.hasOlderJobLocked(name, w) {
			return name
		}
	}
	return w.queueNames[0]
}

func (qs *waitQueues) hasOlderJobLocked(name queueName, w *waiter) bool {
	q := qs.byName[name]
	return q != nil && q.waiters[0].isOlderThan(w)
}

// recordDenial moves a job to the queue of the key that has denied it, so that it holds up none of its other keys.
func (qs *waitQueues) recordDenial(w *waiter, denied outcome) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.moveLocked(w, w.queueNames[deniedIndex(denied.Decision)])
	w.queue.recordDenial(w, denied)
}

// shareDenial also ends the equal jobs right behind a job that gives up. Otherwise each would call only to be denied.
func (qs *waitQueues) shareDenial(w *waiter, denied outcome) {
	denial := denied.Decision
	if denial.OnlyHeld || len(w.requests) > 1 {
		return
	}
	denial.Crossed = nil

	qs.mu.Lock()
	defer qs.mu.Unlock()
	for _, later := range w.queue.behind(w) {
		if later.timeLeft() >= denial.RetryAfter || later.isNewerThan(denied) || !later.hasEqualRequests(w) {
			return
		}
		later.endWith(denial)
	}
}

// planNextCall plans the next call of a job's queue, and returns the time until then.
func (qs *waitQueues) planNextCall(w *waiter, result outcome) time.Duration {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	return w.queue.planner.planNextCall(result, w.unitsIn(w.queue))
}

// wake lets the first job of each key call again. A settlement of these requests may have made room for it.
func (qs *waitQueues) wake(requests []Request) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	for _, request := range requests {
		for _, q := range qs.byKey[policyKey{policy: request.Policy, key: request.Key}] {
			q.waiters[0].wakeUp()
		}
	}
}

// leave removes a job from its queue, if it is in one.
func (qs *waitQueues) leave(w *waiter) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.leaveLocked(w)
}

// moveLocked puts a job into the named queue, which it creates if necessary.
func (qs *waitQueues) moveLocked(w *waiter, name queueName) {
	if w.queue != nil && w.queue.name == name {
		return
	}
	qs.leaveLocked(w)

	q := qs.byName[name]
	if q == nil {
		q = &waitQueue{name: name}
		qs.byName[name] = q
		qs.byKey[name.policyKey] = append(qs.byKey[name.policyKey], q)
	}
	w.queue = q
	q.add(w)
}

func (qs *waitQueues) leaveLocked(w *waiter) {
	q := w.queue
	if q == nil {
		return
	}
	w.queue = nil
	q.remove(w)
	if len(q.waiters) > 0 {
		return
	}

	delete(qs.byName, q.name)
	key := q.name.policyKey
	qs.byKey[key] = slices.DeleteFunc(qs.byKey[key], func(other *waitQueue) bool { return other == q })
	if len(qs.byKey[key]) == 0 {
		delete(qs.byKey, key)
	}
}
