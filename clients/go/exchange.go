package tidegate

import (
	"context"
	"errors"
	"time"

	"tidegate/internal/async"
	"tidegate/internal/lag"
	"tidegate/internal/transport"
)

// firstCallTimeout is the minimum for the first call to an endpoint, which must also connect.
const firstCallTimeout = time.Second

// An exchange is the sending of one request that has left the queue. It tries endpoints in order, within one timeout.
//
// Without a reply, it ends in one of two ways:
//   - as an outage, in which the policy's fallback decides, and may allow the request;
//   - as an overload (errOverload), which is a denial. This is for a request that is late because of a burst of calls,
//     since a flood must not switch its own limit off. overload.go has the rules that recognize a burst.
type exchange struct {
	remote    *remote
	body      []byte
	callCount int // 0 for a ping
	class     trafficClass
	queuedAt  time.Time
	lag       lag.Measurement // shows whether this process was too busy since the start, or the last deadline
}

// exchange posts encoded calls to the first of the endpoints that is available.
func (r *remote) exchange(
	endpoints []*endpoint, calls [][]byte, class trafficClass, queuedAt time.Time,
) (reply, error) {
	if r.hasQueuedTooLong(queuedAt) {
		return reply{}, errOverload
	}

	body := encodeBatch(calls, r.timeout, r.catalog.Load())
	x := &exchange{remote: r, body: body, callCount: len(calls), class: class, queuedAt: queuedAt}
	// In a flood, Start may wait long for a mutex. So it is called before the timeout begins.
	x.lag = r.lag.Start(x.longestTimeout())
	return x.tryEndpoints(endpoints)
}

// tryEndpoints fails over to the next endpoint as long as there is time, and no call can be charged twice.
func (x *exchange) tryEndpoints(endpoints []*endpoint) (reply, error) {
	r := x.remote
	// If another call has failed while this one was queued, and no reply has come since, its timeout is already running.
	start, hasQueuedInOutage := r.timeoutStart(x.queuedAt)

	for _, e := range endpoints {
		if hasQueuedInOutage && x.mustDenyBeforeSending(e, start) {
			return reply{}, errOverload
		}
		if !r.claimCall(e) {
			continue
		}

		// If the time is up and a call has failed meanwhile, a further attempt is pointless.
		deadline := start.Add(x.timeoutFor(e))
		if time.Now().After(deadline) && r.failedAt.get().After(start) {
			break
		}

		received, err := x.tryEndpoint(e, deadline)
		if err == nil {
			return received, nil
		}
		if errors.Is(err, errOverload) {
			return reply{}, x.markAsLost(err, e)
		}

		if isPing := x.callCount == 0; isPing {
			// A ping charges nothing and delays no request, so each endpoint gets the whole timeout.
			start = time.Now()
		} else if !isSafeToResend(err) {
			return reply{}, x.markAsLost(r.outageError(), e)
		}
	}
	return reply{}, r.outageError()
}

// tryEndpoint makes one attempt. Its circuit counts the result, unless that is errOverload.
func (x *exchange) tryEndpoint(e *endpoint, deadline time.Time) (reply, error) {
	r := x.remote
	wasKnownDown := e.circuit.IsOpen()
	sentAt := time.Now()

	ctx, stop := async.WithMovingDeadline(deadline, func(extensions int) (time.Duration, error) {
		return x.extendDeadline(e, extensions)
	})
	received, err := r.post(ctx, e, x.body, x.callCount)
	timeoutCause := context.Cause(ctx)
	stop()

	if err == nil {
		r.recordResult(e, sentAt, nil)
		return received, nil
	}

	// The deadline itself has found an overload. That says nothing about the endpoint, so nothing is recorded.
	if errors.Is(timeoutCause, errOverload) {
		return reply{}, errOverload
	}

	// The endpoint is silent, but a flood of this request's key may be the cause. So its circuit stays as it is.
	hasTimedOut := timeoutCause != nil
	if hasTimedOut && x.mayHaveCausedOutage(e) {
		r.warnQueuedCalls()
		return reply{}, errOverload
	}

	// The endpoint has failed. That is news to the queued calls only if its circuit was still closed.
	if !wasKnownDown {
		r.warnQueuedCalls()
	}
	r.recordResult(e, sentAt, err)
	return reply{}, err
}

// warnQueuedCalls records that a call has failed. Until the next reply, the wait of the queued calls then counts
// towards their timeout, so that they do not time out one after another.
func (r *remote) warnQueuedCalls() { r.failedAt.setNow() }

// markAsLost adds the endpoint that may have received a call to the error of an outage or an overload.
func (x *exchange) markAsLost(err error, receiver *endpoint) error {
	if isPing := x.callCount == 0; isPing || !errors.Is(err, ErrUnavailable) {
		return err
	}
	return lostAnswerError{error: err, receiver: receiver}
}

// isSafeToResend reports whether a failed attempt has certainly charged nothing.
func isSafeToResend(err error) bool {
	return errors.Is(err, transport.ErrNotSent) || errors.Is(err, errUnauthorized)
}

func (x *exchange) timeoutFor(e *endpoint) time.Duration {
	if e.isNew() {
		return x.longestTimeout()
	}
	return x.remote.timeout
}

func (x *exchange) longestTimeout() time.Duration { return max(x.remote.timeout, firstCallTimeout) }
