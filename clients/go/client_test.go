package tidegate_test

// The behaviour that clients/cases.yaml cannot express. test/outside/clients/go.test.ts starts the service.

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"tidegate"
	"tidegate/internal/testservice"
)

func TestPlainCalls(t *testing.T) {
	client, ctx := testservice.Start(t).Client, t.Context()
	callModel := func() int64 { return 300 }
	err := func() error {
		user := tidegate.Request{Policy: "llm", Key: "user:42", Cost: tidegate.ByUnit{"tokens": 800}}
		team := tidegate.Request{Policy: "llm", Key: "team:7", Cost: user.Cost}
		turn, err := client.Schedule(ctx, time.Minute, user, team)
		if err != nil {
			return err
		}
		return turn.Run(ctx, func() error {
			_, err := turn.Settle(tidegate.Settlement{Used: tidegate.ByUnit{"tokens": callModel()}})
			return err
		})
	}()
	decision, _ := client.Check(ctx, tidegate.Request{Policy: "llm", Key: "user:42", Cost: tidegate.Units(0)})
	testservice.Equal(t, err, nil)
	testservice.Equal(t, decision.Remaining, 700)
}

func TestErrorsAreValues(t *testing.T) {
	service := testservice.Start(t)
	_, err := service.Client.Check(t.Context(), tidegate.Request{Policy: "misspelt", Key: "ada"})
	problem, ok := errors.AsType[*tidegate.Problem](err)
	testservice.Equal(t, ok && problem.Status == http.StatusNotFound, true)
	service.Close()
	testservice.Equal(t, errors.Is(service.Client.Ping(t.Context()), tidegate.ErrUnavailable), true)
}

func TestBinaryKeysStayDifferent(t *testing.T) {
	client := testservice.Start(t).Client
	for _, key := range []string{"\xff", "\xfe", "\uFFFD", `\udcff`, "\xc3", "é"} {
		reservation, err := client.Reserve(t.Context(), tidegate.Request{Policy: "jobs", Key: key})
		testservice.Equal(t, err == nil && reservation.Allowed && reservation.Source == "local", true)
		defer func() {
			receipt, _ := reservation.Settle(tidegate.Settlement{})
			testservice.Equal(t, receipt.Settled, true)
		}()
	}
}

func TestWrongOptionsAreNamed(t *testing.T) {
	urls := []string{"http://127.0.0.1:8080"}
	for name, options := range map[string]tidegate.Options{
		"URLs":             {URLs: []string{"127.0.0.1:8080"}},
		"Token":            {URLs: urls, Token: "secret\n"},
		"Timeout":          {URLs: urls, Timeout: 250},
		"OnServiceFailure": {URLs: urls, OnServiceFailure: "closed"},
		"ExpectedClients":  {URLs: urls, ExpectedClients: -1},
	} {
		_, err := tidegate.New(options)
		testservice.Equal(t, strings.Contains(fmt.Sprint(err), name+" must"), true)
	}
	_, err := tidegate.New(tidegate.Options{URLs: urls, Token: "${TOKEN}"})
	testservice.Equal(t, strings.Contains(fmt.Sprint(err), "has a placeholder"), true)
	for name, options := range map[string]tidegate.MiddlewareOptions{
		"Policy":     {},
		"TrustProxy": {Policy: "api", TrustProxy: -1},
		"IPv6Prefix": {Policy: "api", IPv6Prefix: 129},
	} {
		func() {
			defer func() { testservice.Equal(t, strings.Contains(fmt.Sprint(recover()), name+" must"), true) }()
			new(tidegate.Client).Middleware(options)
		}()
	}
}

func TestACallerThatLeavesIsNoFailureAndKeepsNoPermit(t *testing.T) {
	service := testservice.Start(t)
	request := tidegate.Request{Policy: "jobs", Key: rand.Text()}
	for range 7 {
		ctx, cancel := context.WithCancel(t.Context())
		service.BeforeNextAnswer(cancel)
		_, err := service.Client.Reserve(ctx, request)
		testservice.Equal(t, err, context.Canceled)
		service.AwaitSettlement(t)
	}
	decision, _ := service.Client.Check(t.Context(), request)
	testservice.Equal(t, fmt.Sprint(decision.Allowed, " ", decision.Source), "true local")
}

