// Package tidegate calls a Tidegate service, and limits the requests of a net/http server.
//
// A denial is a [Decision], and so is the answer during an outage: the policy's onStoreFailure gives it. An error is a
// mistake, of the type [*Problem], or the error of the caller's context. It never allows a request.
package tidegate

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"log/slog"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

var (
	validURL   = regexp.MustCompile(`^https?://[^?#@\s]+$`)
	validToken = regexp.MustCompile(`^[!-~]*$`)
	// A variable that no program has expanded. A random token may contain "${x}".
	placeholder = regexp.MustCompile(
		`^(\$(\{.+\}|\(.+\)|[A-Z\d]+_[A-Z\d_]{3,})|\{\{.+\}\})$|\$[{(][A-Z][A-Z\d_]{2,}(:[-?].*)?[})]`)
)

// Options configure a [Client]. Only URLs is required.
type Options struct {
	URLs             []string      // HTTP ports of the service; calls go to the first that is available
	Token            string        // a token of the service
	TLS              *tls.Config   // for a private authority or a client certificate
	Timeout          time.Duration // how long the service may be silent; default 250 ms
	OnServiceFailure FailureMode   // replaces the onStoreFailure of all policies
	ExpectedClients  int           // Share divides each limit by this number; default 1
	Logger           *slog.Logger  // default slog.Default()
}

func (o Options) validate() error {
	switch {
	case len(o.URLs) == 0 || slices.ContainsFunc(o.URLs, func(url string) bool { return !validURL.MatchString(url) }):
		return mistake(`URLs must look like "http://127.0.0.1:8080", without a user or a query`)
	case placeholder.MatchString(o.Token):
		return mistake(`Token has a placeholder such as ${NAME}; pass the token itself, such as os.Getenv("NAME")`)
	case !validToken.MatchString(o.Token):
		return mistake("Token must be printable ASCII without spaces; check for a trailing newline")
	case o.Timeout < time.Millisecond || o.Timeout > time.Minute:
		return mistake("Timeout must be from 1ms to 1m, got %v", o.Timeout)
	case !slices.Contains([]FailureMode{"", Allow, Deny, Local, Share}, o.OnServiceFailure):
		return mistake("OnServiceFailure must be Allow, Deny, Local or Share, got %q", o.OnServiceFailure)
	case o.ExpectedClients < 1:
		return mistake("ExpectedClients must be at least 1, got %d", o.ExpectedClients)
	}
	return nil
}

// A Client calls a Tidegate service. It is safe for concurrent use: create one for the application.
type Client struct {
	id       string // of all its waiters, so that none yields to a cancelled one
	remote   *remote
	fallback *fallback
	queues   queues
	waiting  atomic.Int64    // calls of Schedule
	running  sync.Map        // of each *Reservation in Run
	open     context.Context // ends with Close
	close    context.CancelFunc
}

// New returns a client. It connects at the first call.
func New(options Options) (*Client, error) {
	options.Timeout = cmp.Or(options.Timeout, 250*time.Millisecond)
	options.ExpectedClients = cmp.Or(options.ExpectedClients, 1)
	options.Logger = cmp.Or(options.Logger, slog.Default())
	if err := options.validate(); err != nil {
		return nil, err
	}
	client := &Client{id: rand.Text(), remote: newRemote(options), fallback: newFallback(options)}
	client.queues.byName = map[queueName]*queue{}
	client.queues.byKey = map[[2]string][]*queue{}
	client.open, client.close = context.WithCancel(context.Background())

	// A client that is dropped without Close must not probe for ever.
	runtime.AddCleanup(client, (*remote).stopProbes, client.remote)
	return client, nil
}

// Check takes the cost of a request, if it is allowed. Several requests are decided as one: all or nothing.
func (c *Client) Check(ctx context.Context, requests ...Request) (Decision, error) {
	return decisionOf(c.decide(ctx, "check", nil, requests...))
}

// Peek returns the decision of a check, and takes nothing.
func (c *Client) Peek(ctx context.Context, request Request) (Decision, error) {
	return decisionOf(c.decide(ctx, "peek", nil, request))
}

func decisionOf(reservation *Reservation, err error) (Decision, error) {
	if err != nil {
		return Decision{}, err
	}
	return reservation.Decision, nil
}

// Reserve takes an estimate and permits, if the requests are allowed. Pass the work to [Reservation.Run], or call
// [Reservation.Settle] after it.
func (c *Client) Reserve(ctx context.Context, requests ...Request) (*Reservation, error) {
	return c.decide(ctx, "reserve", nil, requests...)
}

// Ping returns an error unless an endpoint answers. It also fetches the policies, which decide during an outage.
func (c *Client) Ping(ctx context.Context) error {
	_, err := detach(ctx, func() (reply, error) { return c.remote.send(nil, nil, false) }, nil)
	return err
}

func (c *Client) decide(ctx context.Context, method string, hint *waiter, requests ...Request) (*Reservation, error) {
	if err := cmp.Or(ctx.Err(), validateRequests(requests)); err != nil {
		return nil, err
	}
	requests = slices.Clone(requests)
	for at, request := range requests {
		requests[at].Cost = copyOf(request.Cost)
	}
	encoded, err := call{method, decisionBody(method, requests, hint)}.encode()
	if err != nil {
		return nil, err
	}
	// A call that may wait for a permit would hold up its batch.
	isCheck := method == "check" || method == "guard" && !c.remote.catalog.Load().mayAwaitPermit(requests[0])
	isBusy, leave := c.remote.busyKeys.enter(requests)
	kind := batchKind{requests[0].Policy, isBusy}
	sent, index := c.remote.batches.add(kind, outgoing{ctx, encoded}, isCheck && len(requests) == 1)
	return await(ctx, sent.done, func() (*Reservation, error) {
		leave()
		reservation, err := c.remote.reservation(sent, index)
		if errors.Is(err, errOverload) {
			c.remote.warn(`This process is too busy to make its calls in time. Some are denied with the source ` +
				`"overload". Make fewer calls at once.`)
		}
		if errors.Is(err, ErrUnavailable) {
			reservation, err = c.fallback.decide(c.remote.catalog.Load(), method, requests, errors.Is(err, errOverload))
		}
		if err == nil {
			reservation.running = &c.running
			reservation.settled = func() { c.queues.wake(requests) }
		}
		return reservation, err
	}, (*Reservation).abandon)
}

// detach runs work to its end, and ctx ends only the wait. So an impatient caller can neither open a circuit nor keep
// it closed. If the caller has left, undo receives the result, unless it is nil.
func detach[T any](ctx context.Context, work func() (T, error), undo func(T)) (T, error) {
	var result T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		result, err = work()
	}()
	return await(ctx, done, func() (T, error) { return result, err }, undo)
}

// await is like detach, for work that has begun. It calls read when done is closed.
func await[T any](ctx context.Context, done <-chan struct{}, read func() (T, error), undo func(T)) (none T, _ error) {
	select {
	case <-done:
	case <-ctx.Done():
	}
	if ctx.Err() == nil {
		return read()
	}
	go func() {
		<-done
		if result, err := read(); err == nil && undo != nil {
			undo(result)
		}
	}()
	return none, ctx.Err()
}
