package tidegate

import (
	"slices"

	"tidegate/internal/limit"
)

// A catalog is the client's copy of the service's policies, without their overrides and grants. It arrives with a reply
// whenever it has changed, and is never modified.
type catalog struct {
	Version       string
	DefaultPolicy string // decides the requests that name an unknown policy
	Policies      map[string]policy
	Limits        map[string]limitsByPlan // by policy
}

// limitsByPlan has the limits for requests without a plan under "".
type limitsByPlan = map[string][]limit.Spec

// A policy has the settings that matter during an outage.
type policy struct {
	OnStoreFailure FailureMode
	Shadow         bool
}

// policyFor returns the name of the policy that decides a request.
func (c *catalog) policyFor(request Request) string {
	if c.Limits[request.Policy] == nil {
		return c.DefaultPolicy
	}
	return request.Policy
}

// lacksPlan reports whether the catalog has the policy of a request, but not its plan. c may be nil.
func (c *catalog) lacksPlan(request Request) bool {
	if c == nil || request.Plan == "" {
		return false
	}
	plans := c.Limits[c.policyFor(request)]
	_, hasPlan := plans[request.Plan]
	return plans != nil && !hasPlan
}

// mayAwaitPermit reports whether the service may delay its answer until a permit is free. It assumes so if the
// limits are unknown. c may be nil.
func (c *catalog) mayAwaitPermit(request Request) bool {
	if c == nil || request.Limits != nil {
		return true
	}
	limits, isKnown := c.Limits[c.policyFor(request)][request.Plan]
	return !isKnown || slices.ContainsFunc(limits, limit.Spec.HasPermits)
}

// hardLimits returns the limits of a request's plan that are not soft, or the error with which the service would reject
// the request.
func (c *catalog) hardLimits(request Request) ([]limit.Spec, error) {
	name := c.policyFor(request)
	plans := c.Limits[name]
	if plans == nil {
		return nil, invalidf("policy must be a policy of the service, got %q", request.Policy)
	}
	limits, ok := plans[request.Plan]
	if !ok {
		return nil, invalidf("plan must be a plan of policy %s, got %q", name, request.Plan)
	}

	if cost, ok := request.Cost.(ByUnit); ok && request.Limits == nil {
		if err := validateUnits(cost, limits, plans); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(slices.Clone(limits), func(l limit.Spec) bool { return l.Soft }), nil
}

// validateUnits rejects a misspelt unit, which would count nothing. A unit is misspelt if the policy does not have it,
// and the cost also lacks the unit of a limit. The first alone is valid, because a limit may have been removed.
func validateUnits(cost ByUnit, limits []limit.Spec, plans limitsByPlan) error {
	missing := slices.IndexFunc(limits, func(l limit.Spec) bool {
		_, isGiven := cost[l.Unit]
		return l.Unit != "" && !isGiven
	})
	if missing < 0 {
		return nil
	}

	for unit := range cost {
		if !hasUnit(plans, unit) {
			return invalidf("cost must be given in %s, got %q", limits[missing].Unit, unit)
		}
	}
	return nil
}

func hasUnit(plans limitsByPlan, unit string) bool {
	for _, limits := range plans {
		if slices.ContainsFunc(limits, func(l limit.Spec) bool { return l.Unit == unit }) {
			return true
		}
	}
	return false
}
