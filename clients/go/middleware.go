package tidegate

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"sync"

	"github.com/felixge/httpsnoop"
)

// MiddlewareOptions configure [Client.Middleware].
type MiddlewareOptions = Guard[*http.Request]

// Middleware limits the requests of a handler. A request holds its permits until the handler returns. A mistake is
// logged, and answered with status 500. Middleware panics if an option is wrong.
func (c *Client) Middleware(options MiddlewareOptions) func(http.Handler) http.Handler {
	options.MustBeValid()
	if options.Denied == nil {
		options.Denied = writeDenial
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			peer := Peer{r.RemoteAddr, r.Header.Values("X-Forwarded-For")}
			err := options.Serve(r.Context(), c, r, peer, func(ctx context.Context, decision Decision) {
				if decision.Allowed {
					respond(ctx, w, r, decision, next)
					return
				}
				w.Header().Set("Cache-Control", "no-store")
				respond(ctx, w, r, decision, options.Denied)
			})
			if err != nil && r.Context().Err() != nil {
				http.Error(w, "The request ended before it was allowed.", http.StatusServiceUnavailable)
			} else if err != nil {
				http.Error(w, "The rate limiter failed.", http.StatusInternalServerError)
			}
		})
	}
}

func respond(ctx context.Context, w http.ResponseWriter, r *http.Request, decision Decision, next http.Handler) {
	inner := r.WithContext(ctx)
	defer copyBack(r, inner)
	for name, value := range decision.Headers {
		w.Header().Add(name, value)
	}
	if !decision.Allowed {
		// The denying limit goes first, because some clients read only the first item.
		slices.Reverse(w.Header().Values("RateLimit"))
		slices.Reverse(w.Header().Values("RateLimit-Policy"))
	}
	var once sync.Once
	hadInterim := false
	begin := func() {
		once.Do(func() {
			copyBack(r, inner)
			for name, value := range decision.Headers {
				// A ReverseProxy clears all headers after an interim response, such as 100 Continue.
				if hadInterim && !slices.Contains(w.Header().Values(name), value) {
					w.Header().Add(name, value)
				}
			}
		})
	}
	next.ServeHTTP(watch(w, func(status int) {
		if status >= http.StatusOK || status == http.StatusSwitchingProtocols {
			begin()
		} else {
			hadInterim = true
		}
	}), inner)
	begin()
}

// watch calls before with a status, before anything is written. Its writer has the same optional interfaces as w.
func watch(w http.ResponseWriter, before func(status int)) http.ResponseWriter {
	return httpsnoop.Wrap(w, httpsnoop.Hooks{
		WriteHeader: func(next httpsnoop.WriteHeaderFunc) httpsnoop.WriteHeaderFunc {
			return func(status int) { before(status); next(status) }
		},
		Write: func(next httpsnoop.WriteFunc) httpsnoop.WriteFunc {
			return func(part []byte) (int, error) { before(http.StatusOK); return next(part) }
		},
		ReadFrom: func(next httpsnoop.ReadFromFunc) httpsnoop.ReadFromFunc {
			return func(body io.Reader) (int64, error) { before(http.StatusOK); return next(body) }
		},
		Flush: func(next httpsnoop.FlushFunc) httpsnoop.FlushFunc {
			return func() { before(http.StatusOK); next() }
		},
		Hijack: func(next httpsnoop.HijackFunc) httpsnoop.HijackFunc {
			return func() (net.Conn, *bufio.ReadWriter, error) { before(http.StatusOK); return next() }
		},
	})
}

var wildcard = regexp.MustCompile(`\{([^}.$]+)`)

// copyBack gives a request the changes that handlers have made to its copy. The server removes the files of an upload
// by MultipartForm, and outer loggers read the rest. It writes only changed fields: a goroutine may read the others.
func copyBack(outer, inner *http.Request) {
	if outer.Pattern != inner.Pattern {
		for _, match := range wildcard.FindAllStringSubmatch(inner.Pattern, -1) {
			outer.SetPathValue(match[1], inner.PathValue(match[1]))
		}
	}
	if outer.Form == nil && inner.Form != nil {
		outer.Form, outer.PostForm = inner.Form, inner.PostForm
	}
	update(&outer.Pattern, inner.Pattern)
	update(&outer.MultipartForm, inner.MultipartForm)
	update(&outer.RemoteAddr, inner.RemoteAddr)
	update(&outer.Method, inner.Method)
	update(&outer.Host, inner.Host)
	update(&outer.URL, inner.URL)
}

func update[T comparable](field *T, value T) {
	if *field != value {
		*field = value
	}
}
