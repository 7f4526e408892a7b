package tidegate

import (
	"context"
	"errors"
	"sync"
	"time"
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
	callCount int
	lane      lane
	queuedAt  time.Time
	lag       lagSample // taken at the start, and again at each deadline
}

// exchange posts encoded calls to the first of the endpoints that is available.
func (r *remote) exchange(endpoints []*endpoint, calls [][]byte, lane lane, queuedAt time.Time) (reply, error) {
	if time.Since(queuedAt) > r.maxWait() {
		return reply{}, errOverload
	}

	body := encodeBatch(calls, r.timeout, r.catalog.Load())
	x := &exchange{remote: r, body: body, callCount: len(calls), lane: lane, queuedAt: queuedAt}
	// Before the timeout starts: in a flood, the wait for the meter's mutex is long, and is not the service's fault.
	x.lag = r.lag.sample(x.longestTimeout())
	return x.tryEndpoints(endpoints)
}

func (x *exchange) tryEndpoints(endpoints []*endpoint) (reply, error) {
	r := x.remote
	start, isBehindFailure := r.timeoutStart(x.queuedAt)

	for _, e := range endpoints {
		// Neither a flood that has made the service fail, nor the rest of a burst during a stall, may fail open.
		isStalled := time.Since(start) >= r.timeout
		if isBehindFailure && (x.lane == busyLane || isStalled) && x.hasAnsweredInBurst(e) {
			return reply{}, errOverload
		}
		if !r.claimCall(e) {
			continue
		}

		deadline := start.Add(r.timeout)
		if e.isNew() {
			deadline = start.Add(x.longestTimeout())
		}
		if time.Now().After(deadline) && r.failedAt.get().After(start) {
			break
		}

		received, err := x.tryEndpoint(e, deadline)
		if err == nil || errors.Is(err, errOverload) {
			return received, err
		}
		// If the endpoint may have carried out the calls, they are not sent again.
		if x.callCount > 0 && !wasNotCarriedOut(err) {
			break
		}
	}
	return reply{}, r.outageError()
}

// tryEndpoint makes one attempt. Its circuit counts the result, unless that is errOverload.
func (x *exchange) tryEndpoint(e *endpoint, deadline time.Time) (reply, error) {
	r := x.remote
	replacesProbe := e.circuit.isOpen()
	sentAt := time.Now()

	ctx, stop := withMovingDeadline(deadline, func(extensions int) (time.Duration, error) {
		return x.extraTime(e, extensions)
	})
	received, err := r.post(ctx, e, x.body, x.callCount)
	timeoutCause := context.Cause(ctx)
	stop()

	if err != nil && timeoutCause != nil {
		if errors.Is(timeoutCause, errOverload) {
			return reply{}, errOverload
		}
		// The service has fallen silent during a flood, of which this request is a part.
		if x.lane == busyLane && x.hasAnsweredInBurst(e) {
			r.failedAt.setNow()
			return reply{}, errOverload
		}
	}

	if err != nil && !replacesProbe {
		r.failedAt.setNow()
	}
	r.recordResult(e, sentAt, err)
	return received, err
}

// extraTime is called at a deadline. It returns how much longer to wait, or the reason to give up.
//
// A request gets more time once if this process was too busy. In a burst, it gets more for as long as that lasts, or
// as other calls are answered.
func (x *exchange) extraTime(e *endpoint, extensions int) (time.Duration, error) {
	r := x.remote
	isInBurst := x.isInBurst()
	previous := x.lag
	x.lag = r.lag.sample(x.longestTimeout())
	untilSilent := r.timeout - time.Since(e.answeredAt.get())

	var extra time.Duration
	switch {
	case x.lag.wasTooBusySince(previous):
		extra = r.timeout
	case isInBurst && untilSilent > 0:
		extra = untilSilent
	default:
		return 0, context.DeadlineExceeded
	}

	if time.Since(x.queuedAt) > r.maxWait() || (extensions > 0 && !isInBurst) {
		return 0, errOverload
	}
	return extra, nil
}

// isInBurst reports whether any call has had to queue since this request arrived.
func (x *exchange) isInBurst() bool { return x.remote.crowdedAt.get().After(x.queuedAt) }

func (x *exchange) hasAnsweredInBurst(e *endpoint) bool {
	return x.isInBurst() && e.answeredAt.get().After(x.queuedAt)
}

func (x *exchange) longestTimeout() time.Duration { return max(x.remote.timeout, firstCallTimeout) }

// withMovingDeadline returns a context whose deadline can be extended. At each deadline it calls extend with the number
// of earlier extensions. extend returns the extra time, or the cause that ends the context. It is not running, and is
// never called again, once stop has returned.
func withMovingDeadline(
	deadline time.Time, extend func(extensions int) (time.Duration, error),
) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(context.Background())
	var mu sync.Mutex // guards timer and extensions
	var timer *time.Timer
	extensions := 0

	onDeadline := func() {
		mu.Lock()
		defer mu.Unlock()
		if ctx.Err() != nil {
			return
		}
		extra, cause := extend(extensions)
		if cause != nil {
			cancel(cause)
			return
		}
		extensions++
		timer.Reset(extra)
	}
	stop = func() {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		cancel(nil)
	}

	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(time.Until(deadline), onDeadline)
	return ctx, stop
}
