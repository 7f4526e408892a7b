package clientip

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	forwardedFor     = "x-forwarded-for"
	maxSegmentLength = 64
)

var (
	// securePage captures the last label of a page's host, if that has several.
	securePage = regexp.MustCompile(`(?i)^https://(?:[\w-]+\.)+([\w-]+)(?:[:/]|$)`)
	// localLabel ends an IP address, or a name that developers give their own machine.
	localLabel   = regexp.MustCompile(`(?i)^(?:localhost|local|test|internal|lan|arpa|\d+)$`)
	forParameter = regexp.MustCompile(`(?i)(?:^|;)\s*for=([^;]*)`)
	separators   = strings.NewReplacer(",", "", ";", "")
)

// A Finder finds the visitor of a request, if no setting names the proxies. It is the twin of visitor-finder.ts in the
// library.
//
// A private peer is taken for a proxy, but it passes on the headers that it does not write. A proxy that writes a
// header writes it always. So once a real visitor has arrived without one, that header counts as forged from this peer.
// Proxies are configured by path, so this holds only for the first segment of that visitor's path.
type Finder struct {
	headers   []string
	omissions omissions
}

// NewFinder returns a Finder that knows no peer yet.
func NewFinder() *Finder {
	headers := []string{forwardedFor, "forwarded", "x-real-ip"}
	for _, host := range slices.Backward(hosts) {
		if os.Getenv(host.variable) != "" {
			others := slices.DeleteFunc(headers, func(name string) bool { return name == host.header })
			headers = slices.Insert(others, 0, host.header)
		}
	}
	return &Finder{headers: headers, omissions: omissions{expiresAt: map[omission]time.Time{}}}
}

// Find returns the address that counts as the visitor.
func (f *Finder) Find(p Peer) Client {
	if kindOf(p.Address) != private {
		return traceHops(append(p.forwardedHops(), p.Address), p)
	}

	// Each connection of a peer has another port.
	peer := parseHop(p.Address).String()
	if hops := f.readWrittenHeader(peer, p); hops != nil {
		return traceHops(append(hops, p.Address), p)
	}

	if !f.omissions.isEmpty() && f.omissions.has(peer, forwardedFor, firstSegment(p.Path)) {
		return Client{Address: p.Address, Doubt: Silent}
	}
	return Client{Address: p.Address}
}

// readWrittenHeader returns the hops in the first header that the peer is not known to omit.
func (f *Finder) readWrittenHeader(peer string, p Peer) []string {
	for _, name := range f.headers {
		value := p.header(name)
		switch {
		case value == "":
			// A health check or a developer's browser may reach the application past its proxy, but has neither sign.
			if slices.ContainsFunc(f.headers, p.hasHeader) || p.isFromPublicPage() {
				f.omissions.record(peer, name, firstSegment(p.Path))
			}
		case !f.omissions.isEmpty() && f.omissions.has(peer, name, firstSegment(p.Path)):
		case name == "forwarded":
			return readForwarded(value)
		default:
			return strings.Split(value, ",")
		}
	}
	return nil
}

// firstSegment reads a path as nginx does to choose a location, so that "/api/../health" has "health".
func firstSegment(requestPath string) string {
	segment, _, _ := strings.Cut(path.Clean("/" + requestPath)[1:], "/")
	return segment[:min(len(segment), maxSegmentLength)]
}

func (p Peer) hasHeader(name string) bool { return p.header(name) != "" }

// isFromPublicPage reports whether a browser has sent the request from a public page of the same site.
func (p Peer) isFromPublicPage() bool {
	site := p.header("sec-fetch-site")
	isSameSite := site == "same-origin" || site == "same-site"
	return isSameSite && (isPublicPage(p.header("origin")) || isPublicPage(p.header("referer")))
}

func isPublicPage(url string) bool {
	match := securePage.FindStringSubmatch(url)
	return match != nil && !localLabel.MatchString(match[1])
}

// traceHops walks from the last hop towards the first, as long as a known proxy vouches for the hop before it.
func traceHops(hops []string, p Peer) Client {
	isAddress := func(index int) bool { return index >= 0 && parseHop(hops[index]).IsValid() }

	index := len(hops) - 1
	kind := kindOf(hops[index])
	// A proxy may write "unknown" for its client. That proxy then counts, because earlier entries may be forged.
	for kind == private && isAddress(index-1) {
		index--
		kind = kindOf(hops[index])
	}
	if kind == google && isAddress(index-2) {
		index -= 2
		kind = kindOf(hops[index])
	}

	address := hops[index]
	doubted := Client{Address: address, Doubt: Unknown}
	if kind == cloudflare {
		visitor := p.header(cloudflareHeader)
		if parseHop(visitor).IsValid() && p.header(cloudflareWorkerHeader) == "" {
			return Client{Address: visitor}
		}
		return doubted
	}

	// A proxy that has found the visitor itself, as nginx does with set_real_ip_from, appends that address again.
	isSame := func(hop string) bool { return parseHop(hop) == parseHop(address) }
	if kind != private && index > 0 && !slices.ContainsFunc(hops[:index], isSame) {
		return doubted
	}
	return Client{Address: address}
}

// readForwarded returns the parameter "for" of each element of RFC 7239.
func readForwarded(value string) (hops []string) {
	// Quotes are paired from the end, because a visitor may leave one open, to swallow the proxy's element.
	pieces := strings.Split(value, `"`)
	for index := len(pieces) - 2; index >= 0; index -= 2 {
		pieces[index] = separators.Replace(pieces[index])
	}

	for element := range strings.SplitSeq(strings.Join(pieces, ""), ",") {
		hop := "unknown"
		if match := forParameter.FindStringSubmatch(element); match != nil {
			hop = match[1]
		}
		hops = append(hops, hop)
	}
	return hops
}
