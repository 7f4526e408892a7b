package tidegate

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"sync"
	"time"
)

// A FailureMode is the answer during an outage.
type FailureMode string

// The values of a policy's onStoreFailure.
const (
	Allow FailureMode = "allow"
	Deny  FailureMode = "deny"
	Local FailureMode = "local" // counts the whole limit in the memory of the process
	Share FailureMode = "share" // the same, with the limit divided by ExpectedClients
)

const problemTypes = "https://iana.org/assignments/http-problem-types#"

type catalog struct {
	Version, DefaultPolicy string
	Policies               map[string]policy
	Limits                 map[string]map[string][]limit // by policy and plan
}

type policy struct {
	OnStoreFailure FailureMode
	Shadow         bool
}

type limit struct {
	Name, Algorithm, Unit, Start string
	ID                           string
	Limit                        int64
	WindowMs                     float64
	Soft                         bool
	isAdHoc                      bool // from a request, not from the catalog
}

func (l limit) hasPermits() bool { return l.Algorithm == "concurrency" }

func (c *catalog) policyFor(request Request) string {
	if c.Limits[request.Policy] == nil {
		return c.DefaultPolicy
	}
	return request.Policy
}

// lacksPlan returns whether the catalog has the policy of a request, but not its plan.
func (c *catalog) lacksPlan(request Request) bool {
	if c == nil || request.Plan == "" {
		return false
	}
	plans := c.Limits[c.policyFor(request)]
	_, ok := plans[request.Plan]
	return plans != nil && !ok
}

// mayAwaitPermit is also true if the catalog lacks the limits of the request.
func (c *catalog) mayAwaitPermit(request Request) bool {
	if c == nil || request.Limits != nil {
		return true
	}
	limits, ok := c.Limits[c.policyFor(request)][request.Plan]
	return !ok || slices.ContainsFunc(limits, limit.hasPermits)
}

// find returns the name of the policy that decides, and its limits that are not soft.
func (c *catalog) find(request Request) (string, []limit, error) {
	name := c.policyFor(request)
	if c.Limits[name] == nil {
		return "", nil, mistake("policy must be a policy of the service, got %q", request.Policy)
	}
	limits, ok := c.Limits[name][request.Plan]
	if !ok {
		return "", nil, mistake("plan must be a plan of policy %s, got %q", name, request.Plan)
	}
	// A misspelt unit would count nothing. An unknown unit alone is no mistake: its limit may have been removed.
	amounts, _ := request.Cost.(ByUnit)
	all := slices.Concat(slices.Collect(maps.Values(c.Limits[name]))...)
	for unit := range amounts {
		isKnown := slices.ContainsFunc(all, func(l limit) bool { return l.Unit == unit })
		for _, l := range limits {
			if _, isGiven := amounts[l.Unit]; !isKnown && !isGiven && l.Unit != "" && request.Limits == nil {
				return "", nil, mistake("cost must be given in %s, got %q", l.Unit, unit)
			}
		}
	}
	return name, slices.DeleteFunc(slices.Clone(limits), func(l limit) bool { return l.Soft }), nil
}

// fallback decides without the service.
type fallback struct {
	Options
	mutex   sync.Mutex
	buckets buckets
}

func newFallback(options Options) *fallback {
	return &fallback{Options: options, buckets: newBuckets()}
}

// decide charges the requests one by one, and takes all charges back unless all are allowed.
func (f *fallback) decide(known *catalog, method string, requests []Request, isOverload bool) (*Reservation, error) {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	f.buckets.makeRoom()
	var parts []*Decision
	taken := &localHold{mutex: &f.mutex}
	for _, request := range requests {
		part, charges, err := f.decideOne(known, method, request, isOverload)
		if err != nil {
			taken.correct(Settlement{Used: Units(0)})
			return nil, err
		}
		parts, taken.charges = append(parts, &part), append(taken.charges, charges)
	}
	reservation := &Reservation{Decision: strictest(parts)}
	if len(parts) > 1 {
		reservation.Parts = parts
	}
	if method == "peek" || !reservation.Allowed {
		taken.correct(Settlement{Used: Units(0)})
	} else if len(slices.Concat(taken.charges...)) > 0 {
		reservation.holder = taken
	}
	return reservation, nil
}

