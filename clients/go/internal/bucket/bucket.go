// Package bucket counts units in bounded memory, while the service cannot be reached.
package bucket

import (
	"math"
	"time"

	"tidegate/internal/limit"
	"tidegate/internal/millis"
)

// A Bucket counts the units that a key has used of one limit. The Limiter of x/time/rate does not fit, because it
// cannot take back a part of a reservation.
type Bucket struct {
	Kind Kind
	Used float64 // up to date after Refill
	Held int64   // the units of open reservations, which may come back

	refilledUntil  time.Time // Used reflects all refills up to this time
	unitsPerWindow float64
	windowMs       float64
	isFixedWindow  bool
	periodEndsAt   time.Time // if the service has shown it. All units return then, and none before
	spans          *spans    // only for a sliding limit. They lack the changes of Used since the last refill
}

// A Kind says how the Store keeps a bucket. That depends on how full it was when the key arrived.
type Kind uint8

const (
	Private  Kind = iota // belongs to one key
	Shared               // belongs to several keys
	Unstored             // there was no room for it, so it cannot count
)

// Refill adopts the current settings of the limit, and subtracts the units that have returned since the last refill.
// unitsPerWindow is the share of the limit that this process may use.
func (b *Bucket) Refill(l limit.Spec, unitsPerWindow float64) {
	// A reservation may never be settled, but its units return all the same.
	b.Held = min(b.Held, int64(math.Ceil(b.Used)))
	b.unitsPerWindow = unitsPerWindow
	b.windowMs = l.WindowMs
	b.isFixedWindow = l.IsFixedWindow()

	now := time.Now()
	if l.IsSliding() {
		b.slide(now)
		return
	}
	b.spans = nil

	if now.Before(b.periodEndsAt) {
		return
	}
	if !b.periodEndsAt.IsZero() {
		b.Used, b.periodEndsAt = 0, time.Time{}
	}

	windows := millis.Of(now.Sub(b.refilledUntil)) / b.windowMs
	if b.isFixedWindow {
		windows = math.Floor(windows)
	}
	b.Used = max(0, b.Used-windows*unitsPerWindow)

	if b.isFixedWindow {
		b.refilledUntil = b.currentWindowStart(l, now, windows)
	} else {
		b.refilledUntil = now
	}
}

// slide dates the units that were taken since the last refill, and drops those that are a window old.
func (b *Bucket) slide(now time.Time) {
	if b.spans == nil {
		b.spans = &spans{}
	}
	window := millis.Duration(b.windowMs)
	b.spans.setTotal(b.Used, b.refilledUntil.Add(window), window)
	b.spans.dropReturned(now)
	b.Used, b.refilledUntil, b.periodEndsAt = b.spans.total, now, time.Time{}
}

// currentWindowStart returns the start of the fixed window that contains now. Its units have returned all at once then.
func (b *Bucket) currentWindowStart(l limit.Spec, now time.Time, windowsPassed float64) time.Time {
	switch {
	case b.Used > 0:
		// A window that is in use keeps its alignment.
		return b.refilledUntil.Add(millis.Duration(windowsPassed * b.windowMs))
	case l.StartsAtFirstRequest():
		return now
	default:
		sinceBoundary := millis.Duration(math.Mod(float64(now.UnixMilli()), b.windowMs))
		return now.Add(-sinceBoundary)
	}
}

// RefilledAt returns the time by which the given number of units will have returned.
func (b *Bucket) RefilledAt(units float64) time.Time {
	if !b.periodEndsAt.IsZero() {
		return b.periodEndsAt
	}

	if b.spans != nil && units > 0 {
		if at, isDated := b.spans.returnedAt(units); isDated {
			return at
		}
		return b.refilledUntil.Add(millis.Duration(b.windowMs))
	}

	windows := units / b.unitsPerWindow
	if b.isFixedWindow {
		windows = math.Ceil(windows)
	}
	return b.refilledUntil.Add(millis.Duration(windows * b.windowMs))
}
