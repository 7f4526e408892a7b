// The driver of the Go client for clients/cases.yaml. clients/README.md describes its steps.
package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"tidegate"
)

type step struct {
	Do, Token, CA, Cert, Key, Policy, Inner, Plan, ID string
	URL                                               []string
	OnServiceFailure                                  tidegate.FailureMode
	DeadlineMs, TTLMs                                 time.Duration
	ExpectedClients, Count, TrustProxy, IPv6Prefix    int
	Cost, Used                                        json.RawMessage
}

type fields map[string]any

// lineCounter counts the records of a logger.
type lineCounter struct{ atomic.Int64 }

func (c *lineCounter) Write(line []byte) (int, error) {
	c.Add(int64(bytes.Count(line, []byte("level=WARN"))))
	return len(line), nil
}

var (
	client      *tidegate.Client
	reservation *tidegate.Reservation
	warnings    *lineCounter
	release     = make(chan struct{})
)

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for input.More() {
		var s step
		must(0, input.Decode(&s))
		result, err := take(context.Background(), s)
		if err != nil {
			result = fields{"error": err.Error()}
		}
		must(0, output.Encode(result))
	}
}

func take(ctx context.Context, s step) (result fields, err error) {
	request := tidegate.Request{
		Policy: s.Policy, Key: s.Key, Cost: costOf(s.Cost), Plan: s.Plan, ID: s.ID, TTL: s.TTLMs * time.Millisecond,
	}
	switch s.Do {
	case "open":
		return fields{}, open(s)
	case "ping":
		return fields{}, client.Ping(ctx)
	case "check":
		decision, err := client.Check(ctx, request)
		return fieldsOf(decision), err
	case "reserve":
		if reservation, err = client.Reserve(ctx, request); err != nil {
			return nil, err
		}
		return fieldsOf(reservation.Decision), nil
	case "settle":
		settled, err := reservation.Settle(ctx, tidegate.Settlement{Used: costOf(s.Used)})
		return fields{"settled": settled}, err
	case "burst":
		var admitted atomic.Int64
		var group sync.WaitGroup
		for range s.Count {
			group.Go(func() {
				if must(client.Check(ctx, request)).Allowed {
					admitted.Add(1)
				}
			})
		}
		group.Wait()
		return fields{"admitted": admitted.Load()}, nil
	case "warnings":
		return fields{"count": warnings.Load()}, nil
	case "serve":
		return fields{"port": serve(s)}, nil
	case "release":
		release <- struct{}{}
		return fields{}, nil
	}
	return nil, fmt.Errorf("unknown step %q", s.Do)
}

func open(s step) (err error) {
	config := &tls.Config{}
	if s.CA != "" {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(s.CA)))
	}
	if s.Cert != "" {
		config.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(s.Cert, s.Key))}
	}
	warnings = &lineCounter{}
	client, err = tidegate.New(tidegate.Options{
		URLs:             s.URL,
		Token:            s.Token,
		TLS:              config,
		Deadline:         s.DeadlineMs * time.Millisecond,
		OnServiceFailure: s.OnServiceFailure,
		ExpectedClients:  s.ExpectedClients,
		Logger:           slog.New(slog.NewTextHandler(warnings, nil)),
	})
	return err
}

func serve(s step) int {
	routes := http.NewServeMux()
	routes.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		decision, _ := tidegate.FromContext(r.Context())
		fmt.Fprint(w, decision.Key)
	})
	routes.HandleFunc("/fail", func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
	})
	routes.HandleFunc("/hold", func(w http.ResponseWriter, _ *http.Request) {
		must(0, http.NewResponseController(w).Flush())
		<-release
	})
	limit := client.Middleware(tidegate.MiddlewareOptions{
		Policy:     s.Policy,
		Cost:       func(*http.Request) tidegate.Cost { return costOf(s.Cost) },
		TrustProxy: s.TrustProxy,
		IPv6Prefix: s.IPv6Prefix,
	})
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	var handler http.Handler = routes
	if s.Inner != "" {
		handler = client.Middleware(tidegate.MiddlewareOptions{Policy: s.Inner})(routes)
	}
	go http.Serve(listener, limit(handler))
	return listener.Addr().(*net.TCPAddr).Port
}

func costOf(text json.RawMessage) tidegate.Cost {
	var units tidegate.Units
	var amounts tidegate.ByUnit
	if json.Unmarshal(text, &units) == nil {
		return units
	}
	if json.Unmarshal(text, &amounts) == nil {
		return amounts
	}
	return nil
}

func fieldsOf(d tidegate.Decision) fields {
	result := fields{
		"allowed": d.Allowed, "source": d.Source, "limitName": d.LimitName, "limit": d.Limit, "remaining": d.Remaining,
	}
	if d.RetryAfter != tidegate.Never {
		result["retryAfterMs"] = d.RetryAfter.Milliseconds()
	}
	return result
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
