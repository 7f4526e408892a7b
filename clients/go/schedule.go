package tidegate

import (
	"context"
	"math"
	"slices"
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
	WaitsFor string    `json:"waitsFor,omitempty"`
	LeftMs   float64   `json:"leftMs"`
	KeepMs   []float64 `json:"keepMs"`
	DeniedBy *string   `json:"deniedBy,omitempty"`
	TurnMs   float64   `json:"turnMs,omitempty"`
}

// job is one call of Schedule.
type job struct {
	client   *Client
	caller   context.Context // Close does not end it
	requests []Request
	keys     string
	since    time.Time
	maxWait  time.Duration
	arrival  int64
	wake     chan struct{}
	queue    *queue    // guarded by the mutex of queues
	late     *Decision // likewise; set if its turn lies beyond maxWait
	isAsking bool      // likewise; whether it is in the window of its queue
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
	j := &job{client: c, caller: ctx, requests: requests, keys: keysOf(requests), since: time.Now(), maxWait: maxWait}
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

// findTurn returns a reservation, or a denial.
func (j *job) findTurn(ctx context.Context) (*Reservation, error) {
	onlyHeld, waitsFor := false, ""
	var firstDenial time.Time
	lastDenials := make([]time.Time, len(j.requests))
	for {
		if denial, err := j.comeFirst(ctx); err != nil {
			return nil, err
		} else if denial != nil {
			return j.giveUp(*denial), nil
		}
		hint := waiter{ID: j.client.id, WaitedMs: milliseconds(time.Since(j.since)), KeepMs: make([]float64, len(j.requests))}
		left := j.left()
		hint.LeftMs, hint.WaitsFor = milliseconds(left), waitsFor
		pauseMs := min(10+hint.WaitedMs/4, maxPauseMs)
		if onlyHeld {
			pauseMs = min(10+math.Sqrt(hint.WaitedMs)/2, maxPauseMs)
		}
		for at, denial := range lastDenials {
			// Otherwise one exhausted user would stop everybody at a common key.
			if len(j.requests) == 1 || time.Since(denial) < positionTime {
				hint.KeepMs[at] = min(pauseMs, hint.LeftMs)
			}
		}
		if !firstDenial.IsZero() {
			hint.DeniedMs = milliseconds(time.Since(firstDenial))
		}

		answer, err := j.findAnswer(ctx, &hint)
		if err != nil {
			return nil, err
		}
		turn, asked := answer.turn, answer.asked
		if turn.Allowed {
			j.client.queues.timeNextCall(j, turn.Decision, asked)
		}
		if turn.Allowed || turn.RetryAfter == Never {
			return turn, nil
		}
		if onlyHeld = turn.OnlyHeld; left == 0 || !onlyHeld && turn.RetryAfter > left {
			j.client.queues.shareDenial(j, turn.Decision)
			return turn, nil
		}

		j.waitFor(turn.Decision, turn.step, asked)
		waitsFor = turn.LimitName
		if firstDenial.IsZero() {
			firstDenial = time.Now()
		}
		for at, part := range turn.Parts {
			if part != nil && !part.Allowed {
				lastDenials[at] = time.Now()
			}
		}
		due := j.client.queues.timeNextCall(j, turn.Decision, asked)
		pause := max(min(due, duration(pauseMs)), turn.rest, time.Millisecond)
		if err := sleep(ctx, min(pause, j.left()), j.wake); err != nil {
			return nil, err
		}
	}
}

// comeFirst waits until the job may call the service, or returns the denial with which it gives up.
func (j *job) comeFirst(ctx context.Context) (*Decision, error) {
	for {
		left := j.left()
		wait, denial := j.client.queues.lineUp(j)
		if wait == 0 {
			wait = j.client.queues.hold(j)
		}
		wait = min(wait, left)
		// Without a denial, the queue waits only for an answer, and there may be room for this job too.
		if denial != nil || wait <= 0 {
			return denial, nil
		}
		if err := sleep(ctx, wait, j.wake); err != nil {
			return nil, err
		}
	}
}

// findAnswer calls the service. A job without time left may be anywhere in its queue, so it stays out of the window.
func (j *job) findAnswer(ctx context.Context, hint *waiter) (timedAnswer, error) {
	if hint.LeftMs == 0 {
		return j.ask(hint)
	}
	return j.askInWindow(ctx, hint)
}

func (j *job) ask(hint *waiter) (timedAnswer, error) {
	asked := time.Now()
	// Close must wait for this answer, to return its permits.
	turn, err := j.client.decide(j.caller, "reserve", hint, j.requests...)
	return timedAnswer{turn, asked}, err
}

// giveUp ends a job that is behind others, and reports its denial to the service.
func (j *job) giveUp(denial Decision) *Reservation {
	request := j.requestInQueue()
	j.client.queues.leave(j)
	hint := waiter{ID: j.client.id, KeepMs: []float64{}, DeniedBy: &denial.LimitName}
	hint.TurnMs = milliseconds(denial.RetryAfter)
	if answer, err := j.client.decide(j.caller, "reserve", &hint, request); err == nil {
		answer.abandon() // in an outage, the fallback may have taken units
	}
	return &Reservation{Decision: denial}
}

// waitFor moves the job to the queue of the key that a denial describes, so that it holds up no other key.
func (j *job) waitFor(denial Decision, step step, asked time.Time) {
	request := j.requests[deniedIndex(denial)]
	denial.Parts, denial.Crossed = nil, nil
	j.client.queues.waitFor(j, request, denial, step, asked)
}

// deniedIndex returns the index of the request that a denial describes.
func deniedIndex(denial Decision) int {
	at := slices.IndexFunc(denial.Parts, func(part *Decision) bool {
		return part != nil && part.Policy == denial.Policy && part.Key == denial.Key
	})
	return max(at, 0)
}
