// Driver lets the runner of clients/cases.yaml control the Go client. It reads one step from each line of its input,
// and prints the result as a line of JSON. That file describes the steps.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"tidegate"
)

// A driver has the state that lasts from one step to the next.
type driver struct {
	client      *tidegate.Client
	warnings    *warningCounter
	reservation *tidegate.Reservation           // the last one, for settle and extend
	jobs        map[string]*job                 // by name
	lastClosed  atomic.Pointer[tidegate.Client] // lets the step "closed" see whether the step "close" has ended
	release     chan struct{}                   // lets the served application finish a response that it is holding open
}

func main() {
	d := &driver{jobs: map[string]*job{}, release: make(chan struct{})}
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)

	for input.More() {
		var s step
		panicOnError(input.Decode(&s))
		result, err := d.run(context.Background(), s)
		if err != nil {
			result = errorResult(err)
		}
		panicOnError(output.Encode(result))
	}
}

// run carries out one step. Its result is ignored if there is an error.
func (d *driver) run(ctx context.Context, s step) (any, error) {
	requests := s.requests()

	switch s.Do {
	case "open":
		return object{}, d.open(s)
	case "ping":
		return object{}, d.client.Ping(ctx)
	case "warnings":
		return object{"count": d.warnings.count.Load()}, nil
	case "close":
		go d.close(d.client, s.TimeoutMs.duration())
		return object{}, nil
	case "closed":
		return object{"closed": d.lastClosed.Load() == d.client}, nil

	case "check":
		return decisionResult(d.client.Check(ctx, requests...))
	case "peek":
		return decisionResult(d.client.Peek(ctx, requests[0]))
	case "refund":
		return decisionResult(d.client.Refund(ctx, requests[0]))
	case "burst":
		return object{"allowed": d.burst(ctx, s)}, nil

	case "usage":
		return d.usage(ctx, s)
	case "reset":
		return object{}, d.client.ResetWith(ctx, requests[0], s.ResetOptions)
	case "block":
		return object{}, d.client.Block(ctx, requests[0], s.DurationMs.duration())
	case "unblock":
		return object{}, d.client.Unblock(ctx, requests[0])

	case "reserve":
		return d.reserve(ctx, requests)
	case "settle":
		receipt, err := d.reservation.Settle(s.settlement())
		return toWireValue(receipt), err
	case "extend":
		extended, err := d.reservation.Extend(ctx)
		return object{"extended": extended}, err

	case "schedule":
		d.jobs[s.Job] = startJob(ctx, d.client, s)
		return object{}, nil
	case "job":
		return d.jobs[s.Job].result.Load(), nil
	case "finish":
		close(d.jobs[s.Job].finish)
		return object{}, nil
	case "cancel":
		d.jobs[s.Job].cancel()
		return object{}, nil

	case "serve":
		return object{"port": serve(d.client, s, d.release)}, nil
	case "release":
		d.release <- struct{}{}
		return object{}, nil
	}
	return nil, fmt.Errorf("unknown step %q", s.Do)
}

func (d *driver) open(s step) (err error) {
	d.warnings = &warningCounter{}
	d.client, err = tidegate.New(tidegate.Options{
		URLs:             s.URLs,
		Token:            s.Token,
		TLS:              s.tlsConfig(),
		Timeout:          s.TimeoutMs.duration(),
		OnServiceFailure: s.OnServiceFailure,
		ExpectedClients:  s.ExpectedClients,
		Logger:           slog.New(d.warnings),
	})
	return err
}

func (d *driver) close(client *tidegate.Client, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	client.Close(ctx)
	d.lastClosed.Store(client)
}

func (d *driver) usage(ctx context.Context, s step) (any, error) {
	usages, err := d.client.Usage(ctx, s.requests()...)
	if err != nil {
		return nil, err
	}
	if s.Requests == nil {
		return toWireValue(usages[0]), nil
	}
	return toWireValue(usages), nil
}

func (d *driver) reserve(ctx context.Context, requests []tidegate.Request) (_ any, err error) {
	d.reservation, err = d.client.Reserve(ctx, requests...)
	if err != nil {
		return nil, err
	}
	return toWireValue(d.reservation.Decision), nil
}

// burst makes s.Count checks at once, and returns how many were allowed. s.Others of them each get a key of their own.
func (d *driver) burst(ctx context.Context, s step) int64 {
	common := s.requests()[0]
	var allowed atomic.Int64
	var group sync.WaitGroup

	for i := range s.Count {
		request := common
		if s.hasOwnKey(i) {
			request.Key += fmt.Sprint(i)
		}
		group.Go(func() {
			if d.isAllowed(ctx, request, s.Reserves) {
				allowed.Add(1)
			}
		})
	}
	group.Wait()
	return allowed.Load()
}

func (d *driver) isAllowed(ctx context.Context, request tidegate.Request, reserves bool) bool {
	if !reserves {
		return must(d.client.Check(ctx, request)).Allowed
	}
	reservation := must(d.client.Reserve(ctx, request))
	must(reservation.Settle(tidegate.Settlement{}))
	return reservation.Allowed
}

// panicOnError is for errors that no case expects.
func panicOnError(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	panicOnError(err)
	return value
}
