package tidegate

import (
	"container/list"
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
	mutex    sync.Mutex
	inFlight int
	waiting  list.List    // of queuedRequest, the oldest first
	bytes    atomic.Int64 // of the calls that wait
}

type queuedRequest struct {
	calls    int
	since    time.Time
	hasTurns chan struct{}
}

// takeTurns takes one for each call, or returns nil if the queue is full.
func (r *remote) takeTurns(calls []outgoing, isBusy bool) (release func()) {
	queue, count, size := &r.quiet, max(len(calls), 1), int64(requestBytes)
	if isBusy {
		queue = &r.busy
	}
	for _, call := range calls {
		size += int64(callBytes + 2*len(call.encoded))
	}
	defer queue.bytes.Add(-size)
	if queue.bytes.Add(size) > maxQueuedBytes {
		return nil
	}
	queue.mutex.Lock()
	if queue.waiting.Len() == 0 && queue.inFlight+count <= maxInFlight {
		queue.inFlight += count
		queue.mutex.Unlock()
	} else {
		request := queuedRequest{count, time.Now(), make(chan struct{})}
		queue.waiting.PushBack(request)
		queue.mutex.Unlock()
		<-request.hasTurns
		r.crowdedAt.Store(new(time.Now()))
	}
	return func() { r.passTurns(queue, count) }
}

// passTurns gives free turns to the newest requests, so that a user's request does not wait for a batch. The oldest
// goes first if it is too late, or behind a failure: it then ends in time without a timer.
func (r *remote) passTurns(queue *callQueue, count int) {
	queue.mutex.Lock()
	defer queue.mutex.Unlock()
	queue.inFlight -= count
	for queue.waiting.Len() > 0 {
		next := queue.waiting.Front()
		since := next.Value.(queuedRequest).since
		if _, hasFailed := r.silentSince(since); !hasFailed && time.Since(since) <= max(maxQueueTime, r.Timeout) {
			next = queue.waiting.Back()
		}
		request := next.Value.(queuedRequest)
		if queue.inFlight+request.calls > maxInFlight {
			return
		}
		queue.inFlight += request.calls
		queue.waiting.Remove(next)
		close(request.hasTurns)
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
