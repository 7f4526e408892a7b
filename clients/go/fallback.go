package tidegate

import (
	"cmp"
	"errors"
	"slices"
	"sync"
)

// A fallback decides without the service, by the FailureMode of each policy in the catalog. Its methods accept a nil
// catalog, which a client has until the service first answers.
type fallback struct {
	forcedMode      FailureMode // replaces that of all policies, unless it is empty
	expectedClients int64

	mu      sync.Mutex
	buckets *buckets
}

// rules are the settings that apply to one request.
type rules struct {
	policy   string
	mode     FailureMode
	isShadow bool
	limits   []limit // without the soft ones, which deny nothing
}

func newFallback(options Options) *fallback {
	return &fallback{
		forcedMode:      options.OnServiceFailure,
		expectedClients: int64(options.ExpectedClients),
		buckets:         newBuckets(),
	}
}

// decide decides a call that has failed with cause. It charges the requests one by one, and rolls all charges back
// unless all requests are allowed.
func (f *fallback) decide(known *catalog, m method, requests []Request, cause error) (*Reservation, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.buckets.makeRoom()

	var parts []*Decision
	hold := &localHold{mu: &f.mu}
	for _, request := range requests {
		rules, err := f.findRules(known, request)
		if err != nil {
			hold.rollBackLocked()
			return nil, err
		}

		var charges []charge
		decision, isDecided := decideUncounted(request, rules, cause)
		if !isDecided {
			decision, charges = f.localRequest(request, rules).take(f.buckets, m)
		}
		parts = append(parts, &decision)
		hold.charges = append(hold.charges, charges)
	}

	reservation := &Reservation{Decision: strictest(parts)}
	if len(parts) > 1 {
		reservation.Parts = parts
	}
	if m == methodPeek || !reservation.Allowed {
		hold.rollBackLocked()
	} else if !hold.isEmpty() {
		reservation.hold = hold
	}
	return reservation, nil
}

// replacesService reports whether, during an outage, a refund or a reset in this process is enough.
func (f *fallback) replacesService(known *catalog, request Request) bool {
	rules, ok := f.findCountedRules(known, request)
	return ok && rules.mode == Local
}

// refund returns units in place of the service. It reports false unless the mode is Local.
func (f *fallback) refund(known *catalog, request Request) (Decision, bool) {
	rules, ok := f.findCountedRules(known, request)
	if !ok || rules.mode != Local {
		return Decision{}, false
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	return f.localRequest(request, rules).refund(f.buckets), true
}

// reset clears the counts of a key under all plans.
func (f *fallback) reset(known *catalog, request Request) {
	rules, ok := f.findCountedRules(known, request)
	if !ok {
		return
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.buckets.remove(rules.policy, request.Key, rules.limits)
	for _, limits := range known.Limits[rules.policy] {
		f.buckets.remove(rules.policy, request.Key, limits)
	}
}

// findRules returns an error if the catalog shows that the service would reject the request.
func (f *fallback) findRules(known *catalog, request Request) (rules, error) {
	if known == nil {
		return rules{policy: request.Policy, mode: cmp.Or(f.forcedMode, Allow)}, nil
	}

	limits, err := known.hardLimits(request)
	if err != nil {
		return rules{}, err
	}
	if adHoc, ok := parseAdHocLimits(request.Limits); ok {
		limits = adHoc
	}

	name := known.policyFor(request)
	settings := known.Policies[name]
	mode := cmp.Or(f.forcedMode, settings.OnStoreFailure, Allow)
	return rules{policy: name, mode: mode, isShadow: settings.Shadow, limits: limits}, nil
}

// findCountedRules reports false unless the request is valid, and has limits to count.
func (f *fallback) findCountedRules(known *catalog, request Request) (rules, bool) {
	if request.validate() != nil {
		return rules{}, false
	}
	found, err := f.findRules(known, request)
	return found, err == nil && len(found.limits) > 0
}

func (f *fallback) localRequest(request Request, rules rules) localRequest {
	local := localRequest{policy: rules.policy, key: request.Key, cost: request.Cost, limits: rules.limits, clients: 1}
	if rules.mode == Share {
		local.clients = f.expectedClients
	}
	return local
}

// decideUncounted reports false if the decision needs a count.
func decideUncounted(request Request, rules rules, cause error) (Decision, bool) {
	failOpen := unlimited(rules.policy, request.Key, "fail-open")

	// Only the service can validate the limits that a request brings, so they serve for nothing but counting.
	trusted := rules.limits
	if request.Limits != nil {
		trusted = nil
	}

	switch {
	case rules.isShadow || isFree(request.Cost, trusted):
		return failOpen, true
	case errors.Is(cause, errOverload):
		return failOpen.deniedAsUnavailable("overload"), true
	case rules.mode == Allow:
		// Any cost passes, since the key may have an override or a grant that the catalog lacks.
		return failOpen, true
	}

	for _, l := range trusted {
		if amountOf(request.Cost, l.Unit) > l.Limit {
			return failOpen.underLimit(l.Name, l.Limit, l.Limit).deniedFor(Never), true
		}
	}

	switch {
	case rules.mode == Deny:
		return failOpen.deniedAsUnavailable("fail-closed"), true
	case (rules.mode == Local || rules.mode == Share) && len(rules.limits) > 0:
		return Decision{}, false
	default:
		return failOpen, true
	}
}

// isFree reports whether a cost is known to take nothing from any limit.
func isFree(cost Cost, limits []limit) bool {
	isCharged := func(l limit) bool { return amountOf(cost, l.Unit) > 0 }
	return cost == Units(0) || (len(limits) > 0 && !slices.ContainsFunc(limits, isCharged))
}
