package tidegate

// This file posts to single endpoints, and tracks the health of each.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"tidegate/internal/async"
	"tidegate/internal/circuit"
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
	circuit     *circuit.Breaker
	repliedAt   timestamp               // when it last sent a complete reply
	lastAttempt atomic.Pointer[attempt] // nil before the first call
}

// An attempt is a call or a probe that has ended.
type attempt struct{ err error }

func (r *remote) newEndpoint(url string) *endpoint {
	e := &endpoint{url: url}
	e.circuit = circuit.New(r.timeout, func() { r.probe(e) })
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

// post sends a request to one endpoint, and stores the catalog or the rejection in its response.
func (r *remote) post(ctx context.Context, e *endpoint, body []byte, callCount int) (reply, error) {
	response, err := r.transport.Post(ctx, e.url+"/v1/batch", body)
	if err != nil {
		return reply{}, err
	}
	defer response.Body.Close()

	received, err := readReply(response, callCount)
	if errors.Is(err, errUnauthorized) {
		detail := fmt.Sprintf("the service at %s rejects the client (%v)", e.url, err)
		r.rejection.Store(&Problem{Status: http.StatusUnauthorized, Detail: detail})
	}
	if err != nil {
		return reply{}, err
	}

	if received.Catalog != nil {
		r.catalog.Store(received.Catalog)
	}
	e.repliedAt.setNow()
	received.from = e
	return received, nil
}

// claimCall asks for permission to send a call to the endpoint. If its circuit is open, a call gets permission only to
// replace an overdue probe.
func (r *remote) claimCall(e *endpoint) bool {
	if !e.circuit.IsOpen() {
		return true
	}

	// A call is never risked as a probe if another endpoint can decide it.
	for _, other := range r.endpoints {
		if other != e && !other.circuit.IsOpen() {
			return false
		}
	}
	return e.circuit.ClaimOverdueProbe()
}

// probe sends an empty batch. Like any reply, its reply closes the circuit and brings the policies.
func (r *remote) probe(e *endpoint) {
	sentAt := time.Now()
	processLag := r.lag.Start(r.timeout)

	// If this process was busy or frozen, the reply may be waiting unread. The probe then gets more time, once.
	ctx, stop := async.WithMovingDeadline(sentAt.Add(r.timeout), func(extensions int) (time.Duration, error) {
		if extensions == 0 && processLag.WasBusy() {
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
		e.circuit.Stop()
	}
}

// recordResult counts the result of a call or a probe, and logs if the circuit opens or closes.
func (r *remote) recordResult(e *endpoint, sentAt time.Time, err error) {
	e.lastAttempt.Store(&attempt{err: err})

	if err == nil {
		if hasClosed := e.circuit.RecordSuccess(); hasClosed {
			r.log.Info("The Tidegate service is available again.", "url", e.url)
		}
		return
	}

	if hasOpened := e.circuit.RecordFailure(sentAt); !hasOpened {
		return
	}
	message := warnUnavailable
	if errors.Is(err, errUnauthorized) && r.catalog.Load() == nil {
		message = warnRejected
	}
	r.log.Warn(message, "url", e.url, "error", err)
}

// outageError returns the error of a call to which no endpoint has replied.
func (r *remote) outageError() error {
	// A client with wrong credentials never gets the policies, so its fallback would allow everybody for ever.
	if rejection := r.rejection.Load(); rejection != nil && r.catalog.Load() == nil {
		return rejection
	}

	err := ErrUnavailable
	for _, e := range r.endpoints {
		if failure := e.lastFailure(); failure != nil {
			err = fmt.Errorf("%w; %s: %v", err, e.url, failure)
		}
	}
	return err
}

// A timestamp records when something last happened. It is safe for concurrent use.
type timestamp struct{ last atomic.Pointer[time.Time] }

func (t *timestamp) setNow() { t.last.Store(new(time.Now())) }

// get returns the zero time before the first call of setNow.
func (t *timestamp) get() time.Time {
	if last := t.last.Load(); last != nil {
		return *last
	}
	return time.Time{}
}
