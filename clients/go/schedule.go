package tidegate

// This file has the loop of a job that waits for its turn. "Waiting for a turn" in clients/README.md specifies it.

import (
	"context"
	"slices"
	"time"

	"tidegate/internal/async"
)

// A job is one call of Schedule. It repeats "reserve" until it is allowed, or until no wait within maxWait helps.
//
// Its methods take the context of its waits, which ends with that of the caller and also with Close.
type job struct {
	client  *Client
	queues  *waitQueues
	waiter  *waiter // its entry in the wait queues
	history *waitHistory
	// callCtx is the context of the caller. Close does not end it, because the permits of a call that is in flight
	// must still be returned.
	callCtx context.Context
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

	w := newWaiter(requests, maxWait, c.queues.arrivals.Add(1))
	defer c.queues.leave(w)
	j := &job{client: c, queues: c.queues, waiter: w, history: newWaitHistory(c.id, w), callCtx: ctx}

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
	for {
		denial, err := j.waitInQueue(ctx)
		if err != nil {
			return nil, err
		}
		if denial != nil {
			return j.giveUp(*denial), nil
		}

		timeLeft := j.waiter.timeLeft()
		hint, maxPause := j.history.forNextCall(timeLeft)
		result, err := j.reserve(ctx, hint, timeLeft)
		if err != nil {
			return nil, err
		}

		switch {
		case result.Allowed:
			j.queues.planNextCall(j.waiter, result)
			return result.Reservation, nil
		case result.RetryAfter != Never && canOutwait(result.Decision, timeLeft):
			if err := j.backOff(ctx, result, maxPause); err != nil {
				return nil, err
			}
		case j.waiter.isNewerThan(result):
			// The pool has given it the denial of an equal job's call, so it asks again.
		case result.RetryAfter == Never:
			return result.Reservation, nil
		default:
			j.queues.shareDenial(j.waiter, result)
			return result.Reservation, nil
		}
	}
}

// backOff records a denial, and pauses until the next call. maxPause is the pause that the job's hint has promised.
func (j *job) backOff(ctx context.Context, denied outcome, maxPause time.Duration) error {
	j.queues.recordDenial(j.waiter, denied)
	j.history.recordDenial(denied.Decision)

	untilNextCall := j.queues.planNextCall(j.waiter, denied)
	pause := max(min(untilNextCall, maxPause), denied.advice.minPause, time.Millisecond)
	return async.Sleep(ctx, min(pause, j.waiter.timeLeft()), j.waiter.wake)
}

// waitInQueue returns nil when the job may call the service, or the denial with which it must give up.
func (j *job) waitInQueue(ctx context.Context) (*Decision, error) {
	for {
		timeLeft := j.waiter.timeLeft()
		wait, denial := j.queues.lineUp(j.waiter)
		if denial != nil {
			return denial, nil
		}

		// A job whose time is up makes a last call. Its queue has no denial, so the limits may have room for it.
		if wait <= 0 || timeLeft == 0 {
			return nil, nil
		}
		if err := async.Sleep(ctx, min(wait, timeLeft), j.waiter.wake); err != nil {
			return nil, err
		}
	}
}

// reserve calls the service, together with the other jobs in the send window of its queue.
func (j *job) reserve(ctx context.Context, hint *waiterHint, timeLeft time.Duration) (outcome, error) {
	if timeLeft == 0 {
		// The job may be anywhere in its queue, so its last call stays out of the send window.
		return j.call(hint)
	}

	return j.queues.callPooled(ctx, j.waiter, func() (outcome, error) { return j.call(hint) })
}

func (j *job) call(hint *waiterHint) (outcome, error) {
	sentAt := time.Now()
	call := decisionCall{method: methodReserve, requests: j.waiter.requests, hint: hint}
	reservation, err := j.client.decide(j.callCtx, call)
	return outcome{Reservation: reservation, sentAt: sentAt}, err
}

// giveUp ends a job with the denial of an older job in its queue.
//
// The service has not seen that this job was denied. The protocol reports that as a "reserve" with a special hint, and
// the answer does not matter.
func (j *job) giveUp(denial Decision) *Reservation {
	request := j.waiter.requestIn(j.waiter.queue)
	j.queues.leave(j.waiter)

	report := decisionCall{method: methodReserve, requests: []Request{request}, hint: j.history.forReport(denial)}
	if reservation, err := j.client.decide(j.callCtx, report); err == nil {
		reservation.abandon() // in an outage, the fallback may have taken units
	}
	return &Reservation{Decision: denial}
}

// canOutwait reports whether a denial may end within the time that a job has left.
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
