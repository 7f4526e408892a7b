package tidegate

// This file counts requests in the memory of the process, for the failure modes Local and Share.

import (
	"iter"
	"math"
	"time"

	"tidegate/internal/backlog"
	"tidegate/internal/bucket"
	"tidegate/internal/limit"
)

// A localRequest is a request with the limits that apply to it. Its methods need the mutex that guards the buckets.
type localRequest struct {
	policy  string
	key     string
	cost    Cost
	limits  []limit.Spec
	clients int64           // each limit is divided by this number
	counts  []*bucket.Count // from the service's last answer for the key
}

// take charges the request to each limit that allows it, and returns those charges even after a denial. The caller
// keeps or rolls back the charges of a whole list together.
//
// A leaky bucket allows a request with a delay. A waiting job holds nothing, so it is denied until its turn.
func (r localRequest) take(store *bucket.Store, call decisionCall) (Decision, []charge) {
	var decisions []*Decision
	var charges []charge
	for _, l := range r.limits {
		amount := amountOf(r.cost, l.Unit)
		if l.Limit == 0 {
			decisions = append(decisions, new(r.decideZeroLimit(l, amount)))
			continue
		}

		b := r.refilledBucket(store, l)
		decision := r.decide(l, b, amount)
		if decision.Allowed && l.IsLeakyBucket() && amount > 0 {
			if delay := max(time.Until(b.RefilledAt(b.Used)), 0); delay > 0 && call.hint != nil {
				decision = decision.deniedFor(delay)
			} else {
				decision.Delay = delay
			}
		}
		// A check needs a free permit, but does not take it, because it is never settled.
		leavesPermit := call.method == methodCheck && l.HasPermits()
		if decision.Allowed && !leavesPermit {
			decision.Remaining -= min(amount, r.share(l))
			charges = append(charges, charge{limit: l, bucket: b, amount: amount, share: r.share(l)})
		}
		decisions = append(decisions, &decision)
	}

	// Limits with the same id share a bucket, so none is charged until all have decided.
	for _, c := range charges {
		c.bucket.Used += float64(c.amount)
	}
	return strictest(decisions), charges
}

// isExceeded reports whether a limit would deny the request even if all open reservations were settled at no cost.
func (r localRequest) isExceeded(store *bucket.Store) bool {
	for l, b := range r.ownBuckets(store) {
		if amount := amountOf(r.cost, l.Unit); amount > 0 && b.Used > float64(l.Limit+b.Held-amount) {
			return true
		}
	}
	return false
}

// refund returns the cost of the request. Permits stay taken, and so do the units of a bucket that keys share.
func (r localRequest) refund(store *bucket.Store) Decision {
	var decisions []*Decision
	for _, l := range r.limits {
		if l.Limit == 0 {
			decisions = append(decisions, new(r.decideZeroLimit(l, 0)))
			continue
		}

		b := r.refilledBucket(store, l)
		if b.Kind == bucket.Private && !l.HasPermits() {
			b.Used = max(0, b.Used-float64(amountOf(r.cost, l.Unit)))
		}
		decisions = append(decisions, new(r.decide(l, b, 0)))
	}
	return strictest(decisions)
}

// add changes the counts of the key, even beyond its limits.
func (r localRequest) add(store *bucket.Store, amounts backlog.Amounts) {
	for l, b := range r.ownBuckets(store) {
		b.Used = max(0, b.Used+float64(amounts.In(l.Unit)))
	}
}

// findUsed returns the units that a refund must return to empty all limits of the key.
func (r localRequest) findUsed(store *bucket.Store) backlog.Amounts {
	byUnit := map[string]int64{}
	for l, b := range r.ownBuckets(store) {
		byUnit[l.Unit] = max(byUnit[l.Unit], int64(math.Ceil(b.Used)))
	}
	return backlog.Amounts{CostByUnit: byUnit}
}

// ownBuckets yields the buckets that count units of this key alone.
func (r localRequest) ownBuckets(store *bucket.Store) iter.Seq2[limit.Spec, *bucket.Bucket] {
	return func(yield func(limit.Spec, *bucket.Bucket) bool) {
		for _, l := range r.limits {
			if l.Limit == 0 || l.HasPermits() {
				continue
			}
			if b := r.refilledBucket(store, l); b.Kind == bucket.Private && !yield(l, b) {
				return
			}
		}
	}
}

// decide decides under one limit, without taking anything.
func (r localRequest) decide(l limit.Spec, b *bucket.Bucket, amount int64) Decision {
	share := r.share(l)
	remaining := max(0, share-int64(math.Ceil(b.Used)))
	decision := r.allowed().underLimit(l.Name, share, remaining)

	// With a limit of 100 and 10 clients, a cost of 30 would never fit the share. So it passes when the share is
	// unused, and leaves a debt.
	mustBeFree := min(amount, share)

	switch {
	case amount > l.Limit:
		return decision.deniedFor(Never)
	case mustBeFree > 0 && b.Kind == bucket.Unstored:
		decision.Remaining = 0
		return decision.deniedFor(defaultRetryAfter)
	case mustBeFree <= remaining:
		return decision
	case l.HasPermits():
		decision.OnlyHeld = true
		return decision.deniedFor(defaultRetryAfter)
	default:
		shortfall := b.Used + float64(mustBeFree-share)
		wait := time.Until(b.RefilledAt(shortfall))
		return decision.deniedFor(max(wait, time.Millisecond))
	}
}

// decideZeroLimit needs no bucket, because a limit of 0 allows only a cost of 0.
func (r localRequest) decideZeroLimit(l limit.Spec, amount int64) Decision {
	if amount == 0 {
		return r.allowed()
	}
	return r.allowed().underLimit(l.Name, 0, 0).deniedFor(Never)
}

func (r localRequest) allowed() Decision { return unlimited(r.policy, r.key, "fallback") }

// share returns the units of a limit that this process may use: at least one.
func (r localRequest) share(l limit.Spec) int64 { return max(1, l.Limit/r.clients) }

func (r localRequest) refilledBucket(store *bucket.Store, l limit.Spec) *bucket.Bucket {
	b := store.GetOrCreate(r.policy, r.key, l)
	// Unlike the share, the rate is not rounded. So all clients together get exactly the rate of the limit.
	b.Refill(l, float64(l.Limit)/float64(r.clients))

	for _, c := range r.counts {
		if c.BelongsTo(l) && b.Kind == bucket.Private && !l.HasPermits() {
			b.ContinueFrom(c, r.usedOfShare(l, c.Used), l)
		}
	}
	return b
}

// usedOfShare scales the key's whole count down to the share. Like the share, its rest is rounded down, but not to 0.
func (r localRequest) usedOfShare(l limit.Spec, used int64) float64 {
	share, left := float64(r.share(l)), float64(l.Limit-used)
	if left <= 0 {
		return share
	}
	return share - max(1, math.Floor(left*share/float64(l.Limit)))
}
