package main

// Our middleware must not change what a handler can do in Go. Each feature is a handler that uses something of
// net/http. It is called with and without the middleware, through a recorder, HTTP/1.1 and HTTP/2, and the two
// responses must be equal but for our headers. ../go.test.ts starts the service, and runs this test.

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// has reports whether the writer implements an optional interface.
func has[T any](w http.ResponseWriter) bool {
	_, ok := w.(T)
	return ok
}

var features = map[string]http.HandlerFunc{
	"optional interfaces": func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, has[http.Flusher](w), has[http.Hijacker](w), has[io.ReaderFrom](w), has[http.Pusher](w),
			has[io.StringWriter](w), has[http.CloseNotifier](w))
	},
	"ResponseController": func(w http.ResponseWriter, _ *http.Request) {
		c, never := http.NewResponseController(w), time.Time{}
		fmt.Fprint(w, c.SetReadDeadline(never), c.SetWriteDeadline(never), c.EnableFullDuplex(), c.Flush())
	},
	"ReaderFrom": func(w http.ResponseWriter, _ *http.Request) {
		io.Copy(w, io.LimitReader(strings.NewReader(text), 9999))
	},
	"a file": func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, "go.mod") },
	"trailers": func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Trailer", "Sum")
		w.Write(must(io.ReadAll(r.Body)))
		w.Header().Set("Sum", "7")
		w.Header().Set(http.TrailerPrefix+"Late", r.Trailer.Get("Sent"))
	},
	"early hints, as a ReverseProxy sends them": func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusEarlyHints)
		clear(w.Header())
	},
	"a panic": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	"a changed request": func(_ http.ResponseWriter, r *http.Request) {
		r.RemoteAddr, r.Host = "192.0.2.1", "shop.example"
	},
}

// newRequest has a body only if the handler reads it. Otherwise the upload would race with the response.
func newRequest(url, feature string) *http.Request {
	request := must(http.NewRequest(http.MethodGet, url, nil))
	request.RemoteAddr = "127.0.0.1:1"
	if feature == "trailers" {
		request.Method, request.Trailer = http.MethodPost, http.Header{"Sent": {"yes"}}
		request.Body = io.NopCloser(strings.NewReader("tide"))
	}
	return request
}

// A caller sends the request of a feature to a handler. It returns nil if the handler has aborted.
type caller func(handler http.Handler, feature string) *http.Response

// overNetwork calls through a real server with TLS, which speaks "h1" or "h2".
func overNetwork(protocol string) caller {
	return func(handler http.Handler, feature string) *http.Response {
		server := httptest.NewUnstartedServer(handler)
		server.EnableHTTP2 = protocol == "h2"
		server.StartTLS()
		defer server.Close()
		response, err := server.Client().Do(newRequest(server.URL, feature))
		if err != nil {
			return nil
		}
		// Read the body before the server closes.
		response.Body = io.NopCloser(strings.NewReader(string(must(io.ReadAll(response.Body)))))
		return response
	}
}

func record(handler http.Handler, feature string) *http.Response {
	// The feature "a panic" aborts on purpose.
	defer func() { recover() }()
	recorder := httptest.NewRecorder()
	handler.ServeHTTP(recorder, newRequest("/", feature))
	return recorder.Result()
}

// describe returns everything but our headers, and whether the response lacks them.
func describe(response *http.Response) (string, bool) {
	if response == nil {
		return "aborted", false
	}
	lacksOurs := response.Header.Get("RateLimit") == ""
	maps.DeleteFunc(response.Header, func(name string, _ []string) bool {
		return name == "Date" || strings.Contains(name, "Ratelimit")
	})
	body := string(must(io.ReadAll(response.Body)))
	return fmt.Sprint(response.Status, response.Header, body, response.Trailer), lacksOurs
}

var callers = map[string]caller{"recorder": record, "h1": overNetwork("h1"), "h2": overNetwork("h2")}

// outerMiddleware runs around ours. The logger must see what "a changed request" did to the request.
var outerMiddleware = map[string]func(http.Handler) http.Handler{
	"a logger": func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next.ServeHTTP(w, r)
			if r.RemoteAddr == "192.0.2.1" {
				fmt.Fprint(w, r.Host)
			}
		})
	},
	"TimeoutHandler": func(next http.Handler) http.Handler { return http.TimeoutHandler(next, time.Hour, "") },
}

func TestFeatures(t *testing.T) {
	for _, policy := range []string{"rate", "permits"} {
		for name, feature := range features {
			limited := limit(policy, feature)
			for caller, call := range callers {
				for wrapper, wrap := range outerMiddleware {
					want, _ := describe(call(wrap(feature), name))
					if (want == "aborted") != (name == "a panic") {
						t.Errorf("%s, %s, in %s: without a limit, got %.300s", name, caller, wrapper, want)
					}
					if got, lacksOurs := describe(call(wrap(limited), name)); got != want || lacksOurs {
						t.Errorf("%s, %s, %s, in %s: lacks our headers: %v\ngot  %.300s\nwant %.300s",
							policy, name, caller, wrapper, lacksOurs, got, want)
					}
				}
			}
		}
	}
}
