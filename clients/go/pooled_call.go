package tidegate

// This file has the call of a job within the sendWindow of its queue. Equal jobs that call at once pool their outcomes,
// so that the oldest starts first, whichever of their calls the service has allowed.

import "context"

// callPooled runs call, puts its outcome into the pool, and waits for the outcome that is due to this job.
func (qs *waitQueues) callPooled(ctx context.Context, w *waiter, call func() (outcome, error)) (outcome, error) {
	s := qs.beginCall(w)
	result, err := call()
	if err != nil {
		abandonSpare(qs.withdraw(s))
		return outcome{}, err
	}

	abandonSpare(qs.deliver(s, result))
	select {
	case <-s.ready:
		return qs.take(s), nil
	case <-ctx.Done():
		abandonSpare(qs.withdraw(s))
		return outcome{}, ctx.Err()
	}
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

// abandonSpare abandons a reservation that is left over because a job was cancelled. spare may be nil.
// This calls the service, so the mutex must not be held.
func abandonSpare(spare *Reservation) {
	if spare != nil {
		spare.abandon()
	}
}
