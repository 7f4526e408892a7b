package tidegate

import (
	"math"
	"sync/atomic"
	"time"
)

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

// duration converts milliseconds, and rounds them up. The result is Never if they exceed its 292 years.
func duration(ms float64) time.Duration {
	if ms >= float64(Never.Milliseconds()) {
		return Never
	}
	return time.Duration(math.Ceil(ms)) * time.Millisecond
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