func TestATimeoutInABusyProcessIsADenial(t *testing.T) {
	service := testservice.Start(t)
	client, _ := tidegate.New(tidegate.Options{URLs: []string{service.URL}})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	service.BeforeNextAnswer(func() { <-ctx.Done() })
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for range 8 {
		go func() {
			for ctx.Err() == nil {
			}
		}()
	}
	decision, _ := client.Check(ctx, tidegate.Request{Policy: "api", Key: rand.Text()})
	testservice.Equal(t, fmt.Sprint(decision.Allowed, " ", decision.Source), "false overload")
}

// net/http repeats some requests if a connection that it has reused breaks.
func TestALostAnswerOnAReusedConnectionIsChargedOnce(t *testing.T) {
	service := testservice.Start(t)
	request := tidegate.Request{Policy: "api", Key: rand.Text()}
	testservice.Equal(t, service.Client.Ping(t.Context()), nil)
	service.BeforeNextAnswer(func() { panic(http.ErrAbortHandler) })
	lost, _ := service.Client.Check(t.Context(), request)
	next, _ := service.Client.Check(t.Context(), request)
	testservice.Equal(t, lost.Source, "fail-open")
	testservice.Equal(t, next.Remaining, 1)
}

func TestMiddlewareSettlesHoweverTheResponseEnds(t *testing.T) {
	service := testservice.Start(t)
	limit := service.Client.Middleware(tidegate.MiddlewareOptions{
		Policy: "jobs",
		Key:    func(*http.Request) string { return t.Name() },
	})
	for _, one := range []struct {
		body   string
		handle func(http.ResponseWriter)
	}{
		{"", func(http.ResponseWriter) { panic("failed") }},
		{"", func(w http.ResponseWriter) { w.WriteHeader(404) }},
		{"", func(w http.ResponseWriter) { w.WriteHeader(103); w.WriteHeader(503) }},
		{"<nil>", func(w http.ResponseWriter) {
			w.(http.Flusher).Flush()
			fmt.Fprint(w, http.NewResponseController(w).SetWriteDeadline(time.Time{}))
		}},
		{"hijacked", func(w http.ResponseWriter) {
			connection, _, _ := http.NewResponseController(w).Hijack()
			fmt.Fprint(connection, "HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\nhijacked")
			t.Cleanup(func() { connection.Close() })
		}},
	} {
		handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { one.handle(w) })
		server := httptest.NewUnstartedServer(limit(handler))
		server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
		server.Start()
		var body []byte
		if response, err := http.Get(server.URL); err == nil {
			body, _ = io.ReadAll(response.Body)
		}
		testservice.Equal(t, string(body), one.body)
		service.AwaitSettlement(t)
		server.Close()
	}
}

func status(ctx context.Context, limit func(http.Handler) http.Handler, path string) int {
	recorder := httptest.NewRecorder()
	limit(http.NotFoundHandler()).ServeHTTP(recorder, httptest.NewRequestWithContext(ctx, "GET", path, nil))
	return recorder.Code
}

func TestMiddlewareOptions(t *testing.T) {
	limit := testservice.Start(t).Client.Middleware(tidegate.MiddlewareOptions{
		Policy: "api",
		Key:    func(r *http.Request) string { return r.URL.Path },
		Cost:   func(*http.Request) tidegate.Cost { return tidegate.Units(3) },
		Plan:   func(r *http.Request) string { return r.FormValue("plan") },
		Skip:   func(r *http.Request) bool { return r.FormValue("skip") != "" },
	})
	var statuses []int
	for _, path := range []string{"/a", "/a", "/a?skip=1", "/b?plan=pro", "/b?plan=pro"} {
		statuses = append(statuses, status(t.Context(), limit, path))
	}
	testservice.Equal(t, fmt.Sprint(statuses), "[404 429 404 404 404]")
}

func TestARequestThatEndsInTheQueueIsNotAllowed(t *testing.T) {
	limit := testservice.Start(t).Client.Middleware(tidegate.MiddlewareOptions{Policy: "queue"})
	testservice.Equal(t, status(t.Context(), limit, "/"), http.StatusNotFound)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	testservice.Equal(t, status(ctx, limit, "/"), http.StatusServiceUnavailable)
}
