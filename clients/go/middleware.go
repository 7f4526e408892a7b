package tidegate

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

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
			err := options.Serve(r.Context(), c, r, peer, func(ctx context.Context, decision Decision) Settlement {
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

func respond(w http.ResponseWriter, r *http.Request, decision Decision, next http.Handler) Settlement {
	for name, value := range decision.Headers {
		w.Header().Add(name, value)
	}
	if !decision.Allowed {
		w.Header().Set("Content-Type", "application/problem+json")
		w.Header().Set("Cache-Control", "no-store")
		w.WriteHeader(decision.Denial.Status)
		_ = json.NewEncoder(w).Encode(decision.Denial)
		return Settlement{}
	}
	// The latency ends when the response begins, or a slow reader would lower an adaptive limit.
	started := time.Now()
	latency := sync.OnceValue(func() time.Duration { return time.Since(started) })
	// The writer of httpsnoop has the same optional interfaces as w, such as Flusher and Hijacker.
	w = httpsnoop.Wrap(w, httpsnoop.Hooks{
		Write: func(next httpsnoop.WriteFunc) httpsnoop.WriteFunc {
			return func(part []byte) (int, error) { latency(); return next(part) }
		},
		ReadFrom: func(next httpsnoop.ReadFromFunc) httpsnoop.ReadFromFunc {
			return func(body io.Reader) (int64, error) { latency(); return next(body) }
		},
		Flush: func(next httpsnoop.FlushFunc) httpsnoop.FlushFunc { return func() { latency(); next() } },
		Hijack: func(next httpsnoop.HijackFunc) httpsnoop.HijackFunc {
			return func() (net.Conn, *bufio.ReadWriter, error) { latency(); return next() }
		},
	})
	status := httpsnoop.CaptureMetrics(next, w, r).Code
	return Settlement{Outcome: outcomeOf(r, status), Latency: latency()}
}

func outcomeOf(r *http.Request, status int) Outcome {
	switch {
	case status == http.StatusTooManyRequests, status == http.StatusServiceUnavailable,
		status == http.StatusGatewayTimeout:
		return Overload
	case status >= http.StatusBadRequest, r.Context().Err() != nil:
		return Other
	}
	return Success
}