func strictest(decisions []*Decision) Decision {
	return *slices.MinFunc(decisions, func(a, b *Decision) int {
		return cmp.Or(cmp.Compare(b.RetryAfter, a.RetryAfter), cmp.Compare(a.Remaining, b.Remaining))
	})
}

func (f *fallback) decideOne(
	known *catalog, method string, request Request, isOverload bool,
) (Decision, []charge, error) {
	var settings policy
	var limits []limit
	if known != nil {
		var err error
		if request.Policy, limits, err = known.find(request); err != nil {
			return Decision{}, nil, err
		}
		settings = known.Policies[request.Policy]
	}
	if request.Cost == nil {
		request.Cost = Units(1)
	}
	// Only the service can validate the limits of a request.
	readable := limits
	if request.Limits != nil {
		readable, limits = nil, ownLimits(request, limits)
	}
	open := Decision{Allowed: true, Policy: request.Policy, Key: request.Key, Source: "fail-open"}
	open.LimitName, open.Limit, open.Remaining = "unlimited", maxUnits, maxUnits
	isFree := len(readable) > 0 && !slices.ContainsFunc(readable, func(l limit) bool {
		amount, _ := request.Cost.amount(l.Unit)
		return amount > 0
	})
	if settings.Shadow || request.Cost == Units(0) || isFree {
		return open, nil, nil
	}
	mode := cmp.Or(f.OnServiceFailure, settings.OnStoreFailure, Allow)
	// The key may have an override or a grant that the catalog lacks.
	enforcesLimits := mode != Allow && !isOverload
	for _, l := range readable {
		if amount, _ := request.Cost.amount(l.Unit); enforcesLimits && amount > l.Limit {
			open.LimitName, open.Limit, open.Remaining = l.Name, l.Limit, l.Limit
			return open.denied(Never), nil, nil
		}
	}
	switch {
	case isOverload:
		open.Source = "overload"
	case mode == Deny:
		open.Source = "fail-closed"
	case (mode == Local || mode == Share) && known != nil && len(limits) > 0:
		decision, charges := f.count(method, mode, request, limits)
		return decision, charges, nil
	default:
		return open, nil, nil
	}
	open.Remaining = 0
	return open.denied(time.Second), nil, nil
}

type charge struct {
	limit
	*bucket
	amount, size int64
}

func (f *fallback) count(method string, mode FailureMode, request Request, limits []limit) (Decision, []charge) {
	var decisions []*Decision
	var charges []charge
	clients := int64(1)
	if mode == Share {
		clients = int64(f.ExpectedClients)
	}
	for _, l := range limits {
		amount, _ := request.Cost.amount(l.Unit)
		own := Decision{Allowed: true, Policy: request.Policy, Key: request.Key, Source: "fallback"}
		decisions = append(decisions, &own)
		if l.Limit == 0 {
			if own.LimitName = l.Name; amount > 0 && method != "refund" {
				own = own.denied(Never)
			} else {
				own.LimitName, own.Limit, own.Remaining = "unlimited", maxUnits, maxUnits
			}
			continue
		}
		size := max(1, l.Limit/clients)
		b, hasRoom := f.buckets.find(request, l)
		b.refill(l, float64(l.Limit)/float64(clients))
		if method == "refund" {
			if !b.isShared && !l.hasPermits() {
				b.used = max(0, b.used-float64(amount))
			}
			amount = 0
		}
		// A cost above the share passes when the share is full, and leaves a debt.
		needed := min(amount, size)
		own.LimitName, own.Limit, own.Remaining = l.Name, size, max(0, size-int64(math.Ceil(b.used)))
		switch {
		case amount > l.Limit:
			own = own.denied(Never)
		case needed > 0 && !hasRoom:
			own.Remaining = 0
			own = own.denied(time.Second)
		case needed > own.Remaining && l.hasPermits():
			own.OnlyHeld = true
			own = own.denied(time.Second)
		case needed > own.Remaining:
			own = own.denied(max(time.Until(b.returnedAt(b.used+float64(needed-size))), time.Millisecond))
		case method != "check" || !l.hasPermits():
			own.Remaining -= needed
			charges = append(charges, charge{l, b, amount, size})
		}
	}
	for _, c := range charges {
		c.used += float64(c.amount)
	}
	return strictest(decisions), charges
}

