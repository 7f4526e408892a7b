package tidegate

import (
	"sync"
	"time"
)

const (
	maxFailures = 5
	probePause  = time.Second
	// If a probe is later than this, the process probably cannot run between its requests.
	maxProbeLateness = time.Second
)

// A circuit is a circuit breaker. It opens after maxFailures in a row, and closes with the next answer. While it is
// open, a timer probes the endpoint, so that no call has to wait for it.
type circuit struct {
	probe   func()        // must call succeeded if the endpoint answers
	timeout time.Duration // of a call or a probe

	mu          sync.Mutex
	failures    int // in a row
	hasAnswered bool
	recoveredAt time.Time // the end of the last outage
	overdueAt   time.Time // from then on, a call may replace the probe
	isProbing   bool      // a probe is scheduled or in flight
	isStopped   bool
}

func (c *circuit) isOpen() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.isOpenLocked()
}

func (c *circuit) isOpenLocked() bool { return c.failures >= maxFailures }

// succeeded counts an answer.
func (c *circuit) succeeded() (hasClosed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	wasOpen := c.isOpenLocked()
	c.failures = 0
	c.hasAnswered = true
	if wasOpen {
		c.recoveredAt = time.Now()
	}
	return wasOpen
}

// failed counts a call without an answer.
func (c *circuit) failed(sentAt time.Time) (hasOpened bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	// With a long timeout, the calls of an outage may still be failing after it has ended.
	isOutdated := sentAt.Before(c.recoveredAt)
	if isOutdated || c.isOpenLocked() {
		return false
	}

	c.failures++
	if !c.hasAnswered {
		// An endpoint that has never answered is probably wrong.
		c.failures = maxFailures
	}
	if !c.isOpenLocked() {
		return false
	}

	c.overdueAt = wallClock().Add(probePause + maxProbeLateness)
	if !c.isProbing {
		c.isProbing = true
		time.AfterFunc(probePause, c.runProbe)
	}
	return true
}

// claimOverdueProbe reports whether the caller should send its call although the circuit is open. A serverless process
// is frozen between requests, so it may never have the time to finish a probe in the background.
func (c *circuit) claimOverdueProbe() bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	if wallClock().Before(c.overdueAt) {
		return false
	}
	c.overdueAt = wallClock().Add(c.timeout + probePause)
	return true
}

// stop ends the probes for good.
func (c *circuit) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isStopped = true
}

func (c *circuit) runProbe() {
	if !c.continueProbing(c.timeout) {
		return
	}
	c.probe()

	if c.continueProbing(probePause) {
		time.AfterFunc(probePause, c.runProbe)
	}
}

// continueProbing reports whether probes are still needed, and records how long their next step may take.
func (c *circuit) continueProbing(nextStep time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.isStopped || !c.isOpenLocked() {
		c.isProbing = false
		return false
	}

	// An overdue probe stays overdue. After a freeze, this may run just before the call that should replace it.
	if wallClock().Before(c.overdueAt) {
		c.overdueAt = wallClock().Add(nextStep + maxProbeLateness)
	}
	return true
}

// wallClock returns the time without its monotonic reading, which may stand still while a machine is suspended.
func wallClock() time.Time { return time.Now().Round(0) }
