package tidegate

// This file remembers the service's last decisions, so that an outage continues from them. clients/README.md has the
// rules.

import (
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"tidegate/internal/limit"
	"tidegate/internal/recent"
)

const (
	maxDenials    = 40_000
	maxRaisedKeys = 200_000

	blockedName = "blocked" // the LimitName of a blocked key, whose Limit is 0
	// The service may take a longer block for a Unix time. A check then shows its true length.
	maxPlainBlock = 365 * 24 * time.Hour
)

// knownKeys stores keys as hashes, because they may be long. It is safe for concurrent use.
type knownKeys struct {
	seed maphash.Seed

	mu sync.Mutex
	// A denial holds until its time to retry, so that a blocked or exhausted key does not start with a whole limit.
	denials recent.Map[uint64, knownDenial]
	// These keys had a higher limit than the catalog's, from an override or a grant. Counting them by the catalog would
	// deny a customer within its own limit.
	raised recent.Map[uint64, raise]
}

// A raise has the numbers of a key's last decision.
type raise struct {
	limitName        string
	limit, remaining int64 // remaining is 0 if it shows nothing about the other limits
}

// sizeShown returns the least size that a limit has for the key. An allowed decision describes the limit with the
// fewest remaining units, so each other limit has at least as many.
func (r raise) sizeShown(l limit.Spec) int64 {
	if l.Name == r.limitName {
		return r.limit
	}
	return r.remaining
}

type knownDenial struct {
	limitName        string
	limit, remaining int64
	since            time.Time
	wait             time.Duration // Never if the key is blocked for good

	cost           Cost
	unit           string // of the limit that has denied, as far as the catalog shows it
	choice         uint64
	catalogVersion string
}

func (d knownDenial) isBlock() bool { return d.limit == 0 && d.limitName == blockedName }

// coversCost reports whether a cost is more than remains, or no less than the denied one.
func (d knownDenial) coversCost(cost Cost) bool {
	return amountOf(cost, d.unit) > d.remaining || isAtLeast(cost, d.cost)
}

func (d knownDenial) waitLeft() time.Duration {
	if d.wait == Never {
		return Never
	}
	return d.wait - time.Since(d.since)
}

func newKnownKeys() *knownKeys {
	known := &knownKeys{seed: maphash.MakeSeed()}
	known.denials.Size, known.raised.Size = maxDenials, maxRaisedKeys
	return known
}

