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

	// Each step continues with the counts of the earlier ones.
	steps := []struct {
		name       string
		path       string
		wantStatus int
	}{
		{name: "a cost of 3 uses up the limit", path: "/a", wantStatus: statusAllowed},
		{name: "the same key is denied", path: "/a", wantStatus: http.StatusTooManyRequests},
		{name: "a skipped request passes", path: "/a?skip=1", wantStatus: statusAllowed},
		{name: "another key has its own count", path: "/b?plan=pro", wantStatus: statusAllowed},
		{name: "its plan has room for more", path: "/b?plan=pro", wantStatus: statusAllowed},
	}
	for _, step := range steps {
		assert.Equal(t, step.name+": status", get(t.Context(), limit, step.path).Code, step.wantStatus)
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
	assert.True(t, "has Retry-After", denial.Header().Get("Retry-After") != "")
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

	tests := []struct {
		name     string
		respond  func(http.ResponseWriter)
		wantBody string
	}{
		{
			name:    "with a panic",
			respond: func(http.ResponseWriter) { panic("failed") },
		},
		{
			name:    "with only a status",
			respond: func(w http.ResponseWriter) { w.WriteHeader(http.StatusNotFound) },
		},
		{
			name: "after an interim response",
			respond: func(w http.ResponseWriter) {
				w.WriteHeader(http.StatusEarlyHints)
				w.WriteHeader(http.StatusServiceUnavailable)
			},
		},
		{
			name: "after using the optional interfaces of the writer",
			respond: func(w http.ResponseWriter) {
				w.(http.Flusher).Flush()
				err := http.NewResponseController(w).SetWriteDeadline(time.Time{})
				fmt.Fprint(w, "error: ", err)
			},
			wantBody: "error: <nil>",
		},
		{
			name: "on a hijacked connection",
			respond: func(w http.ResponseWriter) {
				conn, _, _ := http.NewResponseController(w).Hijack()
				fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\nhijacked")
				t.Cleanup(func() { conn.Close() })
			},
			wantBody: "hijacked",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { test.respond(w) })

			body := fetchBody(t, limit(handler))

			assert.Equal(t, "body", body, test.wantBody)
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
