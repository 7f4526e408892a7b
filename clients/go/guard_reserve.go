package tidegate

// This file makes the call of a middleware. It supplies a key if the request has none, and copes with unknown plans.

import (
	"cmp"
	"context"

	"tidegate/internal/clientip"
)

const (
	warnForwardedForIgnored = "A request has an X-Forwarded-For header, but did not come from a trusted proxy. " +
		"If this application is behind a proxy, all clients share one limit until you trust it, " +
		"with TrustProxy: 1 or with its IP range in TrustedProxies. Otherwise the header is forged and was ignored."
	warnProxyDenied = "A trusted proxy was denied as a caller, so its clients may share one limit. " +
		"Trust only proxies, and make each send X-Forwarded-For. " + inNginx
	warnSilentProxy = "A proxy does not name its visitors, so they share one limit. " +
		"Make it send X-Forwarded-For on every route, and then restart this process. " + inNginx
	warnUnknownProxy = "A denied caller has forwarded the request for another address. If it is your CDN or " +
		"load balancer, its visitors share one limit until you name your proxies, with TrustProxy or TrustedProxies. " +
		"Otherwise the other address is forged and was ignored."
	warnPrivatePeer = "A private address was denied as a caller, and has named no visitor. If it is a proxy, all its " +
		"visitors share one limit until it sends X-Forwarded-For. " + inNginx + " " + ownRequests
	warnPrivateVisitor = "A private address was denied as a caller. If your proxy sees that address in place of its " +
		"visitors, they share one limit. Make each proxy send X-Forwarded-For. " + inNginx + " In Kubernetes, give the " +
		"ingress's Service externalTrafficPolicy: Local; behind a TCP balancer, use the PROXY protocol. " + ownRequests
	ownRequests = "If it is your own server, as when a page fetches its own API, pass the visitor's X-Forwarded-For on."
	inNginx     = "In nginx: proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;"
)

// warnIfProxy is called for a denied caller. A proxy also sends requests of its own, so others cause no warning.
func warnIfProxy(client *Client, doubt clientip.Doubt) {
	switch doubt {
	case clientip.Named:
		client.log.WarnThrottled(warnProxyDenied)
	case clientip.Silent:
		client.log.WarnOnce(warnSilentProxy)
	case clientip.Unknown:
		client.log.WarnOnce(warnUnknownProxy)
	case clientip.Direct:
		client.log.WarnOnce(warnPrivatePeer)
	case clientip.Relayed:
		client.log.WarnOnce(warnPrivateVisitor)
	}
}

// addressKey derives a key from the caller's IP address. It warns of a proxy that is not trusted.
func (g Guard[R]) addressKey(client *Client, peer Peer) (key string, caller clientip.Client, err error) {
	origin := clientip.Peer(peer)
	proxies := clientip.Proxies{Count: g.TrustProxy, Ranges: g.TrustedProxies}
	caller = origin.Client(proxies)
	if !origin.IsTrusted(proxies) && origin.ForwardsForOthers() {
		client.log.WarnOnce(warnForwardedForIgnored)
	}

	key, ok := clientip.Key(caller.Address, cmp.Or(g.IPv6Prefix, defaultIPv6Prefix))
	if !ok {
		return "", caller, invalidf("key must come from an IPv4 or IPv6 address, got %.60q; "+
			"behind a proxy, set TrustProxy; without an IP address, set Key", caller.Address)
	}
	return key, caller, nil
}

// reserveUnderKnownPlan replaces a plan that does not exist by the policy's default limits, so that its callers are
// neither locked out nor unlimited.
func reserveUnderKnownPlan(ctx context.Context, client *Client, request Request) (*Reservation, error) {
	mayHavePlan := func() bool { return !client.remote.catalog.Load().lacksPlan(request) }

	if mayHavePlan() {
		reservation, err := client.guard(ctx, request)
		// An error may have come with the first catalog, which shows that the plan was the cause.
		if err == nil || mayHavePlan() {
			return reservation, err
		}
	}

	client.log.WarnThrottled("Using the default limits of policy " + request.Policy + " for an unknown plan.")
	request.Plan = ""
	return client.guard(ctx, request)
}

// guard decides the request of a middleware. A call that waits for a permit cannot share a batch, but most find one
// free. So a first try reserves without waiting, and only a request that lacks a permit calls again.
func (c *Client) guard(ctx context.Context, request Request) (*Reservation, error) {
	requests := []Request{request}
	if hasPermits, _ := c.remote.catalog.Load().hasPermits(request); hasPermits {
		reservation, err := c.decide(ctx, decisionCall{method: methodGuard, requests: requests, awaitsPermit: true})
		if err != nil || !reservation.isProvisional {
			return reservation, err
		}
	}
	return c.decide(ctx, decisionCall{method: methodGuard, requests: requests})
}
