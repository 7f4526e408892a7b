// Package tidegate calls a Tidegate service, and limits the requests of a net/http server.
//
// A denial is a [Decision], and not an error. During an outage, calls still return a Decision, by the onStoreFailure
// of their policy. An error is a mistake, of the type [*Problem], or the error of the caller's context. It never allows
// a request.
package tidegate

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	closePollInterval = 10 * time.Millisecond

	warnTooBusy = `This process is too busy to make its calls in time. Some are denied with the source "overload". ` +
		"Make fewer calls at once."
	warnJobsCutShort = "Jobs were still running when Close timed out, so their permits were released. Allow more time."
)

// A Client calls a Tidegate service. It is safe for concurrent use: create one for the application.
type Client struct {
	id       string // sent by all its waiting jobs, so that none of them yields to a cancelled one
	urls     string // clients with the same URLs share their counts
	log      *logger
	remote   *remote
	batcher  *batcher
	busyKeys *busyKeys
	pending  *pendingSettlements
	fallback *fallback
	queues   *waitQueues

	waitingJobs atomic.Int64    // calls of Schedule that have not returned
	runningJobs sync.Map        // the set of each *Reservation that is in Run
	lifetime    context.Context // ends with Close
	endLifetime context.CancelFunc
}

// New returns a client. It connects at the first call.
func New(options Options) (*Client, error) {
	options = options.withDefaults()
	if err := options.validate(); err != nil {
		return nil, err
	}

	log := &logger{Logger: options.Logger}
	service := newRemote(options, log)
	client := &Client{
		id:       rand.Text(),
		urls:     strings.Join(options.URLs, " "),
		log:      log,
		remote:   service,
		batcher:  newBatcher(service),
		busyKeys: newBusyKeys(),
		pending:  &pendingSettlements{log: log},
		fallback: newFallback(options),
		queues:   newWaitQueues(),
	}
	client.lifetime, client.endLifetime = context.WithCancel(context.Background())

	// A client that is dropped without Close must not probe for ever.
	runtime.AddCleanup(client, (*remote).stopProbes, service)
	return client, nil
}

// Check takes the cost of a request, if it is allowed. Several requests are decided as one: all or nothing.
func (c *Client) Check(ctx context.Context, requests ...Request) (Decision, error) {
	return decisionOf(c.decide(ctx, methodCheck, nil, requests...))
}

// Peek returns the decision of a check, and takes nothing.
func (c *Client) Peek(ctx context.Context, request Request) (Decision, error) {
	return decisionOf(c.decide(ctx, methodPeek, nil, request))
}

// Reserve takes an estimate and permits, if the requests are allowed. Pass the work to [Reservation.Run], or call
// [Reservation.Settle] after it.
func (c *Client) Reserve(ctx context.Context, requests ...Request) (*Reservation, error) {
	return c.decide(ctx, methodReserve, nil, requests...)
}

// Ping returns an error unless an endpoint answers. It also fetches the policies, which decide during an outage.
func (c *Client) Ping(ctx context.Context) error {
	_, err := detach(ctx, func() (reply, error) { return c.remote.send(nil, quietLane) })
	return err
}

// Close ends the jobs that wait with [ErrClosed], and waits for those in [Reservation.Run] until ctx ends. Then it
// releases the permits of the rest, sends pending settlements a last time, stops the probes of an outage, and closes
// the idle connections. Call it before the process ends.
func (c *Client) Close(ctx context.Context) {
	c.endLifetime()

	// Waiting jobs are awaited even beyond ctx. They only return their reservations, which Options.Timeout bounds.
	for c.waitingJobs.Load() > 0 || (c.hasRunningJobs() && ctx.Err() == nil) {
		time.Sleep(closePollInterval)
	}
	for reservation := range c.runningJobs.Range {
		c.log.warnThrottled(warnJobsCutShort)
		_, _ = reservation.(*Reservation).Settle(Settlement{})
	}

	c.pending.flush()
	c.remote.close()
}

func (c *Client) hasRunningJobs() bool {
	for range c.runningJobs.Range {
		return true
	}
	return false
}

// decide makes a call that returns a decision. Only Schedule passes a hint.
func (c *Client) decide(ctx context.Context, m method, hint *waiterHint, requests ...Request) (*Reservation, error) {
	if err := cmp.Or(ctx.Err(), validateRequests(requests)); err != nil {
		return nil, err
	}

	// The call goes on if ctx ends, and the caller may then reuse its arguments.
	requests = cloneRequests(requests)
	encoded, err := encodeCall(m, decisionBody(m, requests, hint))
	if err != nil {
		return nil, err
	}

	call := outgoingCall{ctx: ctx, encoded: encoded}
	lane, leave := c.busyKeys.enter(requests)
	var sent ticket
	if c.isBatchable(m, requests) {
		sent = c.batcher.add(call, batchKind{policy: requests[0].Policy, lane: lane})
	} else {
		sent = c.batcher.sendAlone(call, lane)
	}

	finish := func() (*Reservation, error) {
		leave()
		return c.finishDecision(sent, m, requests)
	}
	return await(ctx, sent.done(), finish, (*Reservation).abandon)
}

// isBatchable reports whether a call is a plain check. One that may wait for a permit would hold up its batch.
func (c *Client) isBatchable(m method, requests []Request) bool {
	if len(requests) > 1 {
		return false
	}
	return m == methodCheck || (m == methodGuard && !c.remote.catalog.Load().mayAwaitPermit(requests[0]))
}

// finishDecision returns the service's decision of a call that has ended, or else that of the fallback.
func (c *Client) finishDecision(sent ticket, m method, requests []Request) (*Reservation, error) {
	reservation, err := c.readReservation(sent)
	if errors.Is(err, errOverload) {
		c.log.warnThrottled(warnTooBusy)
	}
	if errors.Is(err, ErrUnavailable) {
		reservation, err = c.fallback.decide(c.remote.catalog.Load(), m, requests, err)
	}
	if err != nil {
		return nil, err
	}

	reservation.runningJobs = &c.runningJobs
	reservation.onSettled = func() { c.queues.wake(requests) }
	return reservation, nil
}

func (c *Client) readReservation(sent ticket) (*Reservation, error) {
	var result decisionResult
	answer, err := sent.read(&result)
	if err != nil {
		return nil, err
	}

	decision := result.decision()
	decision.Headers, decision.Denial = answer.Headers, answer.Denial
	reservation := &Reservation{Decision: decision, startAt: time.Now().Add(decision.Delay), pacing: result.pacing()}
	if result.holdsAnything() {
		reservation.extendInterval = result.extendInterval()
		reservation.hold = &serviceHold{
			remote:    c.remote,
			pending:   c.pending,
			granter:   answer.from,
			ref:       result.holdRef,
			expiresAt: time.Now().Add(duration(result.TTLMs)),
		}
	}
	return reservation, nil
}

func decisionOf(reservation *Reservation, err error) (Decision, error) {
	if err != nil {
		return Decision{}, err
	}
	return reservation.Decision, nil
}
