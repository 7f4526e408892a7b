package tidegate

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// endpoint is one URL of the service, behind its circuit breaker.
type endpoint struct {
	url        string
	circuit    circuit
	last       atomic.Pointer[error] // the result of the last call or probe; nil before the first
	answeredAt atomic.Pointer[time.Time]
}

func (r *remote) newEndpoint(url string) *endpoint {
	e := &endpoint{url: url}
	e.circuit = circuit{probe: func() { r.probe(e) }, timeout: r.Timeout}
	e.answeredAt.Store(&time.Time{})
	return e
}

// allowCall returns whether a call may go to the endpoint now.
func (r *remote) allowCall(e *endpoint) bool {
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

// probe sends an empty batch. Like any answer, its answer closes the circuit and brings the policies.
func (r *remote) probe(e *endpoint) {
	sentAt := time.Now()
	lagBefore := r.lag.read(r.Timeout)
	wasMoved := false

	// If this process was busy or frozen, the answer may be waiting unread. The probe then gets more time, once.
	ctx, stop := withMovingDeadline(sentAt.Add(r.Timeout), func() (time.Duration, error) {
		lag := r.lag.read(r.Timeout) - lagBefore
		if wasMoved || !wasTooBusy(lag, time.Since(sentAt)) {
			return 0, context.DeadlineExceeded
		}
		wasMoved = true
		return r.Timeout, nil
	})
	defer stop()

	_, err := r.post(ctx, e, r.encodeBatch(nil), 0)
	r.recordResult(e, sentAt, err)
}

func (r *remote) stopProbes() {
	for _, e := range r.endpoints {
		e.circuit.stop()
	}
}

// recordResult counts the result of a call or a probe, and logs if the circuit opens or closes.
func (r *remote) recordResult(e *endpoint, sentAt time.Time, err error) {
	e.last.Store(&err)

	if err == nil {
		if hasClosed := e.circuit.succeeded(); hasClosed {
			r.Logger.Info("The Tidegate service is available again.", "url", e.url)
		}
		return
	}

	if hasOpened := e.circuit.failed(sentAt); !hasOpened {
		return
	}
	if errors.Is(err, errRejected) && r.catalog.Load() == nil {
		r.Logger.Warn("The Tidegate service rejects the client. Unless another endpoint answers, every call "+
			"fails. Check the client's Token or certificate.", "url", e.url, "error", err)
	} else {
		r.Logger.Warn("The Tidegate service is unavailable. Unless another endpoint answers, limits are not "+
			"enforced as configured. Check that it is running, and check the client's URLs, Token and Timeout.",
			"url", e.url, "error", err)
	}
}
