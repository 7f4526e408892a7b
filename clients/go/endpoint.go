package tidegate

import (
	"sync/atomic"
	"time"

	"tidegate/internal/circuit"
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

func (e *endpoint) isNew() bool { return e.lastAttempt.Load() == nil }

// lastFailure returns nil unless the last attempt has failed.
func (e *endpoint) lastFailure() error {
	if last := e.lastAttempt.Load(); last != nil {
		return last.err
	}
	return nil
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
