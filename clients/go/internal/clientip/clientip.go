// Package clientip finds the IP address of a request's client behind proxies, and turns it into a rate-limit key.
//
// A hop is an address on the path of a request. Each proxy appends the previous hop to X-Forwarded-For, so the last
// entries can be trusted, but the client may have forged those before them.
package clientip

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
)

// A Peer is the origin of a request.
type Peer struct {
	Address      string                     // of the connection's other end
	ForwardedFor []string                   // the values of X-Forwarded-For
	Header       func(name string) []string // the values of any other header; may be nil
	Path         string                     // without its query and its escapes
}

func (p Peer) header(name string) string {
	switch {
	case name == forwardedFor:
		return strings.Join(p.ForwardedFor, ",")
	case p.Header == nil:
		return ""
	default:
		return strings.Join(p.Header(name), ",")
	}
}

// A Client is the hop that counts as the caller.
type Client struct {
	Address string
	Doubt   Doubt
}

// A Doubt says why an address may be that of a proxy, whose visitors then share it. It is empty if there is none.
type Doubt string

const (
	Named   Doubt = "named"   // a setting names it
	Silent  Doubt = "silent"  // it is private, and has written no header
	Unknown Doubt = "unknown" // it is public, and has forwarded the request for another address
	Direct  Doubt = "direct"  // it is merely private, and the peer's
	Relayed Doubt = "relayed" // it is merely private, and comes from a header
)

// visitors lets all middlewares of a process learn about its proxies together.
var visitors = sync.OnceValue(NewFinder)

// Proxies identifies the trusted proxies, by their number or by their IP ranges. Its zero value stands for the
// default rule, and an empty list of ranges trusts nobody.
type Proxies struct {
	Count  int
	Ranges []netip.Prefix
}

// areNamed reports whether the proxies replace the default. A range of all addresses names nobody: it would let every
// client choose its address.
func (p Proxies) areNamed() bool {
	hasEverybody := slices.ContainsFunc(p.Ranges, func(r netip.Prefix) bool { return r.Bits() == 0 })
	return p.Count > 0 || (p.Ranges != nil && !hasEverybody)
}

// Client returns the last hop that is not a trusted proxy. If all hops are trusted, it returns the first.
func (p Peer) Client(trusted Proxies) Client {
	if !trusted.areNamed() {
		return visitors().Find(p)
	}
	hops := append(p.forwardedHops(), p.Address)
	candidates := hops[:max(len(hops)-trusted.Count, 0)]

	for _, candidate := range slices.Backward(candidates) {
		if !isInRanges(parseHop(candidate), trusted.Ranges) {
			return Client{Address: candidate}
		}
	}
	return Client{Address: hops[0], Doubt: Named}
}

// DoubtOfDenied returns the doubt to report if the client is denied. No real visitor has a private address.
func (p Peer) DoubtOfDenied(c Client) Doubt {
	switch {
	case c.Doubt != "" || kindOf(c.Address) != private:
		return c.Doubt
	case c.Address == p.Address:
		return Direct
	default:
		return Relayed
	}
}

// IsTrusted reports whether the peer itself is a trusted proxy.
func (p Peer) IsTrusted(trusted Proxies) bool {
	if !trusted.areNamed() {
		return kindOf(p.Address) != noProxy
	}
	return trusted.Count > 0 || isInRanges(parseHop(p.Address), trusted.Ranges)
}

// ForwardsForOthers reports whether the peer has sent X-Forwarded-For, and is not in it. A middleware such as chi's
// RealIP replaces the peer by an entry of the header, and leaves the header in place.
func (p Peer) ForwardsForOthers() bool {
	hops := p.forwardedHops()
	isPeer := func(hop string) bool { return parseHop(hop) == parseHop(p.Address) }
	return len(hops) > 0 && !slices.ContainsFunc(hops, isPeer)
}

// Key returns the IPv4 address of a hop, or the prefix of its IPv6 address, because one subscriber usually has a whole
// /64. It reports false if the hop is not an IP address.
func Key(hop string, ipv6Prefix int) (key string, ok bool) {
	ip := parseHop(hop)
	if !ip.IsValid() {
		return "", false
	}

	// By their prefix, all clients of a translator or a tunnel would share one limit.
	if embedded, ok := embeddedIPv4(ip); ok {
		return embedded.String(), true
	}
	if ip.Is4() || ipv6Prefix == ip.BitLen() {
		return ip.String(), true
	}
	return netip.PrefixFrom(ip, ipv6Prefix).Masked().String(), true
}

// forwardedHops returns the entries of X-Forwarded-For.
func (p Peer) forwardedHops() []string {
	joined := p.header(forwardedFor)
	if joined == "" {
		return nil
	}
	return strings.Split(joined, ",")
}

func isInRanges(ip netip.Addr, ranges []netip.Prefix) bool {
	// Only a mapped IPv4 address is unwrapped, because the user of a tunnel can choose the other embedded ones.
	ip = ip.Unmap()
	return slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return r.Contains(ip) })
}

// parseHop drops spaces, brackets, a port and a zone. The result is invalid if the hop is no IP address.
func parseHop(hop string) netip.Addr {
	hop = strings.TrimSpace(hop)
	if withPort, err := netip.ParseAddrPort(hop); err == nil {
		return withPort.Addr().WithZone("")
	}
	ip, _ := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(hop, "["), "]"))
	return ip.WithZone("")
}
