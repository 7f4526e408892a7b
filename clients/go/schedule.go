package tidegate

import (
	"context"
	"crypto/rand"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxPauseMs   = 1_000
	positionTime = 2 * time.Second
)

// waiter lets processes take turns. clients/README.md describes its fields.
type waiter struct {
	ID       string    `json:"id"`
	WaitedMs float64   `json:"waitedMs"`
	DeniedMs float64   `json:"deniedMs,omitempty"`
	KeepMs   []float64 `json:"keepMs"`
}

// queue has the jobs with the same policies and keys. Only the first calls the service.
type queue struct {
	first, wake chan struct{} // a channel serves its senders in the order of their arrival
	denial      atomic.Pointer[Decision]
	jobs        int // guarded by the mutex of queues
}

type queues struct {
	mutex  sync.Mutex
	byName map[string]*queue
}

func queueName(requests []Request) (name string) {
	for _, request := range requests {
		name += request.Policy + "\x00" + request.Key + "\x00"
	}
	return name
}

func (l *queues) join(name string) (own *queue, leave func()) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if own = l.byName[name]; own == nil {
		own = &queue{first: make(chan struct{}, 1), wake: make(chan struct{}, 1)}
		l.byName[name] = own
	}
	own.jobs++
	return own, func() {
		l.mutex.Lock()
		defer l.mutex.Unlock()
		if own.jobs--; own.jobs == 0 {
			delete(l.byName, name)
		}
	}
}

func (l *queues) wake(name string) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if own := l.byName[name]; own != nil {
		select {
		case own.wake <- struct{}{}:
		default:
		}
	}
}

// job is one call of Schedule.
type job struct {
	client   *Client
	requests []Request
	since    time.Time
	maxWait  time.Duration
}

func (j job) left() time.Duration { return max(0, j.maxWait-time.Since(j.since)) }

// Schedule is like [Client.Reserve], but waits for a turn under any limit. It returns a denial if no wait of up to
// maxWait helps; with [Never] it waits as long as it takes. Pass the work to [Reservation.Run].
func (c *Client) Schedule(ctx context.Context, maxWait time.Duration, requests ...Request) (*Reservation, error) {
	j := job{c, requests, time.Now(), maxWait}
	turn, err := j.findTurn(ctx)
	if err != nil || !turn.Allowed || turn.Delay == 0 {
		return turn, err
	}
	if turn.Delay > j.left() {
		turn.abandon()
		return &Reservation{Decision: turn.denied(turn.Delay)}, nil
	}
	if err := turn.awaitStart(ctx); err != nil {
		return nil, err
	}
	for _, request := range requests {
		// Only a key that was blocked meanwhile is denied a cost of 0.
		request.Cost = Units(0)
		if peeked, err := c.decide(ctx, "peek", nil, request); err != nil || !peeked.Allowed {
			turn.abandon()
			return peeked, err
		}
	}
	turn.Delay = 0
	return turn, nil
}

func (j job) findTurn(ctx context.Context) (*Reservation, error) {
	own, leave := j.client.queues.join(queueName(j.requests))
	defer leave()
	select {
	case own.first <- struct{}{}:
		defer func() { own.denial.Store(nil); <-own.first }()
		return j.poll(ctx, own)
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(j.maxWait):
	}
	if denial := own.denial.Load(); denial != nil {
		return &Reservation{Decision: *denial}, nil
	}
	return j.ask(ctx, nil)
}

func (j job) poll(ctx context.Context, own *queue) (*Reservation, error) {
	id, onlyHeld := rand.Text(), false
	var firstDenial time.Time
	lastDenials := make([]time.Time, len(j.requests))
	for {
		hint := waiter{ID: id, WaitedMs: milliseconds(time.Since(j.since)), KeepMs: make([]float64, len(j.requests))}
		pauseMs := min(10+hint.WaitedMs/4, maxPauseMs)
		if onlyHeld {
			pauseMs = min(10+math.Sqrt(hint.WaitedMs)/2, maxPauseMs)
		}
		for at, denial := range lastDenials {
			// Otherwise one exhausted user would stop everybody at a common key.
			if len(j.requests) == 1 || time.Since(denial) < positionTime {
				hint.KeepMs[at] = pauseMs
			}
		}
		if !firstDenial.IsZero() {
			hint.DeniedMs = milliseconds(time.Since(firstDenial))
		}
		turn, err := j.ask(ctx, &hint)
		if err != nil || turn.Allowed || turn.RetryAfter == Never {
			return turn, err
		}
		if onlyHeld = turn.OnlyHeld; j.left() == 0 || !onlyHeld && turn.RetryAfter > j.left() {
			return turn, nil
		}
		own.denial.Store(&turn.Decision)
		if firstDenial.IsZero() {
			firstDenial = time.Now()
		}
		for at, part := range turn.Parts {
			if part != nil && !part.Allowed {
				lastDenials[at] = time.Now()
			}
		}
		if err := sleep(ctx, min(turn.RetryAfter, duration(pauseMs), j.left()), own.wake); err != nil {
			return nil, err
		}
	}
}

// ask reserves. A slot in a queue cannot be returned, so a job that may not wait for ever peeks first.
func (j job) ask(ctx context.Context, hint *waiter) (*Reservation, error) {
	for _, request := range j.requests {
		if j.maxWait == Never || !j.client.remote.catalog.Load().mayQueue(request) {
			continue
		}
		peeked, err := j.client.Peek(ctx, request)
		if err != nil {
			return nil, err
		}
		if peeked.Delay > j.left() {
			return &Reservation{Decision: peeked.denied(peeked.Delay)}, nil
		}
	}
	return j.client.decide(ctx, "reserve", hint, j.requests...)
}

func (c *catalog) mayQueue(request Request) bool {
	if c == nil || request.Limits != nil {
		return true
	}
	isQueue := func(l limit) bool { return l.Algorithm == "leaky-bucket" }
	return slices.ContainsFunc(c.Limits[c.policyFor(request)][request.Plan], isQueue)
}
