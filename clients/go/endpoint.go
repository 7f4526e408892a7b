package tidegate

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

const (
	warnUnavailable = "The Tidegate service is unavailable. Unless another endpoint answers, limits are not enforced " +
		"as configured. Check that it is running, and check the client's URLs, Token and Timeout."
	warnRejected = "The Tidegate service rejects the client. Unless another endpoint answers, every call fails. " +
		"Check the client's Token or certificate."
)

// An endpoint is one URL of the service, behind its circuit breaker.
type endpoint struct {
	url         string
	circuit     circuit
	answeredAt  timestamp
	lastAttempt atomic.Pointer[attempt] // nil before the first call
}

// An attempt is a call or a probe that has ended.
type attempt struct{ err error }

func (r *remote) newEndpoint(url string) *endpoint {
	e := &endpoint{url: url}
	e.circuit = circuit{probe: func() { r.probe(e) }, timeout: r.timeout}
	return e
}

func (e *endpoint) isNew() bool { return e.lastAttempt.Load() == nil }

// lastFailure returns nil unless the last attempt has failed.
func (e *endpoint) lastFailure() error {
	if last := e.lastAttempt.Load(); last != nil {
		return last.err
	}
	return nil
}

// claimCall reports whether a call may go to the endpoint now. If its circuit is open, the call replaces a probe.
func (r *remote) claimCall(e *endpoint) bool {
	if !e.circuit.isOpen() {
		return true
	}

	// A call is never risked as a probe if another endpoint can decide it.
	for _, other := range r.endpoints {
		if other != e && !other.circuit.isOpen() {
			return false
		}
	}
	return e.circuit.claimOverdueProbe()
}

// probe sends an empty batch. Like any reply, its reply closes the circuit and brings the policies.
func (r *remote) probe(e *endpoint) {
	sentAt := time.Now()
	lagAtStart := r.lag.sample(r.timeout)

	// If this process was busy or frozen, the reply may be waiting unread. The probe then gets more time, once.
	ctx, stop := withMovingDeadline(sentAt.Add(r.timeout), func(extensions int) (time.Duration, error) {
		lag := r.lag.sample(r.timeout)
		if extensions == 0 && lag.wasTooBusySince(lagAtStart) {
			return r.timeout, nil
		}
		return 0, context.DeadlineExceeded
	})
	defer stop()

	_, err := r.post(ctx, e, encodeBatch(nil, r.timeout, r.catalog.Load()), 0)
	r.recordResult(e, sentAt, err)
}

func (r *remote) stopProbes() {
	for _, e := range r.endpoints {
		e.circuit.stop()
	}
}

// recordResult counts the result of a call or a probe, and logs if the circuit opens or closes.
func (r *remote) recordResult(e *endpoint, sentAt time.Time, err error) {
	e.lastAttempt.Store(&attempt{err: err})

	if err == nil {
		if hasClosed := e.circuit.succeeded(); hasClosed {
			r.log.Info("The Tidegate service is available again.", "url", e.url)
		}
		return
	}

	if hasOpened := e.circuit.failed(sentAt); !hasOpened {
		return
	}
	message := warnUnavailable
	if errors.Is(err, errUnauthorized) && r.catalog.Load() == nil {
		message = warnRejected
	}
	r.log.Warn(message, "url", e.url, "error", err)
}
