package main

// The features that only Go has, with httptest: a recorder, HTTP/1.1 and HTTP/2.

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
		io.Copy(w, r.Body)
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

func newRequest(url string) *http.Request {
	request := must(http.NewRequest(http.MethodPost, url, io.NopCloser(strings.NewReader("tide"))))
	request.RemoteAddr, request.Trailer = "127.0.0.1:1", http.Header{"Sent": {"yes"}}
	return request
}

func serve(hasHTTP2 bool) func(http.Handler) *http.Response {
	return func(handler http.Handler) *http.Response {
		server := httptest.NewUnstartedServer(handler)
		server.EnableHTTP2 = hasHTTP2
		server.StartTLS()
		defer server.Close()
		response, err := server.Client().Do(newRequest(server.URL))
		if err != nil {
			return nil
		}
		response.Body = io.NopCloser(strings.NewReader(string(must(io.ReadAll(response.Body)))))
		return response
	}
}

func record(handler http.Handler) *http.Response {
	defer func() { recover() }()
	recorder := httptest.NewRecorder()
	handler.ServeHTTP(recorder, newRequest("/"))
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
	return fmt.Sprint(response.Status, response.Header, string(must(io.ReadAll(response.Body))), response.Trailer), lacksOurs
}

func TestFeatures(t *testing.T) {
	callers := map[string]func(http.Handler) *http.Response{"recorder": record, "h1": serve(false), "h2": serve(true)}
	outside := map[string]func(http.Handler) http.Handler{
		"a logger": func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				next.ServeHTTP(w, r)
				fmt.Fprint(w, r.RemoteAddr == "192.0.2.1", r.Host == "shop.example")
			})
		},
		"TimeoutHandler": func(next http.Handler) http.Handler { return http.TimeoutHandler(next, time.Hour, "") },
	}
	for _, policy := range []string{"rate", "permits"} {
		for name, feature := range features {
			limited := limit(policy, feature)
			for caller, call := range callers {
				for wrapper, wrap := range outside {
					want, _ := describe(call(wrap(feature)))
					if got, lacksOurs := describe(call(wrap(limited))); got != want || lacksOurs {
						t.Errorf("%s, %s, %s, in %s: lacks our headers: %v\ngot  %.300s\nwant %.300s",
							policy, name, caller, wrapper, lacksOurs, got, want)
					}
				}
			}
		}
	}
}
