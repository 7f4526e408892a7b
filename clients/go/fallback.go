package tidegate

import (
	"cmp"
	"errors"
	"slices"
	"sync"

	"tidegate/internal/backlog"
	"tidegate/internal/bucket"
	"tidegate/internal/limit"
	"tidegate/internal/millis"
)

// A fallback decides without the service, by the FailureMode of each policy in the catalog, which is the client's copy
// of the policies. Its methods accept a nil catalog, which a client has until the service first replies.
type fallback struct {
	forcedMode      FailureMode // replaces that of all policies, unless it is empty
	expectedClients int64
	answers         *lastAnswers
	reporter        *reporter

	mu         sync.Mutex
	buckets    *bucket.Store
	ownAnswers ownAnswers
}

func newFallback(options Options, owed *reporter) *fallback {
	return &fallback{
		forcedMode:      options.OnServiceFailure,
		expectedClients: int64(options.ExpectedClients),
		answers:         newLastAnswers(),
		reporter:        owed,
		buckets:         bucket.NewStore(),
	}
}

// decide decides a call that has failed with cause.
func (f *fallback) decide(policies *catalog, call decisionCall, cause error) (*Reservation, error) {
	allRules := make([]rules, len(call.requests))
	for i, request := range call.requests {
		var err error
		if allRules[i], err = f.findRules(policies, request); err != nil {
			return nil, err
		}
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	own := f.ownAnswers.find(call)
	isRetry := own != nil
	if !isRetry {
		own = f.take(policies, call, allRules, cause)
		if call.method == methodPeek || !own.decision.Allowed {
			own.hold.rollBackLocked()
			return &Reservation{Decision: own.decision}, nil
		}
		if !slices.ContainsFunc(allRules, rules.isCounted) {
			return &Reservation{Decision: own.decision}, nil
		}
		if call.method != methodCheck {
			own.hold.openLocked()
		}
		f.ownAnswers.add(call, own, allRules)
	}

	// The service may have charged the same call, and no unit may count twice. But one with a newID is cancelled there.
	_, isLost := errors.AsType[lostAnswerError](cause)
	// That goes for an earlier attempt too, unless the service can recognise its ID.
	mayBeCharged := (isLost && call.newID == "") || (isRetry && !call.isSingleCheck())
	if !own.isOwed && !mayBeCharged {
		own.isOwed = true
		own.hold.owed = f.owe(call, allRules)
	}
	return own.reservation(), nil
}

// repeat returns the result of an earlier call with the same ID, if the service would count that call again. Otherwise
// it returns nil.
func (f *fallback) repeat(call decisionCall) *Reservation {
	if id, _ := call.idAndTTL(); id == "" {
		return nil
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if own := f.ownAnswers.find(call); own != nil && own.isOwed {
		return own.reservation()
	}
	return nil
}

// take charges the requests one by one. The result has their charges even after a denial.
func (f *fallback) take(policies *catalog, call decisionCall, allRules []rules, cause error) *ownAnswer {
	f.buckets.MakeRoom()

	var parts []*Decision
	hold := &localHold{mu: &f.mu}
	for i, request := range call.requests {
		var charges []charge
		decision, isDecided := f.decideWithoutCounting(policies, request, allRules[i], cause)
		if !isDecided {
			decision, charges = f.count(call, request, allRules[i])
		}
		parts = append(parts, &decision)
		hold.charges = append(hold.charges, charges)
	}

	own := &ownAnswer{decision: strictest(parts), hold: hold}
	if len(parts) > 1 {
		own.decision.Parts = parts
	}
	return own
}

// count decides by the counts in this process. Under blockFor, a key that exceeds a limit is blocked.
func (f *fallback) count(call decisionCall, request Request, r rules) (Decision, []charge) {
	local := f.localRequest(request, r)
	isExceeded := r.blockFor > 0 && call.method != methodPeek && local.isExceeded(f.buckets)
	decision, charges := local.take(f.buckets, call)
	if !isExceeded || decision.Allowed || decision.RetryAfter == Never {
		return decision, charges
	}

	f.answers.block(request, r.blockFor)
	return decision.deniedFor(max(decision.RetryAfter, r.blockFor)), charges
}

// owe adds the units of an allowed call to the backlog. Those of a reservation wait in the result for its settlement.
func (f *fallback) owe(call decisionCall, allRules []rules) *openReservation {
	id, ttl := call.idAndTTL()
	var idOfSum string
	if call.isSingleCheck() {
		idOfSum = id
	}

	served := make([]*backlog.Sum, len(call.requests))
	for i, request := range call.requests {
		if allRules[i].isCounted() {
			served[i] = new(newSum(keyBody(request), amountsOf(request.Cost), idOfSum))
		}
	}
	if call.method == methodReserve {
		return f.reporter.open.open(id, ttl, served)
	}
	for _, sum := range served {
		if sum != nil {
			f.reporter.owe(*sum)
		}
	}
	return nil
}

// isSingleCheck reports whether the service can recognise a call by the ID of its sum.
func (call decisionCall) isSingleCheck() bool {
	return call.method != methodReserve && len(call.requests) == 1
}

// correct counts the true cost of a reservation, whose estimate is in the last answer, until the service is back.
func (f *fallback) correct(policies *catalog, requests []Request, settlement Settlement) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, request := range requests {
		if rules, ok := f.rulesWithLimits(policies, request); ok {
			estimate := amountsOf(request.Cost)
			difference := settledAmounts(estimate, settlement.usedBy(i)).Plus(estimate.Negated())
			f.localRequest(request, rules).add(f.buckets, difference)
		}
	}
}

// findUsed returns the units that this client has seen a key use. It reports false if it has never seen the key, or
// the mode is not Local.
func (f *fallback) findUsed(policies *catalog, request Request) (backlog.Amounts, bool) {
	rules, isLocal := f.localRules(policies, request)
	if !isLocal {
		return backlog.Amounts{}, false
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	used := f.localRequest(request, rules).findUsed(f.buckets)
	_, isKnown := f.answers.find(request)
	return used, isKnown || !used.IsZero()
}

// decideWithoutCounting repeats a denial of the service, or else follows the rules. It reports false if the decision
// depends on the counts in this process.
func (f *fallback) decideWithoutCounting(policies *catalog, request Request, r rules, cause error) (Decision, bool) {
	last, _ := f.answers.find(request)
	if denial, holds := last.denial.repeat(policies, request, f.answers.hashChoice(request)); holds && !r.isShadow {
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
	f.answers.dropCounts(request)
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
		// The policy may guard money, and a mistyped URL must not switch all limits off.
		if f.forcedMode == Allow {
			return rules{policy: request.Policy, mode: Allow}, nil
		}
		return rules{policy: request.Policy, mode: Deny}, nil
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
	common.idTTL = millis.Duration(limit.ParseDurationMs(cmp.Or(settings.IDTTL, defaultIDTTL)))
	// A key over its share may be far below its limit.
	if mode == Local {
		common.blockFor = millis.Duration(limit.ParseDurationMs(settings.BlockFor))
	}
	return f.withOwnLimits(request, common), nil
}

// withOwnLimits returns the rules with the limits that the service has shown for the key, from an override or a grant.
func (f *fallback) withOwnLimits(request Request, r rules) rules {
	last, _ := f.answers.find(request)
	r.isUnlimited = last.isUnlimited && r.mode != Deny
	if len(last.override) == 0 || last.choice != f.answers.hashChoice(request) {
		return r
	}

	r.limits = nil
	for _, l := range last.override {
		if l.IsAdHoc = true; !l.Soft {
			r.limits = append(r.limits, l)
		}
	}
	return r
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
	last, _ := f.answers.find(request)
	local.counts = last.counts
	if rules.mode == Share {
		local.clients = f.expectedClients
	}
	return local
}
