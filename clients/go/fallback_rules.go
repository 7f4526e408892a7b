package tidegate

import (
	"errors"
	"slices"

	"tidegate/internal/limit"
)

// rules are the settings by which the fallback decides one request.
type rules struct {
	policy   string
	mode     FailureMode
	isShadow bool
	limits   []limit.Spec // without the soft ones, which deny nothing
}

// decideWithoutCounting decides a request whose call has failed with cause. It reports false if the decision depends on
// the counts in this process.
func (r rules) decideWithoutCounting(request Request, cause error) (Decision, bool) {
	failOpen := unlimited(r.policy, request.Key, "fail-open")

	// Only the service can validate the limits that a request brings, so they serve for nothing but counting.
	validated := r.limits
	if request.Limits != nil {
		validated = nil
	}
	exceeded, isTooLarge := findExceededLimit(request.Cost, validated)

	switch {
	case r.isShadow || isFree(request.Cost, validated):
		return failOpen, true
	case errors.Is(cause, errOverload):
		return failOpen.deniedAsUnavailable("overload"), true
	case r.mode == Allow:
		// Any cost passes, since the key may have an override or a grant that the catalog lacks.
		return failOpen, true
	case isTooLarge:
		return failOpen.underLimit(exceeded.Name, exceeded.Limit, exceeded.Limit).deniedFor(Never), true
	case r.mode == Deny:
		return failOpen.deniedAsUnavailable("fail-closed"), true
	case (r.mode == Local || r.mode == Share) && len(r.limits) > 0:
		return Decision{}, false
	default:
		return failOpen, true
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
