package tidegate

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/felixge/httpsnoop"
)

// MiddlewareOptions configure [Client.Middleware].
type MiddlewareOptions = Guard[*http.Request]

// Middleware limits the requests of a handler. A request holds its permits until the handler returns. A mistake is
// logged, and answered with status 500. Middleware panics if an option is wrong.
func (c *Client) Middleware(options MiddlewareOptions) func(http.Handler) http.Handler {
	options.MustBeValid()
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			peer := Peer{r.RemoteAddr, r.Header.Values("X-Forwarded-For")}
			err := options.Serve(r.Context(), c, r, peer, func(ctx context.Context, decision Decision) Outcome {
				return respond(w, r.WithContext(ctx), decision, next)
			})
			if err != nil && r.Context().Err() != nil {
				http.Error(w, "The request ended before it was admitted.", http.StatusServiceUnavailable)
			} else if err != nil {
				http.Error(w, "The rate limiter failed.", http.StatusInternalServerError)
			}
		})
	}
}

func respond(w http.ResponseWriter, r *http.Request, decision Decision, next http.Handler) Outcome {
	for name, value := range decision.Headers {
		w.Header().Add(name, value)
	}
	if !decision.Allowed {
		w.Header().Set("Content-Type", "application/problem+json")
		w.Header().Set("Cache-Control", "no-store")
		w.WriteHeader(decision.Denial.Status)
		_ = json.NewEncoder(w).Encode(decision.Denial)
		return Other
	}
	// The writer of httpsnoop has the same optional interfaces as w, such as Flusher and Hijacker.
	switch status := httpsnoop.CaptureMetrics(next, w, r).Code; {
	case status == http.StatusTooManyRequests, status == http.StatusServiceUnavailable,
		status == http.StatusGatewayTimeout:
		return Overload
	case status >= http.StatusBadRequest, r.Context().Err() != nil:
		return Other
	}
	return Success
}
