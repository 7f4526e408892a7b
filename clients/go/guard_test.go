package tidegate_test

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

type options = tidegate.MiddlewareOptions

// logAfterTwoRequests sends requests from 10.0.0.1 through the middlewares, and returns the log of their client.
// The first middleware is the innermost.
func logAfterTwoRequests(t *testing.T, forwardedFor string, middlewares ...options) string {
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
		assert.Equal(t, "status", response.Code, http.StatusNotFound)
	}
	return service.Log.String()
}

func newKey(*http.Request) string { return rand.Text() }

func TestAnUntrustedProxyCausesOneWarning(t *testing.T) {
	trust := func(prefix string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(prefix)} }
	for name, test := range map[string]struct {
		options      options
		forwardedFor string
		warnings     int
	}{
		"no trust":        {options{}, "192.0.2.1", 1},
		"another range":   {options{TrustedProxies: trust("172.16.0.0/12")}, "192.0.2.1", 1},
		"its range":       {options{TrustedProxies: trust("10.0.0.0/8")}, "192.0.2.1", 0},
		"a number":        {options{TrustProxy: 1}, "192.0.2.1", 0},
		"a key":           {options{Key: newKey}, "192.0.2.1", 0},
		"a replaced peer": {options{}, "192.0.2.1, 10.0.0.1", 0},
		"no header":       {options{}, "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			test.options.Policy = "llm"
			log := logAfterTwoRequests(t, test.forwardedFor, test.options)
			assert.Equal(t, "warnings", strings.Count(log, "not come from a trusted proxy"), test.warnings)
		})
	}
}

func TestARequestThatCountsTwiceCausesOneWarning(t *testing.T) {
	free := func(*http.Request) tidegate.Cost { return tidegate.Units(0) }
	tokens := func(*http.Request) tidegate.Cost { return tidegate.ByUnit{"tokens": 1} }
	for name, test := range map[string]struct {
		inner    options
		warnings int
	}{
		"the same key":   {options{Policy: "llm", Cost: tokens}, 1},
		"another key":    {options{Policy: "llm", Key: newKey}, 0},
		"another policy": {options{Policy: "jobs"}, 0},
		"no cost":        {options{Policy: "llm", Cost: free}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			log := logAfterTwoRequests(t, "", test.inner, options{Policy: "llm"})
			assert.Equal(t, "warnings", strings.Count(log, "counted one request twice"), test.warnings)
		})
	}
}
