package tidegate

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxInFlight    = 64
	maxQueueTime   = 5 * time.Second
	maxQueuedBytes = 128 << 20

	// Estimates of the memory that waiting takes.
	bytesPerCall    = 768     // its objects
	bytesPerRequest = 4 << 10 // its goroutine
)

// A callQueue is a semaphore with a slot for each call in flight, so that a burst cannot make the service time out.
//
// Free slots go to the newest waiter, so that a user's request does not wait for a backlog. Waiters have no timers.
// Instead, the oldest goes first once it is doomed, and then fails by itself.
type callQueue struct {
	// isDoomed reports whether a waiter is bound to end as overload or as a timeout.
	isDoomed func(queuedAt time.Time) bool
	bytes    atomic.Int64 // of all waiters

	mu       sync.Mutex
	inFlight int
	waiters  list.List // of slotWaiter, the oldest first
}

type slotWaiter struct {
	slots    int
	queuedAt time.Time
	granted  chan struct{}
}

// acquire blocks until the slots are free. It returns errOverload if the queue has no memory for a waiter of this size.
func (q *callQueue) acquire(slots int, bytes int64) (hasWaited bool, err error) {
	total := q.bytes.Add(bytes)
	defer q.bytes.Add(-bytes)
	if total > maxQueuedBytes {
		return false, errOverload
	}

	q.mu.Lock()
	if q.waiters.Len() == 0 && q.inFlight+slots <= maxInFlight {
		q.inFlight += slots
		q.mu.Unlock()
		return false, nil
	}
	waiter := slotWaiter{slots: slots, queuedAt: time.Now(), granted: make(chan struct{})}
	q.waiters.PushBack(waiter)
	q.mu.Unlock()

	<-waiter.granted
	return true, nil
}

// release frees slots, and passes them on.
func (q *callQueue) release(slots int) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.inFlight -= slots
	for q.waiters.Len() > 0 {
		next := q.nextLocked()
		waiter := next.Value.(slotWaiter)
		if q.inFlight+waiter.slots > maxInFlight {
			return
		}
		q.inFlight += waiter.slots
		q.waiters.Remove(next)
		close(waiter.granted)
	}
}

func (q *callQueue) nextLocked() *list.Element {
	if oldest := q.waiters.Front(); q.isDoomed(oldest.Value.(slotWaiter).queuedAt) {
		return oldest
	}
	return q.waiters.Back()
}

// queuedBytes estimates the memory of a waiting request. Each call has its arguments twice: as values and as JSON.
func queuedBytes(calls []outgoingCall) int64 {
	bytes := bytesPerRequest
	for _, call := range calls {
		bytes += bytesPerCall + 2*len(call.encoded)
	}
	return int64(bytes)
}