// change refunds or resets the client's own count. In place of the service, only Local can.
func (f *fallback) change(known *catalog, method string, request Request, isOutage bool) (Decision, bool) {
	if known == nil || validateRequests([]Request{request}) != nil {
		return Decision{}, false
	}
	name, limits, err := known.find(request)
	mode := cmp.Or(f.OnServiceFailure, known.Policies[name].OnStoreFailure)
	if limits = ownLimits(request, limits); err != nil || len(limits) == 0 || isOutage && mode != Local {
		return Decision{}, false
	}
	if request.Policy = name; request.Cost == nil {
		request.Cost = Units(1)
	}
	f.mutex.Lock()
	defer f.mutex.Unlock()
	if method == "refund" {
		decision, _ := f.count(method, mode, request, limits)
		return decision, true
	}
	for _, l := range slices.Concat(append(slices.Collect(maps.Values(known.Limits[name])), limits)...) {
		delete(f.buckets.own, f.buckets.nameOf(request, l))
	}
	return Decision{}, true
}

// localHold is a reservation that the fallback has granted.
type localHold struct {
	mutex   *sync.Mutex
	charges [][]charge // by request
}

func (h *localHold) extend() (bool, error) { return true, nil }

func (h *localHold) settle(settlement Settlement) (Receipt, error) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	h.correct(settlement)
	return Receipt{Settled: true}, nil
}

func (h *localHold) correct(settlement Settlement) {
	for at, charges := range h.charges {
		used := settlement.Used
		if at < len(settlement.UsedEach) {
			used = settlement.UsedEach[at]
		}
		for _, c := range charges {
			actual := c.amount
			if c.hasPermits() {
				actual = 0
			} else if used != nil {
				if amount, ok := used.amount(c.Unit); ok {
					actual = amount
				}
			}
			c.used = min(max(0, c.used+float64(actual-c.amount)), float64(c.size+c.Limit))
		}
	}
}

// denied returns a denial with the headers and the body that the service would write.
func (d Decision) denied(wait time.Duration) Decision {
	d.Allowed, d.RetryAfter, d.Delay = false, wait, 0
	d.Denial = &Problem{
		Type:             problemTypes + "quota-exceeded",
		Title:            "Request cannot be satisfied as assigned quota has been exceeded",
		Status:           http.StatusTooManyRequests,
		Detail:           "This request is larger than the rate limit allows. Retrying will not help.",
		ViolatedPolicies: []string{d.LimitName},
	}
	if wait == Never {
		d.Headers = map[string]string{"X-Should-Retry": "false"}
		return d
	}
	seconds := int64(math.Ceil(wait.Seconds()))
	d.Headers = map[string]string{"Retry-After": fmt.Sprint(seconds)}
	again := retryAdvice(wait)
	d.Denial.Detail = "Too many requests. " + again
	if d.Source == "fail-closed" || d.Source == "overload" {
		d.Denial = &Problem{
			Type:   problemTypes + "temporary-reduced-capacity",
			Title:  "Request cannot be satisfied due to temporary server capacity constraints",
			Status: http.StatusServiceUnavailable,
			Detail: "The rate limiter is temporarily unavailable. " + again,
		}
	}
	return d
}
