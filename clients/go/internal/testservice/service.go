// Package testservice connects a test to the real service at TIDEGATE_URL, through a proxy that the test controls.
package testservice

import (
	"bytes"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"tidegate"
)

// Service is the proxy, with a client that calls it.
type Service struct {
	*httptest.Server
	Client  *tidegate.Client
	Log     bytes.Buffer // of the client
	hooks   chan func()
	settled chan struct{}
}

// Start starts the proxy for the time of a test.
func Start(t *testing.T) *Service {
	url := os.Getenv("TIDEGATE_URL")
	if url == "" {
		t.Fatal("no service: run npm run test:outside -- test/outside/clients/go.test.ts")
	}
	s := &Service{hooks: make(chan func(), 1), settled: make(chan struct{}, 100)}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		response, err := http.Post(url+r.URL.Path, "application/json", bytes.NewReader(body))
		if err != nil {
			panic(err)
		}
		defer response.Body.Close()
		select {
		case hook := <-s.hooks:
			hook()
		default:
		}
		var batch struct{ Calls []struct{ Method string } }
		if json.Unmarshal(body, &batch) == nil && len(batch.Calls) == 1 && batch.Calls[0].Method == "settle" {
			select {
			case s.settled <- struct{}{}:
			default:
			}
		}
		_, _ = io.Copy(w, response.Body)
	}))
	t.Cleanup(s.Close)
	var err error
	s.Client, err = tidegate.New(tidegate.Options{
		URLs:    []string{s.URL},
		Timeout: time.Minute,
		Logger:  slog.New(slog.NewTextHandler(&s.Log, nil)),
	})
	Equal(t, err, nil)
	return s
}

// BeforeNextAnswer runs hook once, after the service has carried out the next call.
func (s *Service) BeforeNextAnswer(hook func()) { s.hooks <- hook }

// AwaitSettlement waits until the service has carried out the next settlement.
func (s *Service) AwaitSettlement(t *testing.T) {
	t.Helper()
	select {
	case <-s.settled:
	case <-time.After(time.Minute):
		t.Fatal("no settlement")
	}
}

// Equal ends the test unless the values are equal.
func Equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}
