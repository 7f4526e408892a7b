// The rows of docs/coming-from/httprate.md. ../httprate.test.ts starts the service.
package rows

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-chi/httprate"

	"tidegate"
)

type (
	limit   = func(http.Handler) http.Handler
	options = tidegate.MiddlewareOptions
)

var service = os.Getenv("TIDEGATE_URL")

// theirs allows two requests an hour, as the policy "api" does.
func theirs(key string, options ...httprate.Option) limit {
	return httprate.LimitBy(2, time.Hour, httprate.Key(key), options...)
}

func ours(url, key string, own options) limit {
	client, _ := tidegate.New(tidegate.Options{URLs: []string{url}, Timeout: time.Minute})
	own.Key = func(*http.Request) string { return key }
	return client.Middleware(own)
}

func get(through limit, address string) *httptest.ResponseRecorder {
	recorder, request := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
	request.RemoteAddr = address + ":1"
	through(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(recorder, request)
	return recorder
}

// statuses sends one request through each middleware, each from another address.
func statuses(limits ...limit) (all []int) {
	for at, one := range limits {
		all = append(all, get(one, fmt.Sprint("192.0.2.", at)).Code)
	}
	return all
}

// denial sends requests until one is denied, and returns its response.
func denial(through limit) (response *httptest.ResponseRecorder) {
	for response == nil || response.Code == http.StatusOK {
		response = get(through, "192.0.2.1")
	}
	return response
}

// expect compares the printed form of a value, such as "[200 429]".
func expect(t *testing.T, got any, want string) {
	t.Helper()
	if fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestTwoMiddlewares(t *testing.T) {
	first, second := theirs("two"), theirs("two")
	expect(t, statuses(first, first, first, second), "[200 200 429 200]")

	first, second = ours(service, "two", options{Policy: "api"}), ours(service, "two", options{Policy: "api"})
	expect(t, statuses(first, first, first, second), "[200 200 429 429]")
}

func TestAnEmptyKey(t *testing.T) {
	one := theirs("")
	expect(t, statuses(one, one, one), "[200 200 429]")

	one = ours(service, "", options{Policy: "api"})
	expect(t, statuses(one, one, one), "[200 200 200]")
}

type brokenCounter struct{ httprate.LimitCounter }

func (brokenCounter) Get(string, time.Time, time.Time) (int, int, error) {
	return 0, 0, errors.New("no connection")
}

func TestAnOutage(t *testing.T) {
	broken := httprate.WithLimitCounter(brokenCounter{httprate.NewLocalLimitCounter(time.Hour)})
	expect(t, get(theirs("out", broken), "192.0.2.0").Code, "428")

	const closedPort = "http://127.0.0.1:1"
	expect(t, get(ours(closedPort, "out", options{Policy: "api"}), "192.0.2.1").Code, "200")
}

func TestRetryAfter(t *testing.T) {
	// obey waits as long as a denial says, and returns the status of the next request.
	obey := func(one limit) int {
		wait, _ := time.ParseDuration(denial(one).Header().Get("Retry-After") + "s")
		time.Sleep(wait)
		return get(one, "192.0.2.1").Code
	}

	synctest.Test(t, func(t *testing.T) {
		expect(t, denial(theirs("wait")).Header().Get("Retry-After"), "3600")
		expect(t, obey(theirs("wait")), "429")
	})

	expect(t, obey(ours(service, "wait", options{Policy: "brief"})), "200")
}

func TestHeadersAndBody(t *testing.T) {
	describe := func(one limit) (found []string) {
		headers := denial(one).Header()
		for _, name := range []string{
			"X-RateLimit-Limit", "X-RateLimit-Remaining", "X-RateLimit-Reset", "RateLimit", "RateLimit-Policy",
		} {
			if headers.Get(name) != "" {
				found = append(found, name)
			}
		}
		return append(found, headers.Get("Content-Type"))
	}

	expect(t, describe(theirs("form")),
		"[X-RateLimit-Limit X-RateLimit-Remaining X-RateLimit-Reset text/plain; charset=utf-8]")
	expect(t, describe(ours(service, "form", options{Policy: "api"})),
		"[RateLimit RateLimit-Policy application/problem+json]")
}

func TestAnOwnDenialAndACost(t *testing.T) {
	teapot := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }
	plain := theirs("own", httprate.WithLimitHandler(teapot))
	one := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			plain(next).ServeHTTP(w, r.WithContext(httprate.WithIncrement(r.Context(), 2)))
		})
	}
	expect(t, statuses(one, one), "[200 418]")

	two := func(*http.Request) tidegate.Cost { return tidegate.Units(2) }
	one = ours(service, "own", options{Policy: "api", Denied: teapot, Cost: two})
	expect(t, statuses(one, one), "[200 418]")
}
