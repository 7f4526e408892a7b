package tidegate

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	"slices"
	"strings"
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
		panic(mistake(`Policy must be the name of a policy, got ""`))
	case g.TrustProxy < 0 || g.TrustProxy > 16:
		panic(mistake("TrustProxy must be from 0 to 16, got %d", g.TrustProxy))
	case g.TrustProxy > 0 && len(g.TrustedProxies) > 0:
		panic(mistake("TrustProxy must be 0 if TrustedProxies is set, got %d", g.TrustProxy))
	case slices.Contains(g.TrustedProxies, netip.Prefix{}):
		panic(mistake("TrustedProxies must be IP ranges such as 10.0.0.0/8, got %v", g.TrustedProxies))
	case g.IPv6Prefix != 0 && (g.IPv6Prefix < 32 || g.IPv6Prefix > 128):
		panic(mistake("IPv6Prefix must be from 32 to 128, got %d", g.IPv6Prefix))
	}
}

// A Peer is the origin of a request.
type Peer struct {
	Address      string   // of the connection's other end
	ForwardedFor []string // the values of X-Forwarded-For
}

// forwardsForOthers reports whether the peer has sent X-Forwarded-For, and is not in it. A middleware such as chi's
// RealIP replaces the peer by an entry of the header, and leaves the header in place.
func (p Peer) forwardsForOthers() bool {
	forwarded := strings.Join(p.ForwardedFor, ",")
	isPeer := func(hop string) bool { return parseAddress(hop) == parseAddress(p.Address) }
	return forwarded != "" && !slices.ContainsFunc(strings.Split(forwarded, ","), isPeer)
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
	request := Request{Policy: g.Policy, Key: optional(g.Key, r), Cost: optional(g.Cost, r), Plan: optional(g.Plan, r)}
	request.Limits = optional(g.Limits, r)
	reservation, err := g.decide(ctx, client, request, peer)
	if err != nil {
		if ctx.Err() == nil {
			client.remote.Logger.ErrorContext(ctx, "The rate limiter failed.", "policy", g.Policy, "error", err)
		}
		return err
	}
	if request.Cost != Units(0) {
		ctx = recordCount(ctx, client, g.Policy, reservation.Key)
	}
	if err := reservation.awaitStart(ctx); err != nil {
		return err
	}
	defer func() {
		if _, err := reservation.Settle(Settlement{}); err != nil {
			client.remote.Logger.ErrorContext(ctx, "A permit was not released.", "policy", g.Policy, "error", err)
		}
	}()
	defer reservation.keep()()
	respond(context.WithValue(ctx, decisionKey{}, reservation.Decision), reservation.Decision)
	return nil
}

func (g Guard[R]) decide(ctx context.Context, client *Client, request Request, peer Peer) (*Reservation, error) {
	if request.Key == "" {
		return g.decideByAddress(ctx, client, request, peer)
	}
	return g.ask(ctx, client, request)
}

func (g Guard[R]) decideByAddress(ctx context.Context, c *Client, request Request, peer Peer) (*Reservation, error) {
	address, isProxy := g.clientAddress(peer)
	if address == peer.Address && !isProxy && peer.forwardsForOthers() {
		c.remote.warnOnce("A request has an X-Forwarded-For header, but did not come from a trusted proxy. " +
			"If this application is behind a proxy, all clients share one limit until you trust it, " +
			"with TrustProxy: 1 or with its IP range in TrustedProxies. Otherwise the header is forged and was ignored.")
	}

	var err error
	if request.Key, err = addressKey(address, cmp.Or(g.IPv6Prefix, 64)); err != nil {
		return nil, err
	}
	reservation, err := g.ask(ctx, c, request)
	if isProxy && err == nil && !reservation.Allowed {
		c.remote.warn("A trusted proxy was denied as a caller, so its clients may share one limit. " +
			"Trust only proxies, and make each send X-Forwarded-For. " +
			"In nginx: proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;")
	}
	return reservation, err
}

func (g Guard[R]) ask(ctx context.Context, client *Client, request Request) (*Reservation, error) {
	if !client.remote.catalog.Load().lacksPlan(request) {
		// The answer may bring the catalog.
		reservation, err := client.decide(ctx, "guard", nil, request)
		if err == nil || !client.remote.catalog.Load().lacksPlan(request) {
			return reservation, err
		}
	}
	client.remote.warn("Using the default limits of policy " + g.Policy + " for an unknown plan.")
	request.Plan = ""
	return client.decide(ctx, "guard", nil, request)
}

// clientAddress skips the trusted proxies. Each appends its peer; the client may have written the entries before these.
func (g Guard[R]) clientAddress(peer Peer) (client string, isProxy bool) {
	hops := []string{peer.Address}
	if forwarded := strings.Join(peer.ForwardedFor, ","); forwarded != "" {
		hops = append(strings.Split(forwarded, ","), peer.Address)
	}
	for at := len(hops) - 1 - g.TrustProxy; at >= 0; at-- {
		// Not ipv4Inside: the user of a tunnel may choose that address.
		address := parseAddress(hops[at]).Unmap()
		if !slices.ContainsFunc(g.TrustedProxies, func(p netip.Prefix) bool { return p.Contains(address) }) {
			return hops[at], false
		}
	}
	return hops[0], true
}

func optional[R, T any](option func(R) T, r R) (value T) {
	if option != nil {
		value = option(r)
	}
	return value
}

// A countKey marks the context of a request that a middleware has counted. Clients with the same URLs share counts.
type countKey struct{ urls, policy, key string }

// recordCount returns a context with the mark of this count. It warns if an outer middleware has left the same mark.
func recordCount(ctx context.Context, client *Client, policy, key string) context.Context {
	count := countKey{strings.Join(client.remote.URLs, " "), policy, key}
	if ctx.Value(count) != nil {
		client.remote.warnOnce(`The policy "` + policy + `" counted one request twice under the same key, ` +
			"so callers get half of its limit. The middleware is mounted twice on the path of that request, " +
			"for instance on the application and on a route: remove one of them, or give each its own policy.")
	}
	return context.WithValue(ctx, count, true)
}

type decisionKey struct{}

// FromContext returns the decision of the innermost middleware or interceptor that has counted the request.
func FromContext(ctx context.Context) (Decision, bool) {
	decision, ok := ctx.Value(decisionKey{}).(Decision)
	return decision, ok
}
