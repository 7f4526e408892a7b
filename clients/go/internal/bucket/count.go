package bucket

import (
	"time"

	"tidegate/internal/limit"
	"tidegate/internal/millis"
)

// A Count is one limit of a key, as the service has last answered.
type Count struct {
	Name                 string
	WindowMs             float64
	Limit, Used          int64
	AnsweredAt, ResetsAt time.Time
	IsBehind             bool // it may lack units of the backlog, and so must not lower the count of a bucket

	isApplied bool // guarded like the buckets
}

// BelongsTo reports whether it is the count of a limit.
func (c *Count) BelongsTo(l limit.Spec) bool { return c.Name == l.Name && c.WindowMs == l.WindowMs }

// IsCurrent reports whether any of its units are still in use.
func (c *Count) IsCurrent() bool { return time.Now().Before(c.ResetsAt) }

// ContinueFrom adopts a count, unless a bucket has done so before. Of its units, used are the part of this process.
// Call Refill first.
func (b *Bucket) ContinueFrom(c *Count, used float64, l limit.Spec) {
	if c.isApplied {
		return
	}
	c.isApplied = true

	if l.IsSliding() {
		// The answer shows only when the last of its units return.
		var answered spans
		answered.spread(used, c.AnsweredAt, c.ResetsAt)
		answered.dropReturned(b.refilledUntil)
		if !c.IsBehind || answered.total > b.Used {
			b.spans, b.Used = &answered, answered.total
		}
		return
	}

	switch {
	case !l.HasPeriods():
		used -= millis.Of(time.Since(c.AnsweredAt)) / b.windowMs * b.unitsPerWindow
	case c.IsCurrent():
		b.periodEndsAt = c.ResetsAt
	default:
		used = 0
	}

	if !c.IsBehind {
		b.Used = 0
	}
	b.Used = max(b.Used, used)
}
