package tidegate

import (
	"cmp"
	"sync"
	"time"

	"tidegate/internal/bucket"
	"tidegate/internal/limit"
)

// A fallback decides without the service, by the FailureMode of each policy in the catalog, which is the client's copy
// of the policies. Its methods accept a nil catalog, which a client has until the service first replies.
type fallback struct {
	forcedMode       FailureMode // replaces that of all policies, unless it is empty
	expectedClients  int64
	serviceRepliedAt func() time.Time
	known            *knownKeys

	mu      sync.Mutex
	buckets *bucket.Store
}

func newFallback(options Options, serviceRepliedAt func() time.Time) *fallback {
	return &fallback{
		forcedMode:       options.OnServiceFailure,
		expectedClients:  int64(options.ExpectedClients),
		serviceRepliedAt: serviceRepliedAt,
		known:            newKnownKeys(),
		buckets:          bucket.NewStore(),
	}
}

// decide decides a call that has failed with cause. It charges the requests one by one, and rolls all charges back
// unless all requests are allowed.
func (f *fallback) decide(policies *catalog, call decisionCall, cause error) (*Reservation, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.buckets.MakeRoom()

	var parts []*Decision
	hold := &localHold{mu: &f.mu}
	for _, request := range call.requests {
		rules, err := f.findRules(policies, request)
		if err != nil {
			hold.rollBackLocked()
			return nil, err
		}

		var charges []charge
		decision, isDecided := f.decideWithoutCounting(policies, request, rules, cause)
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
		hold.commitLocked()
		reservation.hold = hold
	}
	return reservation, nil
}

// decideWithoutCounting repeats a denial of the service, or else follows the rules. It reports false if the decision
// depends on the counts in this process.
func (f *fallback) decideWithoutCounting(policies *catalog, request Request, r rules, cause error) (Decision, bool) {
	if denial, holds := f.known.findDenial(policies, request); holds && !r.isShadow {
		return denial, true
	}
	return r.decideWithoutCounting(request, cause)
}

// localRules returns the rules of a request if it is counted in the mode Local. During an outage, a refund or a reset
// in this process is then enough.
func (f *fallback) localRules(policies *catalog, request Request) (_ rules, isLocal bool) {
	found, ok := f.rulesWithLimits(policies, request)
	return found, ok && found.mode == Local
}

// refund returns units in place of the service. It reports false unless the mode is Local.
func (f *fallback) refund(policies *catalog, request Request) (Decision, bool) {
	rules, isLocal := f.localRules(policies, request)
	if !isLocal {
		return Decision{}, false
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	return f.localRequest(request, rules).refund(f.buckets), true
}

// reset clears the counts of a key under all plans. Without a catalog there are no limits, and so nothing to clear.
func (f *fallback) reset(policies *catalog, request Request) {
	rules, ok := f.rulesWithLimits(policies, request)
	if !ok {
		return
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.buckets.Remove(rules.policy, request.Key, rules.limits)
	for _, limits := range policies.Limits[rules.policy] {
		f.buckets.Remove(rules.policy, request.Key, limits)
	}
}

// findRules returns an error if the catalog shows that the service would reject the request.
func (f *fallback) findRules(policies *catalog, request Request) (rules, error) {
	if policies == nil {
		return rules{policy: request.Policy, mode: cmp.Or(f.forcedMode, Allow)}, nil
	}

	limits, err := policies.validateAndGetLimits(request)
	if err != nil {
		return rules{}, err
	}
	if adHoc, ok := limit.ParseAdHoc(request.Limits); ok {
		limits = adHoc
	}

	name := policies.policyFor(request)
	settings := policies.Policies[name]
	mode := cmp.Or(f.forcedMode, settings.OnStoreFailure, Local)
	common := rules{policy: name, mode: mode, isShadow: settings.Shadow, limits: limits}
	return f.known.withRaisedLimits(request, common), nil
}

// rulesWithLimits is findRules for a refund or a reset. It reports false if the request cannot have any counts, because
// it is invalid or has no limits.
func (f *fallback) rulesWithLimits(policies *catalog, request Request) (rules, bool) {
	if request.validate() != nil {
		return rules{}, false
	}
	found, err := f.findRules(policies, request)
	return found, err == nil && len(found.limits) > 0
}

func (f *fallback) localRequest(request Request, rules rules) localRequest {
	local := localRequest{policy: rules.policy, key: request.Key, cost: request.Cost, limits: rules.limits, clients: 1}
	local.serviceRepliedAt = f.serviceRepliedAt()
	if rules.mode == Share {
		local.clients = f.expectedClients
	}
	return local
}
