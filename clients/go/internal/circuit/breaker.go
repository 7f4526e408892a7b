// Package circuit implements a circuit breaker that probes its endpoint in the background, so that no call has to wait
// for an endpoint that is down.
package circuit

import (
	"sync"
	"time"
)

const (
	// MaxFailures is the number of failures in a row that opens a circuit.
	MaxFailures = 5
	probePause  = time.Second
)

// A Breaker opens after [MaxFailures], or at the first failure if the endpoint has never responded. It closes with the
// next success. It is safe for concurrent use.
//
// While it is open, a timer alternates between a pause and a probe. Timers stand still in a frozen process, so each of
// these steps tells a watchdog how long it should take by the wall clock. If a step overruns, the probes are overdue,
// and a call may take the place of one.
type Breaker struct {
	// WallClock may be replaced before the first use, to simulate a frozen process.
	WallClock func() time.Time

	timeout  time.Duration
	probe    func()
	watchdog watchdog // has its own mutex

	mu           sync.Mutex
	failures     int // in a row
	hasSucceeded bool
	recoveredAt  time.Time // the end of the last outage
	isProbing    bool      // a probe is scheduled or in flight
	isStopped    bool
}

// New returns a closed breaker. While it is open, it calls probe repeatedly. A probe should end within timeout, and
// must call [Breaker.RecordSuccess] if the endpoint responds.
func New(timeout time.Duration, probe func()) *Breaker {
	return &Breaker{WallClock: wallClock, timeout: timeout, probe: probe}
}

// IsOpen reports whether calls should skip the endpoint.
func (b *Breaker) IsOpen() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.isOpenLocked()
}

// RecordSuccess counts a response, and reports whether it has closed the circuit.
func (b *Breaker) RecordSuccess() (hasClosed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	wasOpen := b.isOpenLocked()
	b.failures = 0
	b.hasSucceeded = true
	if wasOpen {
		b.recoveredAt = time.Now()
	}
	return wasOpen
}

// RecordFailure counts a call without a response, and reports whether it has opened the circuit.
func (b *Breaker) RecordFailure(sentAt time.Time) (hasOpened bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	// With a long timeout, the calls of an outage may still be failing after it has ended.
	if b.isOpenLocked() || sentAt.Before(b.recoveredAt) {
		return false
	}

	if b.hasSucceeded {
		b.failures++
	} else {
		// An endpoint that has never responded is probably misconfigured.
		b.failures = MaxFailures
	}
	if !b.isOpenLocked() {
		return false
	}

	b.watchdog.start(b.WallClock(), probePause)
	if !b.isProbing {
		b.isProbing = true
		time.AfterFunc(probePause, b.runProbe)
	}
	return true
}

// ClaimOverdueProbe lets one caller send its call through the open circuit if the probes are overdue. A serverless
// process is frozen between requests, so it may never have the time to finish a probe in the background.
func (b *Breaker) ClaimOverdueProbe() bool {
	return b.watchdog.claimIfExpired(b.WallClock(), b.timeout)
}

// NeedsProbes reports whether the circuit is open and has not been stopped.
func (b *Breaker) NeedsProbes() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.needsProbesLocked()
}

// Stop ends the probes for good.
func (b *Breaker) Stop() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isStopped = true
}

// runProbe sends one probe, and schedules the next if the circuit is still open.
func (b *Breaker) runProbe() {
	if b.NeedsProbes() {
		b.watchdog.reportProgress(b.WallClock(), b.timeout)
		b.probe()
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.isProbing = b.needsProbesLocked()
	if b.isProbing {
		b.watchdog.reportProgress(b.WallClock(), probePause)
		time.AfterFunc(probePause, b.runProbe)
	}
}

func (b *Breaker) isOpenLocked() bool { return b.failures >= MaxFailures }

func (b *Breaker) needsProbesLocked() bool { return b.isOpenLocked() && !b.isStopped }

// wallClock returns the time without its monotonic reading, which may stand still while a machine is suspended.
func wallClock() time.Time { return time.Now().Round(0) }
