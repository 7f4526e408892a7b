package tidegate_test

// Warnings of a misconfigured middleware, with the real service. Its policies "llm" and "jobs" allow every request of
// these tests.

import (
	"crypto/rand"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"tidegate"
	"tidegate/internal/assert"
	"tidegate/internal/testservice"
)

// logAfterTwoRequests sends requests from 10.0.0.1 through the middlewares, and returns the log of their client.
// The first middleware is the innermost.
func logAfterTwoRequests(t *testing.T, forwardedFor string, middlewares ...tidegate.MiddlewareOptions) string {
	service := testservice.Start(t)
	handler := http.NotFoundHandler()
	for _, middleware := range middlewares {
		handler = service.Client.Middleware(middleware)(handler)
	}

	for range 2 {
		request := httptest.NewRequest("GET", "/", nil)
		request.RemoteAddr = "10.0.0.1:1234"
		request.Header.Set("X-Forwarded-For", forwardedFor)
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, request)
		assert.Equal(t, "status", response.Code, statusAllowed)
	}
	return service.Log.String()
}

func newKey(*http.Request) string { return rand.Text() }

func ipRange(prefix string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(prefix)} }

func TestAnUntrustedProxyCausesOneWarning(t *testing.T) {
	tests := []struct {
		name         string
		options      tidegate.MiddlewareOptions
		forwardedFor string
		wantWarnings int
	}{
		{
			name:         "a private proxy is trusted by default",
			forwardedFor: "192.0.2.1",
		},
		{
			name:         "no proxy is trusted",
			options:      tidegate.MiddlewareOptions{TrustedProxies: []netip.Prefix{}},
			forwardedFor: "192.0.2.1",
			wantWarnings: 1,
		},
		{
			name:         "the proxy is outside the trusted range",
			options:      tidegate.MiddlewareOptions{TrustedProxies: ipRange("172.16.0.0/12")},
			forwardedFor: "192.0.2.1",
			wantWarnings: 1,
		},
		{
			name:         "the proxy is inside the trusted range",
			options:      tidegate.MiddlewareOptions{TrustedProxies: ipRange("10.0.0.0/8")},
			forwardedFor: "192.0.2.1",
		},
		{
			name:         "one proxy is trusted, whatever its address",
			options:      tidegate.MiddlewareOptions{TrustProxy: 1},
			forwardedFor: "192.0.2.1",
		},
		{
			name:         "the key does not depend on the IP address",
			options:      tidegate.MiddlewareOptions{Key: newKey},
			forwardedFor: "192.0.2.1",
		},
		{
			name:         "an outer middleware has taken the peer from the header",
			options:      tidegate.MiddlewareOptions{TrustedProxies: []netip.Prefix{}},
			forwardedFor: "192.0.2.1, 10.0.0.1",
		},
		{
			name:         "the request was not forwarded",
			forwardedFor: "",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			test.options.Policy = "llm"

			log := logAfterTwoRequests(t, test.forwardedFor, test.options)

			assert.Equal(t, "warnings", strings.Count(log, "not come from a trusted proxy"), test.wantWarnings)
		})
	}
}

func TestTheHeaderOfAPublicPeerIsIgnored(t *testing.T) {
	client := testservice.Start(t).Client
	for _, ranges := range [][]netip.Prefix{nil, ipRange("0.0.0.0/0")} {
		var key string
		limit := client.Middleware(tidegate.MiddlewareOptions{Policy: "llm", TrustedProxies: ranges})
		handler := limit(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			decision, _ := tidegate.FromContext(r.Context())
			key = decision.Key
		}))
		request := httptest.NewRequest(http.MethodGet, "/", nil)
		request.RemoteAddr = "198.51.100.1:4711"
		request.Header.Set("X-Forwarded-For", "192.0.2.1")

		handler.ServeHTTP(httptest.NewRecorder(), request)

		assert.Equal(t, "key", key, "198.51.100.1")
	}
}

func TestAMiddlewareThatIsMountedTwiceCountsOnce(t *testing.T) {
	tokens := func(n int64) func(*http.Request) tidegate.Cost {
		return func(*http.Request) tidegate.Cost { return tidegate.ByUnit{"tokens": n} }
	}
	tests := []struct {
		name        string
		innerTokens int64
		wantUsed    int64
		wantHeaders int
	}{
		{name: "the inner middleware has the same cost", innerTokens: 100, wantUsed: 100, wantHeaders: 1},
		{name: "it has another cost", innerTokens: 200, wantUsed: 300, wantHeaders: 2},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			client := testservice.Start(t).Client
			key := rand.Text()
			limit := func(n int64) func(http.Handler) http.Handler {
				sameKey := func(*http.Request) string { return key }
				return client.Middleware(tidegate.MiddlewareOptions{Policy: "llm", Key: sameKey, Cost: tokens(n)})
			}
			var decision tidegate.Decision
			handler := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				decision, _ = tidegate.FromContext(r.Context())
			})
			response := httptest.NewRecorder()

			limit(100)(limit(test.innerTokens)(handler)).ServeHTTP(response, httptest.NewRequest("GET", "/", nil))

			assert.Equal(t, "used", decision.Limit-decision.Remaining, test.wantUsed)
			assert.Equal(t, "headers", len(response.Header().Values("RateLimit")), test.wantHeaders)
		})
	}
}

func TestAResponseForSharedCachesDoesNotShowTheQuota(t *testing.T) {
	limit := testservice.Start(t).Client.Middleware(tidegate.MiddlewareOptions{Policy: "llm", Key: newKey})
	isSharedByDirectives := map[string]bool{"s-maxage=60": true, "private, max-age=60": false, "max-age=0": false}

	for directives, isShared := range isSharedByDirectives {
		handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Cache-Control", directives)
			w.WriteHeader(http.StatusOK)
		})
		response := httptest.NewRecorder()

		limit(handler).ServeHTTP(response, httptest.NewRequest("GET", "/", nil))

		assert.Equal(t, directives, response.Result().Header.Get("RateLimit") == "", isShared)
	}
}
