package tidegate

import (
	"math"
	"time"

	"tidegate/internal/millis"
)

const (
	// The bounds of the longest pause between two calls of a job.
	basePauseMs = 10
	maxPauseMs  = 1_000
	// A list keeps its position at a key for this long after that key has denied it.
	keepPositionTime = 2 * time.Second
)

// A waiterHint is the "waiter" field of a job's call. With it, the service lets the jobs of all processes take turns
// by age: it keeps the position of a denied job at a key until the job is due to call again. "Waiting for a turn" in
// clients/README.md specifies it.
type waiterHint struct {
	ID       string    `json:"id"`                 // of the client
	WaitedMs float64   `json:"waitedMs"`           // since the job's arrival
	DeniedMs float64   `json:"deniedMs,omitempty"` // since its first denial
	WaitsFor string    `json:"waitsFor,omitempty"` // the limit of its last denial
	LeftMs   float64   `json:"leftMs"`             // the time until it gives up
	KeepMs   []float64 `json:"keepMs"`             // for each request: how long the service keeps its position

	// Only in the report of a job that has given up.
	DeniedBy *string `json:"deniedBy,omitempty"` // the limit that it was waiting for
	TurnMs   float64 `json:"turnMs,omitempty"`   // the time until its turn, which was too long
}

// waitHistory remembers the denials of one job, and builds its hints from them.
type waitHistory struct {
	clientID      string
	arrivedAt     time.Time
	firstDeniedAt time.Time   // zero before the first denial
	lastDeniedAt  []time.Time // by request
	waitsFor      string      // the limit of the last denial
	awaitsPermit  bool        // whether that denial ends with a settlement
}

func newWaitHistory(clientID string, w *waiter) *waitHistory {
	return &waitHistory{clientID: clientID, arrivedAt: w.arrivedAt, lastDeniedAt: make([]time.Time, len(w.requests))}
}

// forNextCall returns the hint of a call. If that call is denied, the job must call again within maxPause to keep its
// position.
func (h *waitHistory) forNextCall(timeLeft time.Duration) (hint *waiterHint, maxPause time.Duration) {
	hint = &waiterHint{
		ID:       h.clientID,
		WaitedMs: millis.Of(time.Since(h.arrivedAt)),
		WaitsFor: h.waitsFor,
		LeftMs:   millis.Of(timeLeft),
		KeepMs:   make([]float64, len(h.lastDeniedAt)),
	}
	if !h.firstDeniedAt.IsZero() {
		hint.DeniedMs = millis.Of(time.Since(h.firstDeniedAt))
	}

	// A list keeps its position only at keys that have denied it recently. Otherwise, one exhausted user would stop
	// everybody at a common key.
	isList := len(h.lastDeniedAt) > 1
	pauseMs := h.backoffMs(hint.WaitedMs)
	for i, deniedAt := range h.lastDeniedAt {
		if !isList || time.Since(deniedAt) < keepPositionTime {
			hint.KeepMs[i] = min(pauseMs, hint.LeftMs)
		}
	}
	return hint, millis.Duration(pauseMs)
}

// forReport returns the hint of a job that gives up with a denial that the service has not seen.
func (h *waitHistory) forReport(denial Decision) *waiterHint {
	return &waiterHint{
		ID:       h.clientID,
		KeepMs:   []float64{},
		DeniedBy: &denial.LimitName,
		TurnMs:   millis.Of(denial.RetryAfter),
	}
}

// recordDenial records a denial after which the job goes on waiting.
func (h *waitHistory) recordDenial(denial Decision) {
	h.waitsFor = denial.LimitName
	h.awaitsPermit = denial.OnlyHeld
	if h.firstDeniedAt.IsZero() {
		h.firstDeniedAt = time.Now()
	}

	for i, part := range denial.Parts {
		if part != nil && !part.Allowed {
			h.lastDeniedAt[i] = time.Now()
		}
	}
}

// backoffMs returns the longest pause between two calls. It grows with the time that the job has waited: after one
// second it is 260 ms, or 26 ms for a job that awaits a permit.
func (h *waitHistory) backoffMs(waitedMs float64) float64 {
	growthMs := waitedMs / 4
	if h.awaitsPermit {
		// A permit may be released at any moment, so the job backs off more slowly.
		growthMs = math.Sqrt(waitedMs) / 2
	}
	return min(basePauseMs+growthMs, maxPauseMs)
}
