package tidegate

// This file finds the IP address of a request's client behind proxies, and turns it into a key.

import (
	"net/netip"
	"slices"
	"strings"
)

// The IPv6 ranges whose addresses contain an IPv4 address.
var (
	ipv4Mapped     = netip.MustParsePrefix("::ffff:0:0/96")
	ipv4Translated = netip.MustParsePrefix("::ffff:0:0:0/96")
	nat64          = netip.MustParsePrefix("64:ff9b::/96")
	localNAT64     = netip.MustParsePrefix("64:ff9b:1::/48")
	sixToFour      = netip.MustParsePrefix("2002::/16")
	teredo         = netip.MustParsePrefix("2001::/32")
	ipv4Compatible = netip.MustParsePrefix("::/96")
	// These are the exception: ::1 is the loopback address, and not 0.0.0.1.
	notIPv4Compatible = netip.MustParsePrefix("::/112")
)

// A Peer is the origin of a request.
type Peer struct {
	Address      string   // of the connection's other end
	ForwardedFor []string // the values of X-Forwarded-For
}

// forwardedHops returns the entries of X-Forwarded-For.
func (p Peer) forwardedHops() []string {
	joined := strings.Join(p.ForwardedFor, ",")
	if joined == "" {
		return nil
	}
	return strings.Split(joined, ",")
}

// clientAddress returns the last hop that is not a trusted proxy. Those are given by their number or by their ranges.
// Each proxy appends its peer to X-Forwarded-For, and the client may have forged the entries before those.
//
// If all hops are trusted, it returns the first, and reports that it is a proxy.
func (p Peer) clientAddress(proxyCount int, proxyRanges []netip.Prefix) (address string, isProxy bool) {
	hops := append(p.forwardedHops(), p.Address)
	for i := len(hops) - 1 - proxyCount; i >= 0; i-- {
		// Other embedded addresses than mapped ones earn no trust, because the user of a tunnel may choose them.
		ip := parseHop(hops[i]).Unmap()
		if !slices.ContainsFunc(proxyRanges, func(trusted netip.Prefix) bool { return trusted.Contains(ip) }) {
			return hops[i], false
		}
	}
	return hops[0], true
}

// forwardsForOthers reports whether the peer has sent X-Forwarded-For, and is not in it. A middleware such as chi's
// RealIP replaces the peer by an entry of the header, and leaves the header in place.
func (p Peer) forwardsForOthers() bool {
	hops := p.forwardedHops()
	isPeer := func(hop string) bool { return parseHop(hop) == parseHop(p.Address) }
	return len(hops) > 0 && !slices.ContainsFunc(hops, isPeer)
}

// addressKey returns an IPv4 address, or the prefix of an IPv6 address: one subscriber usually has a whole /64.
func addressKey(hop string, ipv6Prefix int) (string, error) {
	ip := parseHop(hop)
	if !ip.IsValid() {
		return "", mistakef("key must come from an IPv4 or IPv6 address, got %.60q; behind a proxy, set TrustProxy; "+
			"without an IP address, set Key", hop)
	}

	// By their prefix, all clients of a translator or a tunnel would share one limit.
	if embedded, ok := embeddedIPv4(ip); ok {
		return embedded.String(), nil
	}
	if ip.Is4() || ipv6Prefix == ip.BitLen() {
		return ip.String(), nil
	}
	return netip.PrefixFrom(ip, ipv6Prefix).Masked().String(), nil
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

func embeddedIPv4(ip netip.Addr) (netip.Addr, bool) {
	b := ip.As16()
	isCompatible := ipv4Compatible.Contains(ip) && !notIPv4Compatible.Contains(ip)

	switch {
	case isCompatible, ipv4Mapped.Contains(ip), ipv4Translated.Contains(ip), nat64.Contains(ip):
		return ipv4At(b[12:]), true
	case sixToFour.Contains(ip):
		return ipv4At(b[2:]), true
	case teredo.Contains(ip):
		// RFC 4380 inverts the bits of the client's address.
		return netip.AddrFrom4([4]byte{^b[12], ^b[13], ^b[14], ^b[15]}), true
	case localNAT64.Contains(ip):
		return ipv4InLocalNAT64(b), true
	default:
		return netip.Addr{}, false
	}
}

// ipv4InLocalNAT64 follows RFC 8215, and section 2.2 of RFC 6052. The IPv4 address comes after a prefix of 48, 56, 64
// or 96 bits, and skips byte 8. Only zeros come after it.
func ipv4InLocalNAT64(b [16]byte) netip.Addr {
	after48Bits := slices.Concat(b[6:8], b[9:])
	for start := range 3 {
		if suffix := after48Bits[start+4:]; slices.Max(suffix) == 0 {
			return ipv4At(after48Bits[start:])
		}
	}
	return ipv4At(b[12:])
}

// ipv4At returns the address in the first four bytes.
func ipv4At(b []byte) netip.Addr { return netip.AddrFrom4([4]byte(b)) }
