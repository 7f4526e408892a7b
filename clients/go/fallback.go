package tidegate

import (
	"cmp"
	"sync"

	"tidegate/internal/bucket"
	"tidegate/internal/limit"
)

// A fallback decides without the service, by the FailureMode of each policy in the catalog, which is the client's copy
// of the policies. Its methods accept a nil catalog, which a client has until the service first replies.
type fallback struct {
	forcedMode      FailureMode // replaces that of all policies, unless it is empty
	expectedClients int64

	mu      sync.Mutex
	buckets *bucket.Store
}

func newFallback(options Options) *fallback {
	return &fallback{
		forcedMode:      options.OnServiceFailure,
		expectedClients: int64(options.ExpectedClients),
		buckets:         bucket.NewStore(),
	}
}

// decide decides a call that has failed with cause. It charges the requests one by one, and rolls all charges back
// unless all requests are allowed.
func (f *fallback) decide(known *catalog, call decisionCall, cause error) (*Reservation, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.buckets.MakeRoom()

	var parts []*Decision
	hold := &localHold{mu: &f.mu}
	for _, request := range call.requests {
		rules, err := f.findRules(known, request)
		if err != nil {
			hold.rollBackLocked()
			return nil, err
		}

		var charges []charge
		decision, isDecided := rules.decideWithoutCounting(request, cause)
		if !isDecided {
			decision, charges = f.localRequest(request, rules).take(f.buckets, call.method)
		}
		parts = append(parts, &decision)
		hold.charges = append(hold.charges, charges)
	}

	reservation := &Reservation{Decision: strictest(parts)}
	if len(parts) > 1 {
		reservation.Parts = parts
	}
	if call.method == methodPeek || !reservation.Allowed {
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
	f.buckets.Remove(rules.policy, request.Key, rules.limits)
	for _, limits := range known.Limits[rules.policy] {
		f.buckets.Remove(rules.policy, request.Key, limits)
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
	if adHoc, ok := limit.ParseAdHoc(request.Limits); ok {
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
