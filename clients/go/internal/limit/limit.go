// Package limit describes a limit as far as the client needs it to count requests during an outage.
package limit

// A Spec is a limit in the form of the service's catalog: so many units in a window, whatever its algorithm.
type Spec struct {
	ID        string
	Name      string
	Algorithm string
	Unit      string // empty if the limit counts requests
	Limit     int64
	WindowMs  float64
	Start     string // only for a fixed window
	Soft      bool   // a soft limit denies nothing
	IsAdHoc   bool   `json:"-"` // it comes from a request or an override, and not from the catalog
}

// HasPermits reports whether the limit counts running requests. Each holds a permit until it is settled.
func (s Spec) HasPermits() bool { return s.Algorithm == "concurrency" }

// IsFixedWindow reports whether units return at the end of a window, instead of evenly.
func (s Spec) IsFixedWindow() bool { return s.Algorithm == "fixed-window" }

// IsLeakyBucket reports whether requests wait in a queue, and leave it at an even rate.
func (s Spec) IsLeakyBucket() bool { return s.Algorithm == "leaky-bucket" }

// IsSliding reports whether each unit returns one window after it was taken.
func (s Spec) IsSliding() bool {
	return s.Algorithm == "sliding-window" || s.Algorithm == "sliding-log"
}

// HasPeriods reports whether the service returns all units at the end of a period.
func (s Spec) HasPeriods() bool { return s.IsFixedWindow() || s.Algorithm == "calendar-window" }

// StartsAtFirstRequest reports whether a fixed window begins with its first request, instead of on the clock.
func (s Spec) StartsAtFirstRequest() bool { return s.Start == "first-request" }
