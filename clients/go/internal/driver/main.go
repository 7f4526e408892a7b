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
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"tidegate"
)

type step struct {
	Do, Token, CA, Cert, Key, Policy, Inner, Plan, ID, Job string
	Limits                                                 []tidegate.Limit
	Requests                                               []step
	MaxWaitMs                                              *time.Duration
	URL                                                    []string
	OnServiceFailure                                       tidegate.FailureMode
	TimeoutMs, TTLMs, DurationMs                           time.Duration
	ExpectedClients, Count, Others, IPv6Prefix             int
	Cost, Used, TrustProxy                                 json.RawMessage
	tidegate.ResetOptions
}

type fields map[string]any

type job struct {
	result atomic.Pointer[fields]
	finish chan struct{}
	cancel context.CancelFunc
}

// lineCounter counts the records of a logger.
type lineCounter struct{ atomic.Int64 }

func (c *lineCounter) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("level=WARN")) && !bytes.Contains(line, []byte("too busy")) {
		c.Add(1)
	}
	return len(line), nil
}

var (
	client      *tidegate.Client
	reservation *tidegate.Reservation
	warnings    *lineCounter
	closed      atomic.Pointer[tidegate.Client]
	release     = make(chan struct{})
	jobs        = map[string]*job{}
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

func (s step) requests() (all []tidegate.Request) {
	if s.Requests == nil {
		s.Requests = []step{s}
	}
	for _, one := range s.Requests {
		all = append(all, tidegate.Request{
			Policy: one.Policy, Key: one.Key, Cost: costOf(one.Cost), Plan: one.Plan, Limits: one.Limits,
			ID: s.ID, TTL: s.TTLMs * time.Millisecond,
		})
	}
	return all
}

func take(ctx context.Context, s step) (result any, err error) {
	requests := s.requests()
	switch s.Do {
	case "open":
		return fields{}, open(s)
	case "ping":
		return fields{}, client.Ping(ctx)
	case "check":
		return decided(client.Check(ctx, requests...))
	case "peek":
		return decided(client.Peek(ctx, requests[0]))
	case "refund":
		return decided(client.Refund(ctx, requests[0]))
	case "reset":
		return fields{}, client.ResetWith(ctx, requests[0], s.ResetOptions)
	case "unblock":
		return fields{}, client.Unblock(ctx, requests[0])
	case "block":
		return fields{}, client.Block(ctx, requests[0], s.DurationMs*time.Millisecond)
	case "usage":
		all, err := client.Usage(ctx, requests...)
		if err == nil && s.Requests == nil {
			return plain(all[0]), nil
		}
		return plain(all), err
	case "reserve":
		if reservation, err = client.Reserve(ctx, requests...); err != nil {
			return nil, err
		}
		return fieldsOf(reservation.Decision), nil
	case "settle":
		receipt, err := reservation.Settle(settlementOf(s.Used))
		return plain(receipt), err
	case "extend":
		extended, err := reservation.Extend(ctx)
		return fields{"extended": extended}, err
	case "schedule":
		jobs[s.Job] = schedule(ctx, s)
		return fields{}, nil
	case "job":
		return jobs[s.Job].result.Load(), nil
	case "finish":
		close(jobs[s.Job].finish)
		return fields{}, nil
	case "cancel":
		jobs[s.Job].cancel()
		return fields{}, nil
	case "close":
		go closeClient(client, s.TimeoutMs*time.Millisecond)
		return fields{}, nil
	case "closed":
		return fields{"closed": closed.Load() == client}, nil
	case "burst":
		var allowed atomic.Int64
		var group sync.WaitGroup
		for index := range s.Count {
			request := requests[0]
			if s.Others > 0 && (index+1)%(s.Count/s.Others) == 0 {
				request.Key += fmt.Sprint(index)
			}
			group.Go(func() {
				if must(client.Check(ctx, request)).Allowed {
					allowed.Add(1)
				}
			})
		}
		group.Wait()
		return fields{"allowed": allowed.Load()}, nil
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

func schedule(ctx context.Context, s step) *job {
	own, maxWait := &job{finish: make(chan struct{})}, tidegate.Never
	own.result.Store(&fields{})
	ctx, own.cancel = context.WithCancel(ctx)
	if s.MaxWaitMs != nil {
		maxWait = *s.MaxWaitMs * time.Millisecond
	}
	go func(client *tidegate.Client) {
		turn, err := client.Schedule(ctx, maxWait, s.requests()...)
		if err != nil {
			own.result.Store(&fields{"error": err.Error()})
			return
		}
		own.result.Store(new(fieldsOf(turn.Decision)))
		_ = turn.Run(ctx, func() error { <-own.finish; return nil })
	}(client)
	return own
}

func closeClient(client *tidegate.Client, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	client.Close(ctx)
	closed.Store(client)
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
		Timeout:          s.TimeoutMs * time.Millisecond,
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
	options := tidegate.MiddlewareOptions{
		Policy:     s.Policy,
		Cost:       func(*http.Request) tidegate.Cost { return costOf(s.Cost) },
		Plan:       func(*http.Request) string { return s.Plan },
		IPv6Prefix: s.IPv6Prefix,
	}
	if s.TrustProxy != nil && json.Unmarshal(s.TrustProxy, &options.TrustProxy) != nil {
		must(0, json.Unmarshal(s.TrustProxy, &options.TrustedProxies))
	}
	limit := client.Middleware(options)
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	var handler http.Handler = routes
	if s.Inner != "" {
		handler = client.Middleware(tidegate.MiddlewareOptions{Policy: s.Inner})(routes)
	}
	go http.Serve(listener, limit(handler))
	return listener.Addr().(*net.TCPAddr).Port
}

func settlementOf(used json.RawMessage) (settlement tidegate.Settlement) {
	var each []json.RawMessage
	if json.Unmarshal(used, &each) != nil {
		settlement.Used = costOf(used)
	}
	for _, one := range each {
		settlement.UsedEach = append(settlement.UsedEach, costOf(one))
	}
	return settlement
}

func costOf(text json.RawMessage) tidegate.Cost {
	if string(text) == "null" {
		return nil
	}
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

var fieldName = regexp.MustCompile(`"[A-Z]\w*":`)

// plain returns a value as JSON, with names that begin in lower case.
func plain(value any) json.RawMessage {
	return fieldName.ReplaceAllFunc(must(json.Marshal(value)), func(name []byte) []byte {
		return append(bytes.ToLower(name[:2]), name[2:]...)
	})
}

func decided(d tidegate.Decision, err error) (fields, error) { return fieldsOf(d), err }

var nanoseconds = regexp.MustCompile(`"(delay|\w+After)":(?:(\d+)\d{6}|(0))`)

// fieldsOf gives all durations in whole milliseconds, as the service does.
func fieldsOf(d tidegate.Decision) (result fields) {
	never := fmt.Appendf(nil, ":%d", tidegate.Never)
	text := bytes.ReplaceAll(plain(d), never, []byte(":null"))
	must(0, json.Unmarshal(nanoseconds.ReplaceAll(text, []byte(`"${1}Ms":$2$3`)), &result))
	return result
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