// observe receives the service's decision of a request or a list.
func (k *knownKeys) observe(policies *catalog, requests []Request, whole *Decision) {
	parts := whole.Parts
	if len(parts) == 0 {
		parts = []*Decision{whole}
	}
	if policies == nil || len(parts) != len(requests) {
		return
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	for i, part := range parts {
		if part != nil && isCounted(part) {
			k.observeDenialLocked(policies, requests[i], part)
			k.observeLimitLocked(policies, requests[i], part)
		}
	}
}

func (k *knownKeys) observeDenialLocked(policies *catalog, request Request, decision *Decision) {
	if decision.Allowed {
		k.dropIfRefutedLocked(request, decision)
		return
	}

	denial := knownDenial{
		limitName:      decision.LimitName,
		limit:          decision.Limit,
		remaining:      decision.Remaining,
		since:          time.Now(),
		wait:           decision.RetryAfter,
		cost:           cloneCost(request.Cost),
		choice:         k.hashChoice(request),
		catalogVersion: policies.Version,
	}
	for _, l := range policies.Limits[decision.Policy][request.Plan] {
		if l.Name == decision.LimitName {
			denial.unit = l.Unit
		}
	}
	// Held units may come back at any time, and a cost above the limit shows nothing about the key's count.
	if denial.isBlock() || (!decision.OnlyHeld && denial.wait != Never) {
		k.denials.Set(k.hashKey(request), denial)
	}
}

// dropIfRefutedLocked receives an allowed decision. That ends a block, but another denial only if it shows room for the
// denied cost.
func (k *knownKeys) dropIfRefutedLocked(request Request, decision *Decision) {
	key := k.hashKey(request)
	known, ok := k.denials.Get(key)
	if !ok {
		return
	}

	room := max(amountOf(request.Cost, known.unit), decision.Remaining)
	if known.isBlock() || room >= amountOf(known.cost, known.unit) {
		k.denials.Delete(key)
		return
	}
	known.remaining = decision.Remaining
	k.denials.Set(key, known)
}

func (k *knownKeys) observeLimitLocked(policies *catalog, request Request, decision *Decision) {
	if request.Limits != nil {
		return
	}

	// The remaining amounts of different units cannot be compared.
	common := policies.Limits[decision.Policy][request.Plan]
	_, isByUnit := request.Cost.(ByUnit)
	hasUnits := isByUnit || slices.ContainsFunc(common, func(l limit.Spec) bool { return l.Unit != noUnit })

	shown := raise{limitName: decision.LimitName, limit: decision.Limit}
	if decision.Allowed && !hasUnits {
		shown.remaining = decision.Remaining
	}
	if slices.ContainsFunc(common, func(l limit.Spec) bool { return shown.sizeShown(l) > l.Limit }) {
		k.raised.Set(k.hashKey(request), shown)
	} else {
		k.raised.Delete(k.hashKey(request))
	}
}

// block remembers a block that this client has made, unless a longer one is known.
func (k *knownKeys) block(request Request, length time.Duration) {
	if length <= 0 || length > maxPlainBlock {
		return
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	key := k.hashKey(request)
	if known, ok := k.denials.Get(key); !ok || !known.isBlock() || known.waitLeft() < length {
		k.denials.Set(key, knownDenial{limitName: blockedName, since: time.Now(), wait: length})
	}
}

// dropDenial drops the denial of a key, even if it is a block.
func (k *knownKeys) dropDenial(request Request) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.denials.Delete(k.hashKey(request))
}

// dropUnlessBlocked is for a change that makes room under a limit, but ends no block, such as a refund.
func (k *knownKeys) dropUnlessBlocked(request Request) {
	k.mu.Lock()
	defer k.mu.Unlock()
	key := k.hashKey(request)
	if known, ok := k.denials.Get(key); ok && !known.isBlock() {
		k.denials.Delete(key)
	}
}

// findDenial returns the denial that still holds for a request. A block covers every request of its key. Another
// denial needs the same limits, and a cost that it covers.
func (k *knownKeys) findDenial(policies *catalog, request Request) (_ Decision, holds bool) {
	k.mu.Lock()
	known, ok := k.denials.Get(k.hashKey(request))
	k.mu.Unlock()

	wait := known.waitLeft()
	if !ok || policies == nil || wait <= 0 {
		return Decision{}, false
	}
	hasSameLimits := known.catalogVersion == policies.Version && known.choice == k.hashChoice(request)
	if !known.isBlock() && !(hasSameLimits && known.coversCost(request.Cost)) {
		return Decision{}, false
	}

	decision := unlimited(policies.policyFor(request), request.Key, "cache")
	decision = decision.underLimit(known.limitName, known.limit, known.remaining).deniedFor(wait)
	if wait == Never {
		decision.Denial.Detail = "Your requests are blocked. Retrying will not help."
	}
	return decision, true
}

// withRaisedLimits returns the rules with the limits of the request's key, if that is raised and the mode is Local.
func (k *knownKeys) withRaisedLimits(request Request, r rules) rules {
	k.mu.Lock()
	shown, ok := k.raised.Get(k.hashKey(request))
	k.mu.Unlock()
	if !ok || r.mode != Local || request.Limits != nil {
		return r
	}

	r.isUnlimited = shown.limit == maxUnits
	r.limits = slices.Clone(r.limits)
	for i, l := range r.limits {
		r.limits[i].Limit = max(l.Limit, shown.sizeShown(l))
	}
	return r
}

func (k *knownKeys) hashKey(request Request) uint64 {
	return maphash.Comparable(k.seed, [2]string{request.Policy, request.Key})
}

// hashChoice relies on fmt, which prints the keys of a map in order.
func (k *knownKeys) hashChoice(request Request) uint64 {
	return maphash.Comparable(k.seed, [2]string{request.Plan, fmt.Sprint(request.Limits)})
}

// isCounted reports whether the numbers of a decision come from a count or an override.
func isCounted(decision *Decision) bool {
	return !slices.Contains([]string{"fail-open", "fail-closed", "overload"}, decision.Source)
}

// isAtLeast reports whether a cost has the same form as another, and no smaller amount.
func isAtLeast(cost, other Cost) bool {
	_, isByUnit := cost.(ByUnit)
	otherByUnit, isOtherByUnit := other.(ByUnit)
	for unit, amount := range otherByUnit {
		if amountOf(cost, unit) < amount {
			return false
		}
	}
	return isByUnit == isOtherByUnit && amountOf(cost, noUnit) >= amountOf(other, noUnit)
}
