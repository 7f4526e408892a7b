package tidegate

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"tidegate/internal/httpwrap"
)

// MiddlewareOptions configure [Client.Middleware].
type MiddlewareOptions = Guard[*http.Request]

// Middleware limits the requests of a handler. A request holds its permits until the handler returns. An error, such
// as an unknown policy, is logged and results in status 500. Middleware panics if an option is wrong.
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
				httpwrap.Serve(ctx, w, r, handler, decision.Headers)
			}

			peer := Peer{
				Address:      r.RemoteAddr,
				ForwardedFor: r.Header.Values("X-Forwarded-For"),
				Header:       r.Header.Values,
				Path:         originalPath(r),
			}
			if err := options.Serve(r.Context(), c, r, peer, respond); err != nil {
				writeFailure(w, r)
			}
		})
	}
}

// originalPath returns the path that the proxy has seen, even if a handler such as http.StripPrefix has changed r.URL.
func originalPath(r *http.Request) string {
	escaped, _, _ := strings.Cut(r.RequestURI, "?")
	path, err := url.PathUnescape(escaped)
	if err != nil || !strings.HasPrefix(path, "/") {
		return r.URL.Path
	}
	return path
}

// writeFailure responds to a request that could not be decided, or whose client has left.
func writeFailure(w http.ResponseWriter, r *http.Request) {
	if r.Context().Err() != nil {
		http.Error(w, "The request ended before it was allowed.", http.StatusServiceUnavailable)
		return
	}
	http.Error(w, "The rate limiter failed.", http.StatusInternalServerError)
}

// addHeaders adds the rate-limit headers of a decision to those of outer middlewares.
func addHeaders(header http.Header, decision Decision) {
	if !decision.Allowed {
		header.Set("Cache-Control", "no-store")
	}
	for name, value := range decision.Headers {
		header.Add(name, value)
	}

	if !decision.Allowed {
		// The denying limit goes first, because some clients read only that. Values returns the header's own slice.
		slices.Reverse(header.Values("RateLimit"))
		slices.Reverse(header.Values("RateLimit-Policy"))
	}
}
