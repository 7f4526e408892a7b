package tidegate

// This file has the loop of a job that waits for its turn. "Waiting for a turn" in clients/README.md specifies it.

import (
	"context"
	"slices"
	"time"
)

// A job is one call of Schedule. It repeats "reserve" until it is allowed, or until no wait within maxWait helps.
type job struct {
	client *Client
	waiter *waiter // its entry in the wait queues
	hints  *waiterHints
	// callCtx is the context of the caller. Close does not end it, because the permits of a call that is in flight
	// must still be returned.
	callCtx context.Context
}

// pacing is the advice that the service adds to its decision for a job.
type pacing struct {
	minPause time.Duration // after a denial: how long to leave the key to an older job of another process
	step     step          // after a denial
	room     []room        // after an allowed decision: one for each request
}

// An outcome is the result of a job's call, with the time at which that call was sent.
type outcome struct {
	*Reservation
	sentAt time.Time
}

// Schedule is like [Client.Reserve], but waits for a turn under any limit. It returns a denial if no wait of up to
// maxWait helps; with [Never] it waits as long as it takes. Pass the work to [Reservation.Run].
func (c *Client) Schedule(ctx context.Context, maxWait time.Duration, requests ...Request) (*Reservation, error) {
	if err := validateRequests(requests); err != nil {
		return nil, err
	}
	if c.lifetime.Err() != nil {
		return nil, ErrClosed
	}
	c.waitingJobs.Add(1)
	defer c.waitingJobs.Add(-1)

	w := c.queues.newWaiter(requests, maxWait)
	defer c.queues.leave(w)
	j := &job{client: c, waiter: w, hints: newWaiterHints(c.id, w), callCtx: ctx}

	// Unlike its calls, the pauses of a job also end with Close.
	waitCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopWatching := context.AfterFunc(c.lifetime, cancel)
	defer stopWatching()

	reservation, err := j.findTurn(waitCtx)
	if c.lifetime.Err() != nil {
		if err == nil {
			reservation.abandon()
		}
		return nil, ErrClosed
	}
	return reservation, err
}

// findTurn returns a reservation, or a denial.
func (j *job) findTurn(ctx context.Context) (*Reservation, error) {
	queues, w := j.client.queues, j.waiter
	for {
		denial, err := j.waitInQueue(ctx)
		if err != nil {
			return nil, err
		}
		if denial != nil {
			return j.giveUp(*denial), nil
		}

		timeLeft := w.timeLeft()
		hint, maxPause := j.hints.forNextCall(timeLeft)
		result, err := j.reserve(ctx, hint, timeLeft)
		if err != nil {
			return nil, err
		}

		switch {
		case result.Allowed:
			queues.timeNextCall(w, result)
			return result.Reservation, nil
		case result.RetryAfter == Never:
			return result.Reservation, nil
		case !canOutwait(result.Decision, timeLeft):
			queues.shareDenial(w, result.Decision)
			return result.Reservation, nil
		}

		queues.waitFor(w, result)
		j.hints.recordDenial(result.Decision)
		untilNextCall := queues.timeNextCall(w, result)
		pause := max(min(untilNextCall, maxPause), result.pacing.minPause, time.Millisecond)
		if err := sleep(ctx, min(pause, w.timeLeft()), w.wake); err != nil {
			return nil, err
		}
	}
}

// waitInQueue returns nil when the job may call the service, or the denial with which it must give up.
func (j *job) waitInQueue(ctx context.Context) (*Decision, error) {
	for {
		timeLeft := j.waiter.timeLeft()
		wait, denial := j.client.queues.lineUp(j.waiter)
		if denial != nil {
			return denial, nil
		}
		if wait == 0 {
			wait = j.client.queues.delayBeforeCall(j.waiter)
		}

		// A job whose time is up makes a last call. Its queue has no denial, so the limits may have room for it.
		if wait <= 0 || timeLeft == 0 {
			return nil, nil
		}
		if err := sleep(ctx, min(wait, timeLeft), j.waiter.wake); err != nil {
			return nil, err
		}
	}
}

// reserve calls the service, and returns the job's outcome. That may be the outcome of an equal job's call.
func (j *job) reserve(ctx context.Context, hint *waiterHint, timeLeft time.Duration) (outcome, error) {
	if timeLeft == 0 {
		// The job may be anywhere in its queue, so its last call stays out of the send window.
		return j.call(hint)
	}

	queues := j.client.queues
	s := queues.beginCall(j.waiter)
	result, err := j.call(hint)
	if err != nil {
		abandonSpare(queues.withdraw(s))
		return outcome{}, err
	}

	abandonSpare(queues.deliver(s, result))
	select {
	case <-s.ready:
		return queues.take(s), nil
	case <-ctx.Done():
		abandonSpare(queues.withdraw(s))
		return outcome{}, ctx.Err()
	}
}

func (j *job) call(hint *waiterHint) (outcome, error) {
	sentAt := time.Now()
	reservation, err := j.client.decide(j.callCtx, methodReserve, hint, j.waiter.requests...)
	return outcome{Reservation: reservation, sentAt: sentAt}, err
}

// giveUp ends a job that is behind others. The service has not seen its denial, so the job reports it.
func (j *job) giveUp(denial Decision) *Reservation {
	request := j.waiter.requestIn(j.waiter.queue)
	j.client.queues.leave(j.waiter)

	if report, err := j.client.decide(j.callCtx, methodReserve, j.hints.forReport(denial), request); err == nil {
		report.abandon() // in an outage, the fallback may have taken units
	}
	return &Reservation{Decision: denial}
}

// abandonSpare abandons a reservation that is left over because a job was cancelled. spare may be nil.
func abandonSpare(spare *Reservation) {
	if spare != nil {
		spare.abandon()
	}
}

func canOutwait(denial Decision, timeLeft time.Duration) bool {
	// A settlement may free held units at any moment, so their RetryAfter is only a hint.
	return timeLeft > 0 && (denial.OnlyHeld || denial.RetryAfter <= timeLeft)
}

// deniedIndex returns the index of the request that a denial describes. It is 0 for a single request.
func deniedIndex(denial Decision) int {
	i := slices.IndexFunc(denial.Parts, func(part *Decision) bool {
		return part != nil && part.Policy == denial.Policy && part.Key == denial.Key
	})
	return max(i, 0)
}
