// Package lag measures how long goroutines wait for a processor. That tells a busy process from a slow service.
// Otherwise a flood of requests would cause timeouts, open the circuit, and so switch the rate limit off.
package lag

import (
	"runtime"
	"sync"
	"time"
)

const (
	heartbeatInterval = 10 * time.Millisecond
	// Timers are this late even in an idle process.
	timerSlack = 3 * time.Millisecond
	// A process that lags for more than one third of the time is busy.
	busyDivisor = 3
)

// A Meter adds up the lateness of a heartbeat, which runs only during measurements. The zero value is ready to use.
type Meter struct {
	mu       sync.Mutex
	total    time.Duration // the lateness of all past beats
	nextBeat time.Time     // when the next beat is due; zero while the heartbeat is stopped
	runUntil time.Time     // the first beat after this time is the last
}

// A Measurement observes the lag from its start onwards.
type Measurement struct {
	meter      *Meter
	startedAt  time.Time
	lagAtStart time.Duration
}

// Start begins a measurement, and keeps the heartbeat running for at least the given length of time.
func (m *Meter) Start(length time.Duration) Measurement {
	m.mu.Lock()
	defer m.mu.Unlock()

	now := time.Now()
	if end := now.Add(length); end.After(m.runUntil) {
		m.runUntil = end
	}
	if m.nextBeat.IsZero() {
		m.scheduleBeatLocked()
	}
	return Measurement{meter: m, startedAt: now, lagAtStart: m.lagLocked()}
}

// WasBusy reports whether the process has lagged enough since the start to explain a timeout.
func (s Measurement) WasBusy() bool {
	s.meter.mu.Lock()
	defer s.meter.mu.Unlock()
	return s.meter.lagLocked()-s.lagAtStart > time.Since(s.startedAt)/busyDivisor
}

func (m *Meter) beat() {
	// A timer's goroutine runs ahead of the others. Go to the end of the run queue, where they wait.
	runtime.Gosched()

	m.mu.Lock()
	defer m.mu.Unlock()
	m.total = m.lagLocked()
	if time.Now().Before(m.runUntil) {
		m.scheduleBeatLocked()
	} else {
		m.nextBeat = time.Time{}
	}
}

func (m *Meter) scheduleBeatLocked() {
	m.nextBeat = time.Now().Add(heartbeatInterval)
	time.AfterFunc(heartbeatInterval, m.beat)
}

// lagLocked returns the total lateness, including that of a beat that is overdue now.
func (m *Meter) lagLocked() time.Duration {
	if m.nextBeat.IsZero() {
		return m.total
	}
	return m.total + max(0, time.Since(m.nextBeat)-timerSlack)
}
