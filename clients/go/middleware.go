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
			respond := func(ctx context.Context, decision Decision) {
				addHeaders(w.Header(), decision)
				handler := next
				if !decision.Allowed {
					handler = options.Denied
				}
				serveWithContext(ctx, w, r, handler, decision.Headers)
			}

			peer := Peer{Address: r.RemoteAddr, ForwardedFor: r.Header.Values("X-Forwarded-For")}
			if err := options.Serve(r.Context(), c, r, peer, respond); err != nil {
				writeFailure(w, r)
			}
		})
	}
}

func writeFailure(w http.ResponseWriter, r *http.Request) {
	if r.Context().Err() != nil {
		http.Error(w, "The request ended before it was allowed.", http.StatusServiceUnavailable)
		return
	}
	http.Error(w, "The rate limiter failed.", http.StatusInternalServerError)
}

func addHeaders(header http.Header, decision Decision) {
	if !decision.Allowed {
		header.Set("Cache-Control", "no-store")
	}
	for name, value := range decision.Headers {
		header.Add(name, value)
	}

	if !decision.Allowed {
		// Outer middlewares may have added limits. The denying one goes first, because some clients read only that.
		slices.Reverse(header.Values("RateLimit"))
		slices.Reverse(header.Values("RateLimit-Policy"))
	}
}

// serveWithContext passes a copy of r with ctx to the handler. Before the final response begins, it copies the
// handler's changes back to r, and restores the rate-limit headers if they may have been lost.
func serveWithContext(
	ctx context.Context, w http.ResponseWriter, r *http.Request, handler http.Handler, headers map[string]string,
) {
	inner := r.WithContext(ctx)
	defer copyBack(r, inner)

	hadInterimResponse := false
	beforeFinalResponse := sync.OnceFunc(func() {
		copyBack(r, inner)
		// A ReverseProxy clears all headers after an interim response, such as 100 Continue.
		if hadInterimResponse {
			addMissingHeaders(w.Header(), headers)
		}
	})

	watched := beforeWriting(w, func(status int) {
		if status < http.StatusOK && status != http.StatusSwitchingProtocols {
			hadInterimResponse = true
			return
		}
		beforeFinalResponse()
	})
	handler.ServeHTTP(watched, inner)
	beforeFinalResponse() // in case the handler has written nothing
}

func addMissingHeaders(header http.Header, wanted map[string]string) {
	for name, value := range wanted {
		if !slices.Contains(header.Values(name), value) {
			header.Add(name, value)
		}
	}
}

// beforeWriting returns a writer that calls hook before anything is written. It has the same optional interfaces as w.
func beforeWriting(w http.ResponseWriter, hook func(status int)) http.ResponseWriter {
	return httpsnoop.Wrap(w, httpsnoop.Hooks{
		WriteHeader: func(next httpsnoop.WriteHeaderFunc) httpsnoop.WriteHeaderFunc {
			return func(status int) { hook(status); next(status) }
		},
		Write: func(next httpsnoop.WriteFunc) httpsnoop.WriteFunc {
			return func(p []byte) (int, error) { hook(http.StatusOK); return next(p) }
		},
		ReadFrom: func(next httpsnoop.ReadFromFunc) httpsnoop.ReadFromFunc {
			return func(body io.Reader) (int64, error) { hook(http.StatusOK); return next(body) }
		},
		Flush: func(next httpsnoop.FlushFunc) httpsnoop.FlushFunc {
			return func() { hook(http.StatusOK); next() }
		},
		Hijack: func(next httpsnoop.HijackFunc) httpsnoop.HijackFunc {
			return func() (net.Conn, *bufio.ReadWriter, error) { hook(http.StatusOK); return next() }
		},
	})
}

// wildcard captures the name in "{id}" or "{path...}", in a pattern of http.ServeMux.
var wildcard = regexp.MustCompile(`\{([^}.$]+)`)

// copyBack gives a request the changes that handlers have made to its copy. The server removes the files of an upload
// by MultipartForm, and outer loggers read the rest. It writes only changed fields: a goroutine may read the others.
func copyBack(outer, inner *http.Request) {
	if outer.Pattern != inner.Pattern {
		for _, match := range wildcard.FindAllStringSubmatch(inner.Pattern, -1) {
			name := match[1]
			outer.SetPathValue(name, inner.PathValue(name))
		}
	}
	if outer.Form == nil && inner.Form != nil {
		outer.Form, outer.PostForm = inner.Form, inner.PostForm
	}

	setIfChanged(&outer.Pattern, inner.Pattern)
	setIfChanged(&outer.MultipartForm, inner.MultipartForm)
	setIfChanged(&outer.RemoteAddr, inner.RemoteAddr)
	setIfChanged(&outer.Method, inner.Method)
	setIfChanged(&outer.Host, inner.Host)
	setIfChanged(&outer.URL, inner.URL)
}

func setIfChanged[T comparable](field *T, value T) {
	if *field != value {
		*field = value
	}
}
