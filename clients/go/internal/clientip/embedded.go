package clientip

import (
	"net/netip"
	"slices"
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

// localNAT64Layouts lists the bytes that hold the IPv4 address, by the length of the translator's prefix. Byte 8 is
// reserved (RFC 6052, section 2.2).
var localNAT64Layouts = [][4]int{
	{6, 7, 9, 10},   // after a /48
	{7, 9, 10, 11},  // after a /56
	{9, 10, 11, 12}, // after a /64
}

// embeddedIPv4 returns the IPv4 address that a translator or a tunnel has put into an IPv6 address, if there is one.
func embeddedIPv4(ip netip.Addr) (netip.Addr, bool) {
	b := ip.As16()
	isCompatible := ipv4Compatible.Contains(ip) && !notIPv4Compatible.Contains(ip)

	switch {
	case isCompatible, ipv4Mapped.Contains(ip), ipv4Translated.Contains(ip), nat64.Contains(ip):
		return lastFourBytes(b), true
	case sixToFour.Contains(ip):
		// The address follows the prefix of two bytes.
		return netip.AddrFrom4([4]byte(b[2:6])), true
	case teredo.Contains(ip):
		// RFC 4380 inverts the bits of the client's address.
		return netip.AddrFrom4([4]byte{^b[12], ^b[13], ^b[14], ^b[15]}), true
	case localNAT64.Contains(ip):
		return ipv4InLocalNAT64(b), true
	default:
		return netip.Addr{}, false
	}
}

// ipv4InLocalNAT64 has to guess the length of the prefix, which each network chooses for itself (RFC 8215). It takes
// the first layout that is followed only by zeros, or else that of a /96.
func ipv4InLocalNAT64(b [16]byte) netip.Addr {
	for _, at := range localNAT64Layouts {
		if suffix := b[at[3]+1:]; slices.Max(suffix) == 0 {
			return netip.AddrFrom4([4]byte{b[at[0]], b[at[1]], b[at[2]], b[at[3]]})
		}
	}
	return lastFourBytes(b)
}

func lastFourBytes(b [16]byte) netip.Addr { return netip.AddrFrom4([4]byte(b[12:])) }
