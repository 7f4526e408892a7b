// Package testservice connects a test to the real service at TIDEGATE_URL, through a proxy that the test controls.
// test/outside/clients/go.test.ts starts that service, and defines its policies.
package testservice

import (
	"bytes"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"tidegate"
)

// Further settlements are not recorded until a test awaits some.
const maxUnawaitedSettlements = 100

// A Service is the proxy, with a client that calls it.
type Service struct {
	*httptest.Server
	Client *tidegate.Client
	Log    bytes.Buffer // of the client

	upstreamURL string
	nextHook    chan func()
	settlements chan struct{}
}

// Start starts the proxy for the time of a test.
func Start(t *testing.T) *Service {
	t.Helper()
	s := &Service{
		upstreamURL: os.Getenv("TIDEGATE_URL"),
		nextHook:    make(chan func(), 1),
		settlements: make(chan struct{}, maxUnawaitedSettlements),
	}
	if s.upstreamURL == "" {
		t.Fatal("no service: run npm run test:outside -- test/outside/clients/go.test.ts")
	}
	s.Server = httptest.NewServer(http.HandlerFunc(s.forward))
	t.Cleanup(s.Close)

	client, err := tidegate.New(tidegate.Options{
		URLs:    []string{s.URL},
		Timeout: time.Minute,
		Logger:  slog.New(slog.NewTextHandler(&s.Log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	s.Client = client
	return s
}

// BeforeNextAnswer runs hook once, after the service has carried out the next call.
func (s *Service) BeforeNextAnswer(hook func()) { s.nextHook <- hook }

// LoseNextAnswer breaks the connection after the service has carried out the next call.
func (s *Service) LoseNextAnswer() {
	s.BeforeNextAnswer(func() { panic(http.ErrAbortHandler) })
}

// AwaitSettlement waits until the service has carried out the next settlement.
func (s *Service) AwaitSettlement(t *testing.T) {
	t.Helper()
	select {
	case <-s.settlements:
	case <-time.After(time.Minute):
		t.Fatal("no settlement")
	}
}

func (s *Service) forward(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	response, err := http.Post(s.upstreamURL+r.URL.Path, "application/json", bytes.NewReader(body))
	if err != nil {
		panic(err)
	}
	defer response.Body.Close()

	select {
	case hook := <-s.nextHook:
		hook()
	default:
	}
	for range countSettlements(body) {
		select {
		case s.settlements <- struct{}{}:
		default:
		}
	}
	_, _ = io.Copy(w, response.Body)
}

func countSettlements(body []byte) int { return bytes.Count(body, []byte(`"method":"settle"`)) }
