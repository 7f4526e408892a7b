package tidegate_test

// The middleware with the real service. Its policy "api" allows 3 requests, or 10 with the plan "pro". "jobs" has one
// permit, and "queue" delays the second request for an hour.

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"tidegate"
	"tidegate/internal/assert"
	"tidegate/internal/testservice"
)

// statusAllowed is the status of the handler behind the middleware. The middleware itself never sends it.
const statusAllowed = http.StatusNotFound

// get sends a request through a middleware.
func get(ctx context.Context, limit func(http.Handler) http.Handler, path string) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	limit(http.NotFoundHandler()).ServeHTTP(response, httptest.NewRequestWithContext(ctx, "GET", path, nil))
	return response
}

func TestMiddlewareOptions(t *testing.T) {
	limit := testservice.Start(t).Client.Middleware(tidegate.MiddlewareOptions{
		Policy: "api",
		Key:    func(r *http.Request) string { return r.URL.Path },
		Cost:   func(*http.Request) tidegate.Cost { return tidegate.Units(3) },
		Plan:   func(r *http.Request) string { return r.FormValue("plan") },
		Skip:   func(r *http.Request) bool { return r.FormValue("skip") != "" },
	})

	for _, step := range []struct {
		path string
		want int
	}{
		{"/a", statusAllowed},
		{"/a", http.StatusTooManyRequests},
		{"/a?skip=1", statusAllowed},
		{"/b?plan=pro", statusAllowed},
		{"/b?plan=pro", statusAllowed},
	} {
		assert.Equal(t, "status of "+step.path, get(t.Context(), limit, step.path).Code, step.want)
	}
}

func TestCustomLimitsAndACustomDenial(t *testing.T) {
	limit := testservice.Start(t).Client.Middleware(tidegate.MiddlewareOptions{
		Policy: "api",
		Key:    func(*http.Request) string { return t.Name() },
		Limits: func(*http.Request) []tidegate.Limit {
			return []tidegate.Limit{{"name": "credits", "algorithm": "sliding-log", "limit": 1, "window": "1d"}}
		},
		Denied: func(w http.ResponseWriter, r *http.Request) {
			decision, _ := tidegate.FromContext(r.Context())
			http.Error(w, "Buy "+decision.LimitName, http.StatusPaymentRequired)
		},
	})
	assert.Equal(t, "first status", get(t.Context(), limit, "/").Code, statusAllowed)

	denial := get(t.Context(), limit, "/")
	assert.Equal(t, "second status", denial.Code, http.StatusPaymentRequired)
	assert.Equal(t, "body", denial.Body.String(), "Buy credits\n")
	assert.Equal(t, "has Retry-After", denial.Header().Get("Retry-After") != "", true)
}

func TestARequestThatEndsInTheQueueIsNotAllowed(t *testing.T) {
	limit := testservice.Start(t).Client.Middleware(tidegate.MiddlewareOptions{Policy: "queue"})
	assert.Equal(t, "first status", get(t.Context(), limit, "/").Code, statusAllowed)

	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	assert.Equal(t, "second status", get(ctx, limit, "/").Code, http.StatusServiceUnavailable)
}

func TestWithoutTheService(t *testing.T) {
	statusWith := func(client *tidegate.Client) int {
		return get(t.Context(), client.Middleware(tidegate.MiddlewareOptions{Policy: "api"}), "/").Code
	}

	// docs/start/go.md quotes the next line.
	client, _ := tidegate.New(tidegate.Options{URLs: []string{"http://127.0.0.1:1"}, OnServiceFailure: tidegate.Allow})
	assert.Equal(t, "status under Allow", statusWith(client), statusAllowed)

	client, _ = tidegate.New(tidegate.Options{URLs: []string{"http://127.0.0.1:1"}, OnServiceFailure: tidegate.Deny})
	assert.Equal(t, "status under Deny", statusWith(client), http.StatusServiceUnavailable)
}

func TestMiddlewareSettlesHoweverTheResponseEnds(t *testing.T) {
	service := testservice.Start(t)
	limit := service.Client.Middleware(tidegate.MiddlewareOptions{
		Policy: "jobs",
		Key:    func(*http.Request) string { return t.Name() },
	})

	for _, test := range []struct {
		name     string
		respond  func(http.ResponseWriter)
		wantBody string
	}{
		{"panic", func(http.ResponseWriter) { panic("failed") }, ""},
		{"only a status", func(w http.ResponseWriter) { w.WriteHeader(http.StatusNotFound) }, ""},
		{"interim response", func(w http.ResponseWriter) {
			w.WriteHeader(http.StatusEarlyHints)
			w.WriteHeader(http.StatusServiceUnavailable)
		}, ""},
		{"optional interfaces", func(w http.ResponseWriter) {
			w.(http.Flusher).Flush()
			err := http.NewResponseController(w).SetWriteDeadline(time.Time{})
			fmt.Fprint(w, err)
		}, "<nil>"},
		{"hijack", func(w http.ResponseWriter) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\nhijacked")
			t.Cleanup(func() { conn.Close() })
		}, "hijacked"},
	} {
		t.Run(test.name, func(t *testing.T) {
			handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { test.respond(w) })
			assert.Equal(t, "body", fetchBody(t, limit(handler)), test.wantBody)
			service.AwaitSettlement(t)
		})
	}
}

// fetchBody calls a handler through a real server. The body is empty if the connection breaks.
func fetchBody(t *testing.T, handler http.Handler) string {
	server := httptest.NewUnstartedServer(handler)
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.Start()
	t.Cleanup(server.Close)

	response, err := http.Get(server.URL)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}
