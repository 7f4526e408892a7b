// Package millis converts between durations and the milliseconds in which the service counts.
package millis

import (
	"math"
	"time"
)

const maxDuration = time.Duration(math.MaxInt64)

// Of returns a duration in milliseconds, with their fraction.
func Of(d time.Duration) float64 { return d.Seconds() * 1000 }

// Duration converts milliseconds, and rounds them up. It saturates at the longest duration, about 292 years.
func Duration(ms float64) time.Duration {
	if ms >= float64(maxDuration.Milliseconds()) {
		return maxDuration
	}
	return time.Duration(math.Ceil(ms)) * time.Millisecond
}
