package tidegate

import (
	"context"
	"crypto/rand"
	"math"
	"slices"
	"time"
)

const (
	maxPauseMs   = 1_000
	positionTime = 2 * time.Second
	// A job that was held back for longer peeks for a block again. After shorter waits, that would lower the rate.
	freshPeek = 100 * time.Millisecond
)

// waiter lets processes take turns. clients/README.md describes its fields.
type waiter struct {
	ID       string    `json:"id"`
	WaitedMs float64   `json:"waitedMs"`
	DeniedMs float64   `json:"deniedMs,omitempty"`
	KeepMs   []float64 `json:"keepMs"`
}

// job is one call of Schedule.
type job struct {
	client   *Client
	caller   context.Context // Close does not end it
	requests []Request
	since    time.Time
	maxWait  time.Duration
	arrival  int64
	wake     chan struct{}
	queue    *queue // guarded by the mutex of queues
}

func (j *job) left() time.Duration { return max(0, j.maxWait-time.Since(j.since)) }

// Schedule is like [Client.Reserve], but waits for a turn under any limit. It returns a denial if no wait of up to
// maxWait helps; with [Never] it waits as long as it takes. Pass the work to [Reservation.Run].
func (c *Client) Schedule(ctx context.Context, maxWait time.Duration, requests ...Request) (*Reservation, error) {
	if err := validateRequests(requests); err != nil {
		return nil, err
	}
	if c.open.Err() != nil {
		return nil, ErrClosed
	}
	c.waiting.Add(1)
	defer c.waiting.Add(-1)
	j := &job{client: c, caller: ctx, requests: requests, since: time.Now(), maxWait: maxWait}
	j.arrival, j.wake = c.queues.arrivals.Add(1), make(chan struct{}, 1)
	defer c.queues.leave(j)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.open, cancel)()
	turn, err := j.findTurn(ctx)
	if c.open.Err() == nil {
		return turn, err
	}
	if err == nil {
		turn.abandon()
	}
	return nil, ErrClosed
}

// findTurn returns a reservation whose delay has passed, or a denial.
func (j *job) findTurn(ctx context.Context) (*Reservation, error) {
	id, onlyHeld := rand.Text(), false
	var firstDenial time.Time
	lastDenials := make([]time.Time, len(j.requests))
	for {
		if isFirst, denial := j.client.queues.lineUp(j); !isFirst {
			if j.left() == 0 {
				return j.giveUp(ctx, denial)
			}
			if err := sleep(ctx, j.left(), j.wake); err != nil {
				return nil, err
			}
			continue
		}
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
		j.waitFor(turn.Decision)
		if firstDenial.IsZero() {
			firstDenial = time.Now()
		}
		for at, part := range turn.Parts {
			if part != nil && !part.Allowed {
				lastDenials[at] = time.Now()
			}
		}
		if err := sleep(ctx, min(turn.RetryAfter, duration(pauseMs), j.left()), j.wake); err != nil {
			return nil, err
		}
	}
}

// giveUp returns the denial of the job ahead. If that waits only for an answer, there may be room for this job too.
func (j *job) giveUp(ctx context.Context, denial *Decision) (*Reservation, error) {
	j.client.queues.leave(j)
	if denial == nil {
		return j.ask(ctx, nil)
	}
	return &Reservation{Decision: *denial}, nil
}

// waitFor moves the job to the queue of the key that a denial describes, so that it holds up no other key.
func (j *job) waitFor(denial Decision) {
	at := slices.IndexFunc(denial.Parts, func(part *Decision) bool {
		return part != nil && part.Policy == denial.Policy && part.Key == denial.Key
	})
	denial.Parts, denial.Crossed = nil, nil
	j.client.queues.waitFor(j, j.requests[max(at, 0)], denial)
}

// ask reserves, and waits for the delay. The job stays in its queue meanwhile, so later jobs take no slots.
func (j *job) ask(ctx context.Context, hint *waiter) (*Reservation, error) {
	// A slot in a leaky bucket cannot be returned, so a job that may not wait for ever peeks first.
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
	asked := time.Now()
	// Close must wait for this answer, to return its permits.
	turn, err := j.client.decide(j.caller, "reserve", hint, j.requests...)
	if err != nil || !turn.Allowed {
		return turn, err
	}
	result, err := j.start(ctx, turn, asked.Add(turn.Delay))
	if result != turn {
		turn.abandon()
	}
	return result, err
}

// start returns the turn once its slot has come, and no late job holds it back. It returns a denial if that takes too
// long, or if a key is blocked meanwhile.
func (j *job) start(ctx context.Context, turn *Reservation, due time.Time) (*Reservation, error) {
	defer turn.keep()()
	at := max(slices.IndexFunc(turn.Parts, func(p *Decision) bool { return p != nil && p.Delay == turn.Delay }), 0)
	for wait := turn.Delay; ; wait, turn.Delay = 0, 0 {
		if wait == 0 {
			if at, wait = j.client.spacing.start(j.requests, turn.gapsMs, due); wait == 0 {
				return turn, nil
			}
		}
		denial := turn.denied(wait)
		if at < len(turn.Parts) && turn.Parts[at] != nil {
			denial = turn.Parts[at].denied(wait)
			denial.Parts = turn.Parts
		}
		if wait > j.left() {
			return &Reservation{Decision: denial}, nil
		}
		j.waitFor(denial)
		if err := sleep(ctx, wait, nil); err != nil {
			return nil, err
		}
		if turn.Delay > 0 || wait > freshPeek {
			if blocked, err := j.findBlock(ctx); blocked != nil || err != nil {
				return blocked, err
			}
		}
	}
}

// findBlock returns the denial of a key that is blocked, or nil.
func (j *job) findBlock(ctx context.Context) (*Reservation, error) {
	for at, request := range j.requests {
		// Only a blocked key is denied a cost of 0.
		request.Cost = Units(0)
		peeked, err := j.client.Peek(ctx, request)
		if err != nil {
			return nil, err
		}
		if !peeked.Allowed {
			blocked := &Reservation{Decision: peeked}
			blocked.Parts = make([]*Decision, len(j.requests))
			blocked.Parts[at] = &peeked
			return blocked, nil
		}
	}
	return nil, nil
}

func (c *catalog) mayQueue(request Request) bool {
	if c == nil || request.Limits != nil {
		return true
	}
	isQueue := func(l limit) bool { return l.Algorithm == "leaky-bucket" }
	return slices.ContainsFunc(c.Limits[c.policyFor(request)][request.Plan], isQueue)
}
