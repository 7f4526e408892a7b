package tidegate

import (
	"context"
	"net/http"
	"net/netip"
	"slices"

	"tidegate/internal/clientip"
)

const (
	maxProxies        = 16
	minIPv6Prefix     = 32
	maxIPv6Prefix     = 128
	defaultIPv6Prefix = 64
)

// A Guard has the options of a middleware whose requests have the type R. Only Policy is required. Its methods are for
// the authors of middleware.
type Guard[R any] struct {
	Policy     string
	Key        func(R) string // the default, also for "", is the client's IP address; authenticate before it runs
	Cost       func(R) Cost
	Plan       func(R) string // if the policy lacks the plan, its own limits apply, with a warning
	Limits     func(R) []Limit
	BillingDay func(R) string
	Skip       func(R) bool // a skipped request is not counted
	// TrustProxy is the number of proxies that append to X-Forwarded-For. Set it only if every request passes all
	// of them.
	TrustProxy int
	// TrustedProxies are the IP ranges of those proxies. Set either this or TrustProxy. Without both, private
	// addresses and those of some hosts are proxies. To trust nobody, set it to an empty slice that is not nil.
	TrustedProxies []netip.Prefix
	IPv6Prefix     int // the length of the prefix that counts as one client; default 64
	// Denied is only for [Client.Middleware]. It answers a denial in place of the default answer. The headers are
	// set, and [FromContext] has the decision.
	Denied http.HandlerFunc
}

// A Peer is the origin of a request.
type Peer struct {
	Address      string   // of the connection's other end
	ForwardedFor []string // the values of X-Forwarded-For
	// Header returns the values of any header, as [http.Header.Values] does. Without it, only X-Forwarded-For is read.
	Header func(name string) []string
	// Path is that of the request. A proxy may write its headers for some paths and not for others.
	Path string
}

// MustBeValid panics if an option is wrong.
func (g Guard[R]) MustBeValid() {
	switch {
	case g.Policy == "":
		panic(invalidf(`Policy must be the name of a policy, got ""`))
	case g.TrustProxy < 0 || g.TrustProxy > maxProxies:
		panic(invalidf("TrustProxy must be from 0 to %d, got %d", maxProxies, g.TrustProxy))
	case g.TrustProxy > 0 && len(g.TrustedProxies) > 0:
		panic(invalidf("TrustProxy must be 0 if TrustedProxies is set, got %d", g.TrustProxy))
	case slices.Contains(g.TrustedProxies, netip.Prefix{}):
		panic(invalidf("TrustedProxies must be IP ranges such as 10.0.0.0/8, got %v", g.TrustedProxies))
	case g.IPv6Prefix != 0 && (g.IPv6Prefix < minIPv6Prefix || g.IPv6Prefix > maxIPv6Prefix):
		panic(invalidf("IPv6Prefix must be from %d to %d, got %d", minIPv6Prefix, maxIPv6Prefix, g.IPv6Prefix))
	}
}

// Serve decides a request, and calls respond with the decision, whether it allows or denies. A request that a leaky
// bucket delays waits for its turn first. Its permits are held until respond returns or panics.
//
// If ctx comes from a call of Serve that has made the same charge, the request is not counted again.
//
// If Serve returns an error, it has not called respond. It has logged the error, unless ctx has ended.
func (g Guard[R]) Serve(
	ctx context.Context, client *Client, r R, peer Peer, respond func(context.Context, Decision),
) error {
	if g.Skip != nil && g.Skip(r) {
		respond(ctx, Decision{Allowed: true})
		return nil
	}

	logFailure := func(err error) error {
		if ctx.Err() == nil {
			client.log.ErrorContext(ctx, "The rate limiter failed.", "policy", g.Policy, "error", err)
		}
		return err
	}

	request := g.requestFor(r)
	var caller clientip.Client
	if request.Key == "" {
		var err error
		if request.Key, caller, err = g.addressKey(client, peer); err != nil {
			return logFailure(err)
		}
	}

	charge := chargeKeyOf(client, request)
	if earlier, ok := ctx.Value(charge).(Decision); ok {
		earlier.Headers = nil // the outer middleware has added them
		respond(ctx, earlier)
		return nil
	}

	reservation, err := reserveUnderKnownPlan(ctx, client, request)
	if err != nil {
		return logFailure(err)
	}
	if !reservation.Allowed {
		warnIfProxy(client, clientip.Peer(peer).DoubtOfDenied(caller))
	}
	if reservation.Allowed && request.Cost != Units(0) {
		ctx = context.WithValue(ctx, charge, reservation.Decision)
	}

	work := func() error {
		respond(withDecision(ctx, reservation.Decision), reservation.Decision)
		return nil
	}
	return reservation.holdDuring(ctx, work, func(err error) {
		client.log.ErrorContext(ctx, "A permit was not released.", "policy", g.Policy, "error", err)
	})
}

func (g Guard[R]) requestFor(r R) Request {
	return Request{
		Policy:     g.Policy,
		Key:        callIfSet(g.Key, r),
		Cost:       callIfSet(g.Cost, r),
		Plan:       callIfSet(g.Plan, r),
		Limits:     callIfSet(g.Limits, r),
		BillingDay: callIfSet(g.BillingDay, r),
	}
}

// callIfSet returns the zero value if option is nil.
func callIfSet[R, T any](option func(R) T, r R) (value T) {
	if option != nil {
		value = option(r)
	}
	return value
}
