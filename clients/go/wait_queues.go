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
// A job calls lineUp until it may call the service. It brackets that call with beginCall and take, and reports a denial
// with waitFor. Finally it calls leave.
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
		qs.moveLocked(w, blocking.name) // its forecast may end the job
		if w.finalDenial == nil && w.timeLeft() == 0 {
			return wait, blocking.denial
		}
		return wait, w.finalDenial
	}

	// Nothing holds it up. It still needs a queue, so that later jobs line up behind it.
	if w.queue == nil {
		qs.moveLocked(w, qs.chooseQueueLocked(w))
	}
	w.queue.denial = nil
	if w.queue.waiters[0] == w {
		return w.queue.planner.delayBeforeCall(), nil
	}
	return 0, nil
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

// waitFor moves a job to the queue of the key that has denied it, so that it holds up none of its other keys.
func (qs *waitQueues) waitFor(w *waiter, denied outcome) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.moveLocked(w, w.queueNames[deniedIndex(denied.Decision)])
	w.queue.recordDenial(w, denied)
}

// shareDenial also ends the equal jobs right behind a job that gives up. Otherwise each would call only to be denied.
func (qs *waitQueues) shareDenial(w *waiter, denial Decision) {
	if denial.OnlyHeld || len(w.requests) > 1 {
		return
	}
	denial.Crossed = nil

	qs.mu.Lock()
	defer qs.mu.Unlock()
	for _, later := range w.queue.behind(w) {
		if later.timeLeft() >= denial.RetryAfter || !later.hasEqualRequests(w) {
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

// beginCall adds a job to the send window of its queue, and lets the next job follow if there is room. The job must
// end its call with take or withdraw.
func (qs *waitQueues) beginCall(w *waiter) *sender {
	qs.mu.Lock()
	defer qs.mu.Unlock()

	q := w.queue
	s := &sender{waiter: w, requestIndex: w.indexIn(q), ready: make(chan struct{}, 1)}
	q.window.add(s)
	if next := q.nextToSend(); next != nil && q.timeUntilSend(next) != Never {
		next.wakeUp()
	}
	return s
}

// deliver passes the outcome of a call on to the job that is due. It returns the reservation if no job needs it.
func (qs *waitQueues) deliver(s *sender, result outcome) (spare *Reservation) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	s.queue.window.resize(s, result)
	return s.queue.window.handOver(s, result)
}

// take removes a job that is ready from the send window, and returns its outcome.
func (qs *waitQueues) take(s *sender) outcome {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	s.queue.window.remove(s)
	return *s.result
}

// withdraw removes a job that ends without taking its outcome. It returns the reservation if no other job needs it.
func (qs *waitQueues) withdraw(s *sender) (spare *Reservation) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	s.queue.window.remove(s)
	if s.result == nil {
		return nil
	}
	// If this job's call was cancelled, an equal job would otherwise wait for it for ever.
	return s.queue.window.handOver(s, *s.result)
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
