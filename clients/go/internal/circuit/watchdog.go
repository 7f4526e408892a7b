package circuit

import (
	"sync"
	"time"
)

// If a pause or a probe overruns by more than this, the process probably cannot run between its requests.
const maxOverrun = time.Second

// A watchdog detects that the probes have stalled. Each step, which is a pause or a probe, resets it with the time that
// the step should take. It expires if no further step has begun maxOverrun after that.
type watchdog struct {
	mu        sync.Mutex
	expiresAt time.Time
}

func (w *watchdog) start(now time.Time, step time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.resetLocked(now, step)
}

// reportProgress is for the steps of the background probes. After a freeze, their timer may fire just before the
// call that should replace them, and must not hide the stall from that call.
func (w *watchdog) reportProgress(now time.Time, step time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Before(w.expiresAt) {
		w.resetLocked(now, step)
	}
}

// claimIfExpired reports whether the watchdog has expired, and restarts it if so.
// Of several concurrent callers, only one gets true.
func (w *watchdog) claimIfExpired(now time.Time, step time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Before(w.expiresAt) {
		return false
	}
	w.resetLocked(now, step)
	return true
}

func (w *watchdog) resetLocked(now time.Time, step time.Duration) {
	w.expiresAt = now.Add(step + maxOverrun)
}
