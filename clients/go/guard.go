package tidegate

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	"slices"
)

const (
	maxProxies        = 16
	minIPv6Prefix     = 32
	maxIPv6Prefix     = 128
	defaultIPv6Prefix = 64

	warnForwardedForIgnored = "A request has an X-Forwarded-For header, but did not come from a trusted proxy. " +
		"If this application is behind a proxy, all clients share one limit until you trust it, " +
		"with TrustProxy: 1 or with its IP range in TrustedProxies. Otherwise the header is forged and was ignored."
	warnProxyDenied = "A trusted proxy was denied as a caller, so its clients may share one limit. " +
		"Trust only proxies, and make each send X-Forwarded-For. " +
		"In nginx: proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;"
)

// A Guard has the options of a middleware whose requests have the type R. Only Policy is required. Its methods are for
// the authors of middleware.
type Guard[R any] struct {
	Policy string
	Key    func(R) string // the default, also for "", is the client's IP address; authenticate before it runs
	Cost   func(R) Cost
	Plan   func(R) string // if the policy lacks the plan, its own limits apply, with a warning
	Limits func(R) []Limit
	Skip   func(R) bool // a skipped request is not counted
	// TrustProxy is the number of proxies that append to X-Forwarded-For. Set it only if every request passes all
	// of them.
	TrustProxy int
	// TrustedProxies are the IP ranges of those proxies, in place of their number.
	TrustedProxies []netip.Prefix
	IPv6Prefix     int // the length of the prefix that counts as one client; default 64
	// Denied answers a denial of [Client.Middleware], in place of the default answer. The headers are set, and
	// [FromContext] has the decision.
	Denied http.HandlerFunc
}

// MustBeValid panics if an option is wrong.
func (g Guard[R]) MustBeValid() {
	switch {
	case g.Policy == "":
		panic(mistakef(`Policy must be the name of a policy, got ""`))
	case g.TrustProxy < 0 || g.TrustProxy > maxProxies:
		panic(mistakef("TrustProxy must be from 0 to %d, got %d", maxProxies, g.TrustProxy))
	case g.TrustProxy > 0 && len(g.TrustedProxies) > 0:
		panic(mistakef("TrustProxy must be 0 if TrustedProxies is set, got %d", g.TrustProxy))
	case slices.Contains(g.TrustedProxies, netip.Prefix{}):
		panic(mistakef("TrustedProxies must be IP ranges such as 10.0.0.0/8, got %v", g.TrustedProxies))
	case g.IPv6Prefix != 0 && (g.IPv6Prefix < minIPv6Prefix || g.IPv6Prefix > maxIPv6Prefix):
		panic(mistakef("IPv6Prefix must be from %d to %d, got %d", minIPv6Prefix, maxIPv6Prefix, g.IPv6Prefix))
	}
}

// Serve decides a request, and waits for its turn in a leaky bucket. Then it calls respond, also for a denial, and
// extends the permits meanwhile. It settles afterwards, also after a panic. After an error it does not call
// respond. It logs a mistake.
func (g Guard[R]) Serve(
	ctx context.Context, client *Client, r R, peer Peer, respond func(context.Context, Decision),
) error {
	if g.Skip != nil && g.Skip(r) {
		respond(ctx, Decision{Allowed: true})
		return nil
	}

	request := Request{
		Policy: g.Policy,
		Key:    callIfSet(g.Key, r),
		Cost:   callIfSet(g.Cost, r),
		Plan:   callIfSet(g.Plan, r),
		Limits: callIfSet(g.Limits, r),
	}
	reservation, err := g.decide(ctx, client, request, peer)
	if err != nil {
		if ctx.Err() == nil {
			client.log.ErrorContext(ctx, "The rate limiter failed.", "policy", g.Policy, "error", err)
		}
		return err
	}
	if request.Cost != Units(0) {
		ctx = markCounted(ctx, client, g.Policy, reservation.Key)
	}

	if err := reservation.awaitStart(ctx); err != nil {
		return err
	}
	defer func() {
		if _, err := reservation.Settle(Settlement{}); err != nil {
			client.log.ErrorContext(ctx, "A permit was not released.", "policy", g.Policy, "error", err)
		}
	}()
	stopExtending := reservation.keepExtending()
	defer stopExtending()

	respond(context.WithValue(ctx, decisionKey{}, reservation.Decision), reservation.Decision)
	return nil
}

// decide uses the client's IP address if the request has no key, and then warns about wrong set-ups of proxies.
func (g Guard[R]) decide(ctx context.Context, client *Client, request Request, peer Peer) (*Reservation, error) {
	if request.Key != "" {
		return client.guard(ctx, request)
	}

	address, isProxy := peer.clientAddress(g.TrustProxy, g.TrustedProxies)
	if address == peer.Address && !isProxy && peer.forwardsForOthers() {
		client.log.warnOnce(warnForwardedForIgnored)
	}
	key, err := addressKey(address, cmp.Or(g.IPv6Prefix, defaultIPv6Prefix))
	if err != nil {
		return nil, err
	}

	request.Key = key
	reservation, err := client.guard(ctx, request)
	if err == nil && isProxy && !reservation.Allowed {
		client.log.warnThrottled(warnProxyDenied)
	}
	return reservation, err
}

// guard makes the call of a middleware. A caller whose plan does not exist is neither locked out nor unlimited.
func (c *Client) guard(ctx context.Context, request Request) (*Reservation, error) {
	if !c.remote.catalog.Load().lacksPlan(request) {
		reservation, err := c.decide(ctx, methodGuard, nil, request)
		// The reply may have brought the first catalog, so look again.
		if err == nil || !c.remote.catalog.Load().lacksPlan(request) {
			return reservation, err
		}
	}

	c.log.warnThrottled("Using the default limits of policy " + request.Policy + " for an unknown plan.")
	request.Plan = ""
	return c.decide(ctx, methodGuard, nil, request)
}

// callIfSet returns the zero value if option is nil.
func callIfSet[R, T any](option func(R) T, r R) (value T) {
	if option != nil {
		value = option(r)
	}
	return value
}

// A countKey marks the context of a request that a middleware has counted. Clients with the same URLs share counts.
type countKey struct{ urls, policy, key string }

// markCounted returns a context with a countKey. It warns if an outer middleware has left the same one.
func markCounted(ctx context.Context, client *Client, policy, key string) context.Context {
	mark := countKey{urls: client.urls, policy: policy, key: key}
	if ctx.Value(mark) != nil {
		client.log.warnOnce(`The policy "` + policy + `" counted one request twice under the same key, ` +
			"so callers get half of its limit. The middleware is mounted twice on the path of that request, " +
			"for instance on the application and on a route: remove one of them, or give each its own policy.")
	}
	return context.WithValue(ctx, mark, true)
}

type decisionKey struct{}

// FromContext returns the decision of the innermost middleware or interceptor that has counted the request.
func FromContext(ctx context.Context) (Decision, bool) {
	decision, ok := ctx.Value(decisionKey{}).(Decision)
	return decision, ok
}
