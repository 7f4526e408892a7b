package tidegate

import (
	"errors"
	"slices"
	"time"

	"tidegate/internal/limit"
)

// rules are the settings by which the fallback decides one request.
type rules struct {
	policy   string
	mode     FailureMode
	isShadow bool
	limits   []limit.Spec // without the soft ones, which deny nothing

	isUnlimited bool          // an override exempts the key
	blockFor    time.Duration // for how long a key is blocked once it exceeds a limit
	idTTL       time.Duration // for how long a call with an ID can be repeated
}

// isCounted reports whether the service is owed the units that the fallback serves. That includes those of soft limits.
func (r rules) isCounted() bool {
	return (r.mode == Local || r.mode == Share) && !r.isShadow && !r.isUnlimited
}

// decideWithoutCounting decides a request whose call has failed with cause. It reports false if the decision depends on
// the counts in this process.
func (r rules) decideWithoutCounting(request Request, cause error) (Decision, bool) {
	// Denials are derived from this decision, which has the policy and the key.
	allowed := unlimited(r.policy, request.Key, "fail-open")

	// Only the service can validate the limits that a request brings, so no conclusion is drawn from them here.
	trusted := r.limits
	if request.Limits != nil {
		trusted = nil
	}
	exceeded, isTooLarge := findExceededLimit(request.Cost, trusted)

	// The first case that applies decides.
	switch {
	case r.isShadow || isFree(request.Cost, trusted):
		return allowed, true
	case errors.Is(cause, errOverload):
		return allowed.deniedAsUnavailable("overload"), true
	case r.mode == Allow || r.isUnlimited:
		// Any cost passes, since the key may have an override or a grant that the catalog lacks.
		return allowed, true
	case isTooLarge:
		remaining := exceeded.Limit // nothing has been counted
		return allowed.underLimit(exceeded.Name, exceeded.Limit, remaining).deniedFor(Never), true
	case r.mode == Deny:
		return allowed.deniedAsUnavailable("fail-closed"), true
	case (r.mode == Local || r.mode == Share) && len(r.limits) > 0:
		return Decision{}, false
	default:
		return allowed, true
	}
}

// findExceededLimit returns the first limit that is smaller than the cost, so that no wait would help.
func findExceededLimit(cost Cost, limits []limit.Spec) (limit.Spec, bool) {
	for _, l := range limits {
		if amountOf(cost, l.Unit) > l.Limit {
			return l, true
		}
	}
	return limit.Spec{}, false
}

// isFree reports whether a cost is known to take nothing from any limit.
func isFree(cost Cost, limits []limit.Spec) bool {
	isCharged := func(l limit.Spec) bool { return amountOf(cost, l.Unit) > 0 }
	return cost == Units(0) || (len(limits) > 0 && !slices.ContainsFunc(limits, isCharged))
}
