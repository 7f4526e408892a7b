package tidegate

import (
	"runtime"
	"sync"
	"time"
)

const (
	beatInterval = 10 * time.Millisecond
	timerSlack   = 3 * time.Millisecond
)

// lagMeter adds up the time that a goroutine waits for a processor. It tells a busy process from a slow service:
// otherwise a flood of requests would cause timeouts, open the circuit, and so switch the limit off.
type lagMeter struct {
	mutex      sync.Mutex
	total      time.Duration
	due, until time.Time // due is zero while the meter rests
}

// read returns the total so far, and keeps the meter running for the given time.
func (m *lagMeter) read(keep time.Duration) time.Duration {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.until = time.Now().Add(keep)
	if m.due.IsZero() {
		m.schedule()
	}
	return m.total + m.lateness()
}

// wasTooBusy returns whether this much lag explains a timeout after the given wait.
func wasTooBusy(lag, wait time.Duration) bool { return lag > wait/3 }

func (m *lagMeter) lateness() time.Duration { return max(0, time.Since(m.due)-timerSlack) }

func (m *lagMeter) schedule() {
	m.due = time.Now().Add(beatInterval)
	time.AfterFunc(beatInterval, func() {
		// A timer's goroutine runs ahead of the queue.
		runtime.Gosched()
		m.mutex.Lock()
		defer m.mutex.Unlock()
		m.total, m.due = m.total+m.lateness(), time.Time{}
		if time.Now().Before(m.until) {
			m.schedule()
		}
	})
}
