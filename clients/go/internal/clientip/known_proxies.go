package clientip

import (
	"net/netip"
	"strings"
)

// A proxyKind names proxies that need no setting. This file is the twin of known-proxies.ts in the library, which has
// the sources.
type proxyKind int

const (
	noProxy proxyKind = iota
	private
	cloudflare
	google
)

const (
	cloudflareHeader = "cf-connecting-ip"
	// Anybody's Worker can send from Cloudflare's ranges, and name any visitor. But Cloudflare then adds this header.
	cloudflareWorkerHeader = "cf-worker"
)

// hosts are known by a variable, and their header comes first.
var hosts = []struct{ variable, header string }{
	{"FLY_APP_NAME", "fly-client-ip"},
	{"RAILWAY_ENVIRONMENT_ID", "x-real-ip"},
}

var rangesByKind = [...][]netip.Prefix{
	private: mustParseRanges(`127.0.0.0/8 10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 169.254.0.0/16 100.64.0.0/10
		::1/128 fc00::/7 fe80::/10`),
	cloudflare: mustParseRanges(`173.245.48.0/20 103.21.244.0/22 103.22.200.0/22 103.31.4.0/22 141.101.64.0/18
		108.162.192.0/18 190.93.240.0/20 188.114.96.0/20 197.234.240.0/22 198.41.128.0/17 162.158.0.0/15 104.16.0.0/13
		104.24.0.0/14 172.64.0.0/13 131.0.72.0/22 2400:cb00::/32 2606:4700::/32 2803:f800::/32 2405:b500::/32
		2405:8100::/32 2a06:98c0::/29 2c0f:f248::/32`),
	google: mustParseRanges("35.191.0.0/16 130.211.0.0/22 2600:2d00:1:1::/64"),
}

func mustParseRanges(text string) (ranges []netip.Prefix) {
	for field := range strings.FieldsSeq(text) {
		ranges = append(ranges, netip.MustParsePrefix(field))
	}
	return ranges
}

func kindOf(hop string) proxyKind {
	ip := parseHop(hop)
	for kind, ranges := range rangesByKind {
		if isInRanges(ip, ranges) {
			return proxyKind(kind)
		}
	}
	return noProxy
}
