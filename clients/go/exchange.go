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
// If no reply comes in time, it must tell an outage from an overload. In an outage, a policy may allow every request.
// If a flood could cause the same, it would switch its own limit off. So a request that is late because of a burst, or
// because this process is too busy, gets more time and finally ends with errOverload, which is a denial.
type exchange struct {
	remote    *remote
	body      []byte
	callCount int // 0 for a ping
	class     trafficClass
	queuedAt  time.Time
	lag       lag.Measurement // since the start, or since the last deadline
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
	// This precedes the timeout, because in a flood the wait for the meter's mutex is long.
	x.lag = r.lag.Start(x.longestTimeout())
	return x.tryEndpoints(endpoints)
}

func (x *exchange) tryEndpoints(endpoints []*endpoint) (reply, error) {
	r := x.remote
	start, isBehindFailure := r.timeoutStart(x.queuedAt)

	for _, e := range endpoints {
		if isBehindFailure && x.mustNotFailOpen(e, start) {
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
		if err == nil || errors.Is(err, errOverload) {
			return received, err
		}
		if !x.isSafeToResend(err) {
			break
		}
	}
	return reply{}, r.outageError()
}

// tryEndpoint makes one attempt. Its circuit counts the result, unless that is errOverload.
func (x *exchange) tryEndpoint(e *endpoint, deadline time.Time) (reply, error) {
	r := x.remote
	replacesProbe := e.circuit.IsOpen()
	sentAt := time.Now()

	ctx, stop := async.WithMovingDeadline(deadline, func(extensions int) (time.Duration, error) {
		return x.extendDeadline(e, extensions)
	})
	received, err := r.post(ctx, e, x.body, x.callCount)
	timeoutCause := context.Cause(ctx)
	stop()

	switch {
	case err == nil:
	case errors.Is(timeoutCause, errOverload):
		return reply{}, errOverload
	case timeoutCause != nil && x.class == hotKeyTraffic && x.hasRepliedInBurst(e):
		// The service has fallen silent during a flood, to which this request belongs.
		r.failedAt.setNow()
		return reply{}, errOverload
	case !replacesProbe:
		r.failedAt.setNow()
	}
	r.recordResult(e, sentAt, err)
	return received, err
}

// extendDeadline is called at a deadline. It returns how much longer to wait, or the reason to give up.
//
// A request gets more time once if this process was too busy. In a burst, it gets more for as long as the process stays
// busy, or other calls get replies.
func (x *exchange) extendDeadline(e *endpoint, extensions int) (time.Duration, error) {
	r := x.remote
	isInBurst := x.isInBurst()
	wasBusy := x.lag.WasBusy()
	x.lag = r.lag.Start(x.longestTimeout())
	untilSilent := r.timeout - time.Since(e.repliedAt.get())

	var extra time.Duration
	switch {
	case wasBusy:
		extra = r.timeout
	case isInBurst && untilSilent > 0:
		extra = untilSilent
	default:
		return 0, context.DeadlineExceeded
	}

	if r.hasQueuedTooLong(x.queuedAt) || (extensions > 0 && !isInBurst) {
		return 0, errOverload
	}
	return extra, nil
}

// mustNotFailOpen reports whether a request that has queued behind a failure counts as overload. That applies to a
// flood of one key, which may have caused the failure, and to the rest of a burst when the service stalls.
func (x *exchange) mustNotFailOpen(e *endpoint, silentSince time.Time) bool {
	isStalled := time.Since(silentSince) >= x.remote.timeout
	return (x.class == hotKeyTraffic || isStalled) && x.hasRepliedInBurst(e)
}

// isSafeToResend reports whether a failed attempt has certainly charged nothing.
func (x *exchange) isSafeToResend(err error) bool {
	return x.callCount == 0 || errors.Is(err, transport.ErrNotSent) || errors.Is(err, errUnauthorized)
}

// isInBurst reports whether any call has had to wait for a slot since this request arrived.
func (x *exchange) isInBurst() bool { return x.remote.congestedAt.get().After(x.queuedAt) }

// hasRepliedInBurst reports whether the endpoint was still up when the burst of this request began.
func (x *exchange) hasRepliedInBurst(e *endpoint) bool {
	return x.isInBurst() && e.repliedAt.get().After(x.queuedAt)
}

func (x *exchange) timeoutFor(e *endpoint) time.Duration {
	if e.isNew() {
		return x.longestTimeout()
	}
	return x.remote.timeout
}

func (x *exchange) longestTimeout() time.Duration { return max(x.remote.timeout, firstCallTimeout) }
