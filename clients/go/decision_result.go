package tidegate

// This file converts a decision from the JSON of the service into the types of this package.

import (
	"cmp"
	"time"

	"tidegate/internal/millis"
)

// A reservation is extended this often within its ttl, so that one lost extension does no harm.
const extensionsPerTTL = 3

// A decisionResult is a decision or a reservation in JSON. Fields that need no conversion go straight into Decision.
// Parts and Limits hide its fields of the same names.
type decisionResult struct {
	Decision
	RetryAfterMs    *float64 // nil if no wait helps
	ResetAfterMs    float64
	NextUnitAfterMs float64
	DelayMs         float64
	Parts           []*decisionResult
	Limits          []limitStatusResult

	// Only for a reservation.
	holdRef
	PermitTTLMs float64 // 0 if it has no permits
	Provisional bool    // a denial for lack of permits, after which the client calls again

	// Only for a job of Schedule.
	RestMs    float64 // how long the job must pause, so that an older job of another process gets its turn
	StepUnits float64 // the denying limit frees this many units in each step
	StepUs    float64 // the length of that step
	Room      []room  // if it is allowed: the capacity that is left for each request
}

type limitStatusResult struct {
	LimitStatus
	ResetAfterMs float64
}

func (r decisionResult) decision() Decision {
	d := r.Decision
	d.Delay = millis.Duration(r.DelayMs)
	d.ResetAfter = millis.Duration(r.ResetAfterMs)
	d.NextUnitAfter = millis.Duration(r.NextUnitAfterMs)
	d.RetryAfter = Never
	if r.RetryAfterMs != nil {
		d.RetryAfter = millis.Duration(*r.RetryAfterMs)
	}

	for _, status := range r.Limits {
		status.ResetAfter = millis.Duration(status.ResetAfterMs)
		d.Limits = append(d.Limits, status.LimitStatus)
	}
	for _, part := range r.Parts {
		if part == nil {
			d.Parts = append(d.Parts, nil)
		} else {
			d.Parts = append(d.Parts, new(part.decision()))
		}
	}
	return d
}

// holdsAnything reports whether the service holds units or permits that must be settled.
func (r decisionResult) holdsAnything() bool { return r.TTLMs > 0 }

// extendInterval follows the ttl of the permits if that is shorter than the ttl of the reservation.
func (r decisionResult) extendInterval() time.Duration {
	shortestTTLMs := min(r.TTLMs, cmp.Or(r.PermitTTLMs, r.TTLMs))
	return millis.Duration(shortestTTLMs / extensionsPerTTL)
}

func (r decisionResult) advice() advice {
	return advice{
		minPause: millis.Duration(r.RestMs),
		pace:     pace{unitsPerStep: r.StepUnits, stepMs: r.StepUs / 1000},
		room:     r.Room,
	}
}
