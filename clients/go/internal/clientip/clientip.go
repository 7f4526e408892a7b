// Package clientip finds the IP address of a request's client behind proxies, and turns it into a rate-limit key.
//
// A hop is an address on the path of a request. Each proxy appends the previous hop to X-Forwarded-For, so the last
// entries can be trusted, but the client may have forged those before them.
package clientip

import (
	"net/netip"
	"slices"
	"strings"
)

// A Peer is the origin of a request.
type Peer struct {
	Address      string   // of the connection's other end
	ForwardedFor []string // the values of X-Forwarded-For
}

// Proxies identifies the trusted proxies, by their number or by their IP ranges. Its zero value trusts all private
// addresses, and an empty list of ranges trusts nobody.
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

// Client returns the last hop that is not a trusted proxy. If all hops are trusted, it returns the first, and reports
// whether it is a named proxy.
func (p Peer) Client(trusted Proxies) (hop string, isProxy bool) {
	hops := append(p.forwardedHops(), p.Address)
	if !trusted.areNamed() {
		return lastPublicHop(hops), false
	}
	candidates := hops[:max(len(hops)-trusted.Count, 0)]

	for _, candidate := range slices.Backward(candidates) {
		if !isInRanges(candidate, trusted.Ranges) {
			return candidate, false
		}
	}
	return hops[0], true
}

// IsTrusted reports whether the peer itself is a trusted proxy.
func (p Peer) IsTrusted(trusted Proxies) bool {
	if !trusted.areNamed() {
		return isPrivate(p.Address)
	}
	return trusted.Count > 0 || isInRanges(p.Address, trusted.Ranges)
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
	joined := strings.Join(p.ForwardedFor, ",")
	if joined == "" {
		return nil
	}
	return strings.Split(joined, ",")
}

// lastPublicHop returns the last public address, or the first address if all are private.
func lastPublicHop(hops []string) string {
	client := hops[len(hops)-1]
	for _, hop := range slices.Backward(hops) {
		if !parseHop(hop).IsValid() {
			// A proxy may write "unknown" for its client. That proxy then counts, because earlier entries may be forged.
			break
		}
		client = hop
		if !isPrivate(hop) {
			break
		}
	}
	return client
}

func isPrivate(hop string) bool {
	ip := parseHop(hop).Unmap()
	return ip.IsLoopback() || ip.IsPrivate() || ip.IsLinkLocalUnicast()
}

func isInRanges(hop string, ranges []netip.Prefix) bool {
	// Only a mapped IPv4 address is unwrapped, because the user of a tunnel can choose the other embedded ones.
	ip := parseHop(hop).Unmap()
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
