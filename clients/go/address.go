package tidegate

import (
	"net/netip"
	"slices"
	"strings"
)

var (
	// The prefixes before an IPv4 address: mapped, translated, and NAT64.
	embedding = []netip.Prefix{
		netip.MustParsePrefix("::ffff:0:0/96"),
		netip.MustParsePrefix("::ffff:0:0:0/96"),
		netip.MustParsePrefix("64:ff9b::/96"),
	}
	compatible = netip.MustParsePrefix("::/96")
	sixToFour  = netip.MustParsePrefix("2002::/16")
	teredo     = netip.MustParsePrefix("2001::/32")
	localNAT64 = netip.MustParsePrefix("64:ff9b:1::/48")
)

// parseAddress drops brackets, a port and a zone. The result is invalid if the text is no IP address.
func parseAddress(text string) netip.Addr {
	text = strings.TrimSpace(text)
	address, _ := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(text, "["), "]"))
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		address = withPort.Addr()
	}
	return address.WithZone("")
}

// addressKey returns an IPv4 address, or the prefix of an IPv6 address: one subscriber usually has a whole /64.
func addressKey(text string, ipv6Prefix int) (string, error) {
	address := parseAddress(text)
	if !address.IsValid() {
		return "", mistake("key must come from an IPv4 or IPv6 address, got %.60q; behind a proxy, set TrustProxy; "+
			"without an IP address, set Key", text)
	}
	address = ipv4Inside(address)
	if address.Is4() || ipv6Prefix == 128 {
		return address.String(), nil
	}
	return netip.PrefixFrom(address, ipv6Prefix).Masked().String(), nil
}

// ipv4Inside returns the IPv4 address inside an address, or else the address itself. Otherwise all clients of a
// translator would share one limit.
func ipv4Inside(address netip.Addr) netip.Addr {
	b := address.As16()
	switch {
	case slices.ContainsFunc(embedding, func(prefix netip.Prefix) bool { return prefix.Contains(address) }),
		compatible.Contains(address) && b[12]|b[13] != 0:
		return netip.AddrFrom4([4]byte(b[12:]))
	case sixToFour.Contains(address):
		return netip.AddrFrom4([4]byte(b[2:]))
	case teredo.Contains(address):
		return netip.AddrFrom4([4]byte{^b[12], ^b[13], ^b[14], ^b[15]})
	case localNAT64.Contains(address):
		// RFC 8215 and RFC 6052: the zeros after the IPv4 address show the length of the prefix.
		rest := slices.Concat(b[6:8], b[9:])
		for start := range 3 {
			if slices.Max(rest[start+4:]) == 0 {
				return netip.AddrFrom4([4]byte(rest[start:]))
			}
		}
		return netip.AddrFrom4([4]byte(b[12:]))
	}
	return address
}
