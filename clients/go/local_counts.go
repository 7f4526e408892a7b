package tidegate

// This file counts requests in the memory of the process, for the failure modes Local and Share.

import (
	"math"
	"slices"
	"sync"
	"time"
)

// A localRequest is a request with the limits that apply to it. Its methods need the mutex that guards the buckets.
type localRequest struct {
	policy  string
	key     string
	cost    Cost
	limits  []limit
	clients int64 // each limit is divided by this number
}

// take charges the request to each limit that allows it. After a denial, the caller must roll the charges back.
func (r localRequest) take(all *buckets, m method) (Decision, []charge) {
	var decisions []*Decision
	var charges []charge
	for _, l := range r.limits {
		amount := amountOf(r.cost, l.Unit)
		if l.Limit == 0 {
			decisions = append(decisions, new(r.decideZeroLimit(l, amount)))
			continue
		}

		b := r.refilledBucket(all, l)
		decision := r.decide(l, b, amount)
		// A check needs a free permit, but does not take it, because it is never settled.
		if decision.Allowed && !(m == methodCheck && l.hasPermits()) {
			decision.Remaining -= min(amount, r.share(l))
			charges = append(charges, charge{limit: l, bucket: b, amount: amount, share: r.share(l)})
		}
		decisions = append(decisions, &decision)
	}

	for _, c := range charges {
		c.bucket.used += float64(c.amount)
	}
	return strictest(decisions), charges
}

// refund returns the cost of the request. Permits stay taken, and so do the units of a bucket that keys share.
func (r localRequest) refund(all *buckets) Decision {
	var decisions []*Decision
	for _, l := range r.limits {
		if l.Limit == 0 {
			decisions = append(decisions, new(r.decideZeroLimit(l, 0)))
			continue
		}

		b := r.refilledBucket(all, l)
		if b.kind == privateBucket && !l.hasPermits() {
			b.used = max(0, b.used-float64(amountOf(r.cost, l.Unit)))
		}
		decisions = append(decisions, new(r.decide(l, b, 0)))
	}
	return strictest(decisions)
}

// decide decides under one limit, without taking anything.
func (r localRequest) decide(l limit, b *bucket, amount int64) Decision {
	share := r.share(l)
	remaining := max(0, share-int64(math.Ceil(b.used)))
	decision := r.allowed().underLimit(l.Name, share, remaining)
	// A cost above the share passes when the share is unused, and leaves a debt.
	needed := min(amount, share)

	switch {
	case amount > l.Limit:
		return decision.deniedFor(Never)
	case needed > 0 && b.kind == unstoredBucket:
		decision.Remaining = 0
		return decision.deniedFor(defaultRetryAfter)
	case needed <= remaining:
		return decision
	case l.hasPermits():
		decision.OnlyHeld = true
		return decision.deniedFor(defaultRetryAfter)
	default:
		wait := time.Until(b.refilledAt(b.used + float64(needed-share)))
		return decision.deniedFor(max(wait, time.Millisecond))
	}
}

func (r localRequest) decideZeroLimit(l limit, amount int64) Decision {
	if amount == 0 {
		return r.allowed()
	}
	return r.allowed().underLimit(l.Name, 0, 0).deniedFor(Never)
}

func (r localRequest) allowed() Decision { return unlimited(r.policy, r.key, "fallback") }

// share returns the units of a limit that this process may use: at least one.
func (r localRequest) share(l limit) int64 { return max(1, l.Limit/r.clients) }

func (r localRequest) refilledBucket(all *buckets, l limit) *bucket {
	b := all.getOrCreate(r.policy, r.key, l)
	b.refill(l, float64(l.Limit)/float64(r.clients))
	return b
}

// A charge is the units that a request has taken from one bucket.
type charge struct {
	limit  limit
	bucket *bucket
	amount int64
	share  int64
}

// settle replaces the amount by the actual cost. A key can go into debt by one full limit at most.
func (c charge) settle(used Cost) {
	corrected := c.bucket.used + float64(c.actualAmount(used)-c.amount)
	c.bucket.used = min(max(0, corrected), float64(c.share+c.limit.Limit))
}

func (c charge) actualAmount(used Cost) int64 {
	if c.limit.hasPermits() {
		return 0
	}
	if used != nil {
		if amount, isSpecified := used.amount(c.limit.Unit); isSpecified {
			return amount
		}
	}
	return c.amount
}

// A localHold is the charges of a reservation that the fallback has granted. It never expires.
type localHold struct {
	mu      *sync.Mutex // guards the buckets
	charges [][]charge  // by request
}

func (h *localHold) extend() (isHeld bool, err error) { return true, nil }

func (h *localHold) settle(settlement Settlement) (Receipt, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.settleLocked(settlement)
	return Receipt{Settled: true}, nil
}

func (h *localHold) rollBackLocked() { h.settleLocked(Settlement{Used: Units(0)}) }

func (h *localHold) settleLocked(settlement Settlement) {
	for i, charges := range h.charges {
		used := settlement.Used
		if i < len(settlement.UsedEach) {
			used = settlement.UsedEach[i]
		}
		for _, c := range charges {
			c.settle(used)
		}
	}
}

func (h *localHold) isEmpty() bool {
	return !slices.ContainsFunc(h.charges, func(charges []charge) bool { return len(charges) > 0 })
}
