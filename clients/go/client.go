// Package tidegate calls a Tidegate service, and limits the requests of a net/http server.
//
// A denial is a [Decision], and so is the answer during an outage: the policy's onStoreFailure gives it. An error is a
// mistake, of the type [*Problem], or the error of the caller's context. It never admits a request.
package tidegate

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"sync"
	"time"
)

var (
	validURL   = regexp.MustCompile(`^https?://[^?#@\s]+$`)
	validToken = regexp.MustCompile(`^[!-~]*$`)
)

// Options configure a [Client]. Only URLs is required.
type Options struct {
	URLs             []string      // HTTP ports of the service; calls go to the first that is available
	Token            string        // a token of the service
	TLS              *tls.Config   // for a private authority or a client certificate
	Deadline         time.Duration // for a whole call; default 250 ms
	OnServiceFailure FailureMode   // replaces the onStoreFailure of all policies
	ExpectedClients  int           // Local divides each limit by this number; default 1
	Logger           *slog.Logger  // default slog.Default()
}

func (o Options) validate() error {
	switch {
	case len(o.URLs) == 0 || slices.ContainsFunc(o.URLs, func(url string) bool { return !validURL.MatchString(url) }):
		return mistake(`URLs must be addresses such as "http://127.0.0.1:8080", without a user or a query`)
	case !validToken.MatchString(o.Token):
		return mistake("Token must be printable ASCII without spaces; remove a line break at its end")
	case o.Deadline < time.Millisecond || o.Deadline > time.Minute:
		return mistake("Deadline must be from 1ms to 1m, got %v", o.Deadline)
	case !slices.Contains([]FailureMode{"", Allow, Deny, Local}, o.OnServiceFailure):
		return mistake("OnServiceFailure must be Allow, Deny or Local, got %q", o.OnServiceFailure)
	case o.ExpectedClients < 1:
		return mistake("ExpectedClients must be at least 1, got %d", o.ExpectedClients)
	}
	return nil
}

// A Client calls a Tidegate service. It is safe for concurrent use: create one for the application.
type Client struct {
	remote   *remote
	fallback *fallback
}

// New returns a client. It connects at the first call.
func New(options Options) (*Client, error) {
	options.Deadline = cmp.Or(options.Deadline, 250*time.Millisecond)
	options.ExpectedClients = cmp.Or(options.ExpectedClients, 1)
	options.Logger = cmp.Or(options.Logger, slog.Default())
	if err := options.validate(); err != nil {
		return nil, err
	}
	return &Client{newRemote(options), newFallback(options)}, nil
}

// Check takes the cost of the request, if it is admitted.
func (c *Client) Check(ctx context.Context, request Request) (Decision, error) {
	reservation, err := c.decide(ctx, "check", request)
	if err != nil {
		return Decision{}, err
	}
	return reservation.Decision, nil
}

// Reserve takes an estimate and permits, if the request is admitted. Call [Reservation.Settle] after the work.
func (c *Client) Reserve(ctx context.Context, request Request) (*Reservation, error) {
	return c.decide(ctx, "reserve", request)
}

// Ping returns an error unless an address answers. It also fetches the policies, which decide during an outage.
func (c *Client) Ping(ctx context.Context) error {
	_, err := detach(ctx, func() (reply, error) { return c.remote.send([]call{}, nil) }, func(reply) {})
	return err
}

func (c *Client) decide(ctx context.Context, method string, request Request) (*Reservation, error) {
	if err := cmp.Or(ctx.Err(), request.validate()); err != nil {
		return nil, err
	}
	body := requestBody{Request: request, Key: text(request.Key), ID: text(request.ID)}
	if request.TTL != 0 {
		body.TTL = fmt.Sprintf("%dms", request.TTL.Milliseconds())
	}
	body.Cost = copyOf(request.Cost)
	return detach(ctx, func() (*Reservation, error) {
		answer, from, err := c.remote.call(call{method, body}, nil)
		if errors.Is(err, ErrUnavailable) {
			return c.fallback.decide(c.remote.catalog.Load(), method, body.Request, errors.Is(err, errOverload))
		}
		if err != nil {
			return nil, err
		}
		return c.remote.reservation(answer, from), nil
	}, (*Reservation).abandon)
}

// detach runs work to its end, and ctx ends only the wait. So an impatient caller can neither open a circuit nor keep
// it closed. If the caller has left, undo receives the result.
func detach[T any](ctx context.Context, work func() (T, error), undo func(T)) (T, error) {
	var result, none T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		result, err = work()
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
	if ctx.Err() == nil {
		return result, err
	}
	go func() {
		if <-done; err == nil {
			undo(result)
		}
	}()
	return none, ctx.Err()
}

// An Outcome is the end of the work, for an adaptive limit.
type Outcome string

// The outcomes. Overload lowers an adaptive limit.
const (
	Success  Outcome = "success"
	Overload Outcome = "overload"
	Other    Outcome = "other"
)

// A Settlement ends a reservation. All fields are optional.
type Settlement struct {
	Used    Cost          `json:"used,omitempty"` // replaces the estimate
	Outcome Outcome       `json:"outcome,omitempty"`
	Latency time.Duration `json:"-"` // for an adaptive limit; default: the time since the reservation
}

// A Reservation is a decision that holds its cost and its permits until it is settled.
type Reservation struct {
	Decision
	mutex  sync.Mutex
	settle func(Settlement) (bool, error) // nil if nothing is held
}

// Settle corrects the cost and releases the permits. It returns false if nothing was held or no address answered, so a
// second call is harmless. The settlement is sent even if ctx has ended: ctx ends only the wait.
func (r *Reservation) Settle(ctx context.Context, settlement Settlement) (bool, error) {
	if err := validateCost("used", settlement.Used); err != nil {
		return false, err
	}
	settlement.Used = copyOf(settlement.Used)
	return detach(ctx, func() (bool, error) {
		r.mutex.Lock()
		defer r.mutex.Unlock()
		if r.settle == nil {
			return false, nil
		}
		settled, err := r.settle(settlement)
		if err == nil {
			r.settle = nil
		}
		return settled, err
	}, func(bool) {})
}

// abandon returns the cost and the permits of a request whose work has not begun.
func (r *Reservation) abandon() {
	_, _ = r.Settle(context.Background(), Settlement{Used: Units(0), Outcome: Other})
}
