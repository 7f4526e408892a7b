package tidegate

import (
	"runtime"
	"sync"
	"time"
)

const (
	heartbeatInterval = 10 * time.Millisecond
	// Timers are this late even in an idle process.
	timerSlack = 3 * time.Millisecond
)

// A lagMeter adds up the time that a heartbeat goroutine waits for a processor. It tells a busy process from a slow
// service: otherwise a flood of requests would cause timeouts, open the circuit, and so switch the limit off.
//
// The heartbeat runs only while calls are in flight. The zero value is ready to use.
type lagMeter struct {
	mu       sync.Mutex
	total    time.Duration
	isActive bool
	nextBeat time.Time
	runUntil time.Time
}

// A lagSample is the total lag up to an instant.
type lagSample struct {
	total time.Duration
	at    time.Time
}

// wasTooBusySince reports whether the process has lagged for over a third of the time, which explains a timeout.
func (s lagSample) wasTooBusySince(earlier lagSample) bool {
	return s.total-earlier.total > s.at.Sub(earlier.at)/3
}

// sample reads the meter, and keeps it running for the given time.
func (m *lagMeter) sample(keepRunning time.Duration) lagSample {
	m.mu.Lock()
	defer m.mu.Unlock()

	now := time.Now()
	m.runUntil = now.Add(keepRunning)
	if !m.isActive {
		m.isActive = true
		m.scheduleBeatLocked()
	}
	return lagSample{total: m.total + m.latenessLocked(), at: now}
}

func (m *lagMeter) beat() {
	// A timer's goroutine runs ahead of the others. Go to the end of the run queue, where they wait.
	runtime.Gosched()

	m.mu.Lock()
	defer m.mu.Unlock()
	m.total += m.latenessLocked()
	m.isActive = time.Now().Before(m.runUntil)
	if m.isActive {
		m.scheduleBeatLocked()
	}
}

func (m *lagMeter) scheduleBeatLocked() {
	m.nextBeat = time.Now().Add(heartbeatInterval)
	time.AfterFunc(heartbeatInterval, m.beat)
}

func (m *lagMeter) latenessLocked() time.Duration { return max(0, time.Since(m.nextBeat)-timerSlack) }
