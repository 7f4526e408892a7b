package httpwrap

// This file keeps one caller's RateLimit headers out of a response that a CDN would show to everybody.

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
)

var (
	forbidsReuse = regexp.MustCompile(`private|no-store|no-cache`)
	anyLifetime  = regexp.MustCompile(`max-?age=`)
	longLifetime = regexp.MustCompile(`max-?age="?0*[1-9]`)
)

// keepFromSharedCaches removes the RateLimit fields among added if a shared cache may reuse the response.
func keepFromSharedCaches(header http.Header, added map[string]string) {
	if !allowsReuse(header.Values("Cache-Control")) && !allowsReuse(header.Values("Cdn-Cache-Control")) {
		return
	}

	for name, value := range added {
		if !strings.HasPrefix(strings.ToLower(name), "ratelimit") {
			continue
		}
		others := slices.DeleteFunc(slices.Clone(header.Values(name)), func(v string) bool { return v == value })
		header.Del(name)
		for _, other := range others {
			header.Add(name, other)
		}
	}
}

// allowsReuse is false for max-age=0, under which a cache asks the application each time.
func allowsReuse(values []string) bool {
	directives := strings.ToLower(strings.Join(values, ","))
	switch {
	case directives == "" || forbidsReuse.MatchString(directives):
		return false
	case anyLifetime.MatchString(directives):
		return longLifetime.MatchString(directives)
	default:
		return strings.Contains(directives, "public")
	}
}
