// Package callqueue bounds the calls that are in flight, so that a burst cannot make the service time out.
package callqueue

import (
	"container/list"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// MaxInFlight is the number of slots of a queue.
	MaxInFlight = 64
	// MaxBytes bounds the memory of all waiters of a queue.
	MaxBytes = 128 << 20
)

// ErrFull means that a further waiter would exceed [MaxBytes].
var ErrFull = errors.New("the call queue is full")

// A Queue is a semaphore with a slot for each call in flight. It is safe for concurrent use.
//
// Free slots go to the newest waiter (LIFO), so that a user's request does not wait for a backlog. Waiters have no
// timers. Instead, the oldest goes first once it has expired, so that its caller can give up.
type Queue struct {
	hasExpired func(queuedAt time.Time) bool
	bytes      atomic.Int64 // of all waiters

	mu       sync.Mutex
	inFlight int
	waiters  list.List // of waiter, the oldest first
}

type waiter struct {
	slots    int
	queuedAt time.Time
	granted  chan struct{} // closed when it has its slots
}

// New returns an empty queue. hasExpired reports whether a waiter is bound to fail, and runs with the queue locked.
func New(hasExpired func(queuedAt time.Time) bool) *Queue { return &Queue{hasExpired: hasExpired} }

// Acquire blocks until it has taken the slots. bytes is the memory that the caller occupies meanwhile. The only error
// is [ErrFull].
func (q *Queue) Acquire(slots int, bytes int64) (hasWaited bool, err error) {
	total := q.bytes.Add(bytes)
	defer q.bytes.Add(-bytes)
	if total > MaxBytes {
		return false, ErrFull
	}

	q.mu.Lock()
	if q.waiters.Len() == 0 && q.inFlight+slots <= MaxInFlight {
		q.inFlight += slots
		q.mu.Unlock()
		return false, nil
	}
	w := waiter{slots: slots, queuedAt: time.Now(), granted: make(chan struct{})}
	q.waiters.PushBack(w)
	q.mu.Unlock()

	<-w.granted
	return true, nil
}

// Release frees slots, and passes them on to waiters.
func (q *Queue) Release(slots int) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.inFlight -= slots
	for q.waiters.Len() > 0 {
		next := q.nextLocked()
		w := next.Value.(waiter)
		if q.inFlight+w.slots > MaxInFlight {
			return
		}
		q.inFlight += w.slots
		q.waiters.Remove(next)
		close(w.granted)
	}
}

// nextLocked returns the waiter that is served next.
func (q *Queue) nextLocked() *list.Element {
	if oldest := q.waiters.Front(); q.hasExpired(oldest.Value.(waiter).queuedAt) {
		return oldest
	}
	return q.waiters.Back()
}
