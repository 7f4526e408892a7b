package tidegate

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxQueueTime   = 5 * time.Second
	maxQueuedBytes = 128 << 20
	callBytes      = 768     // the objects of a call that waits
	requestBytes   = 4 << 10 // the goroutine of a request that waits
)

// callQueue has a turn for each call that may be in flight.
type callQueue struct {
	turns  chan struct{}
	taking chan struct{} // a FIFO lock for taking turns
	bytes  atomic.Int64  // of the calls that wait
}

func newCallQueue() *callQueue {
	return &callQueue{turns: make(chan struct{}, maxInFlight), taking: make(chan struct{}, 1)}
}

// takeTurns takes one for each call, or returns nil if the queue is full. Without the lock, several batches could each
// hold a part, and wait for the rest.
func (r *remote) takeTurns(calls []outgoing, isBusy bool) (release func()) {
	queue, count, size := r.quiet, max(len(calls), 1), int64(requestBytes)
	if isBusy {
		queue = r.busy
	}
	for _, call := range calls {
		size += int64(callBytes + 2*len(call.encoded))
	}
	defer queue.bytes.Add(-size)
	if queue.bytes.Add(size) > maxQueuedBytes {
		return nil
	}
	queue.taking <- struct{}{}
	for range count {
		r.takeTurn(queue)
	}
	<-queue.taking
	return func() {
		for range count {
			<-queue.turns
		}
	}
}

// takeTurn needs no timeout: the calls ahead are older, and end within their own time.
func (r *remote) takeTurn(queue *callQueue) {
	select {
	case queue.turns <- struct{}{}:
	default:
		queue.turns <- struct{}{}
		r.crowdedAt.Store(new(time.Now()))
	}
}

// silentSince returns when the timeout of a call begins. Its wait counts only if a call ahead has failed since the
// last answer.
func (r *remote) silentSince(queuedAt time.Time) (since time.Time, hasFailed bool) {
	since = queuedAt
	for _, e := range r.endpoints {
		if answeredAt := *e.answeredAt.Load(); answeredAt.After(since) {
			since = answeredAt
		}
	}
	if r.failedAt.Load().Before(since) {
		return time.Now(), false
	}
	return since, true
}

// withMovingDeadline calls moreTime at the deadline, which moves it or returns the cause that ends the context. After
// stop, moreTime is not called.
func withMovingDeadline(deadline time.Time, moreTime func() (time.Duration, error)) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(context.Background())
	var mutex sync.Mutex
	var timer *time.Timer
	mutex.Lock()
	defer mutex.Unlock()
	timer = time.AfterFunc(time.Until(deadline), func() {
		mutex.Lock()
		defer mutex.Unlock()
		if ctx.Err() != nil {
			return
		}
		if more, cause := moreTime(); cause != nil {
			cancel(cause)
		} else {
			timer.Reset(more)
		}
	})
	return ctx, func() {
		mutex.Lock()
		defer mutex.Unlock()
		timer.Stop()
		cancel(nil)
	}
}
