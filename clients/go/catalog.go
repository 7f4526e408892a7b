package tidegate

import (
	"slices"

	"tidegate/internal/limit"
)

// A catalog is the client's copy of the service's policies, without their overrides and grants. It arrives with a reply
// whenever it has changed, and is never modified.
//
// Until the first reply, the catalog is nil. Only lacksPlan and hasPermits may be called then.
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
	OnStoreFailure  FailureMode
	Shadow          bool
	BlockFor, IDTTL string // durations as the service's file writes them; empty if they are not set
}

// policyFor returns the name of the policy that decides a request.
func (c *catalog) policyFor(request Request) string {
	if c.Limits[request.Policy] == nil {
		return c.DefaultPolicy
	}
	return request.Policy
}

// lacksPlan reports whether the catalog has the policy of a request, but not its plan.
func (c *catalog) lacksPlan(request Request) bool {
	if c == nil || request.Plan == "" {
		return false
	}
	plans := c.Limits[c.policyFor(request)]
	_, hasPlan := plans[request.Plan]
	return plans != nil && !hasPlan
}

// hasPermits reports whether a request has a concurrency limit, if the catalog has its limits.
func (c *catalog) hasPermits(request Request) (hasPermits, isKnown bool) {
	if c == nil || request.Limits != nil {
		return false, false
	}
	limits, isKnown := c.Limits[c.policyFor(request)][request.Plan]
	return slices.ContainsFunc(limits, limit.Spec.HasPermits), isKnown
}

// validateAndGetLimits returns the error with which the service would reject the policy, plan or units of a request.
// Otherwise it returns the limits that can deny it, which are those that are not soft.
func (c *catalog) validateAndGetLimits(request Request) ([]limit.Spec, error) {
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

// validateUnits rejects a misspelt unit, such as "token" for "tokens", which would count nothing. An unknown unit is
// harmless if the cost also names the units of all limits, because its limit may just have been removed.
func validateUnits(cost ByUnit, limits []limit.Spec, plans limitsByPlan) error {
	missing := slices.IndexFunc(limits, func(l limit.Spec) bool {
		_, isGiven := cost[l.Unit]
		return l.Unit != noUnit && !isGiven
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
