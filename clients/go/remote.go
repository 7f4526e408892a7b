package tidegate

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// A remote is the service as one client sees it. It queues calls, and sends them to the first available endpoint.
type remote struct {
	timeout    time.Duration
	log        *logger
	transport  *transport
	endpoints  []*endpoint
	quietQueue *callQueue
	busyQueue  *callQueue

	catalog   atomic.Pointer[catalog] // nil until an endpoint has answered
	rejection atomic.Pointer[Problem] // of the last response with status 401

	// With these, an exchange tells an outage from an overload.
	failedAt  timestamp // of the last call that failed, other than a probe
	crowdedAt timestamp // of the last call that had to queue
	lag       lagMeter
}

// An outgoingCall is a call in JSON, with the context of its caller.
type outgoingCall struct {
	ctx     context.Context
	encoded []byte
}

func newRemote(options Options, log *logger) *remote {
	r := &remote{timeout: options.Timeout, log: log, transport: newTransport(options)}
	r.quietQueue = &callQueue{isDoomed: r.isDoomed}
	r.busyQueue = &callQueue{isDoomed: r.isDoomed}
	for _, url := range options.URLs {
		r.endpoints = append(r.endpoints, r.newEndpoint(strings.TrimRight(url, "/")))
	}
	return r
}

// send queues the calls, and then posts them in one request. The reply has an answer for each.
func (r *remote) send(calls []outgoingCall, lane lane) (reply, error) {
	queuedAt := time.Now()
	release, err := r.acquireSlots(calls, lane)
	if err != nil {
		return reply{}, err
	}
	defer release()

	// A caller who has left during a long wait is not charged.
	hasWaitedLong := time.Since(queuedAt) > r.timeout/2
	var encoded [][]byte
	var dropped []int
	for i, call := range calls {
		if hasWaitedLong && call.ctx.Err() != nil {
			dropped = append(dropped, i)
		} else {
			encoded = append(encoded, call.encoded)
		}
	}
	if len(dropped) > 0 && len(encoded) == 0 {
		return reply{}, context.Canceled
	}

	received, err := r.exchange(r.endpoints, encoded, lane, queuedAt)
	if err != nil {
		return reply{}, err
	}
	for _, i := range dropped {
		received.Answers = slices.Insert(received.Answers, i, answer{})
	}
	return received, nil
}

// call sends one call, and unmarshals its result.
func (r *remote) call(m method, body, result any) error {
	encoded, err := encodeCall(m, body)
	if err != nil {
		return err
	}
	received, err := r.send([]outgoingCall{{ctx: context.Background(), encoded: encoded}}, quietLane)
	if err != nil {
		return err
	}
	_, err = received.read(0, result)
	return err
}

// callGranter is like call, for a settlement or an extension. It tries the endpoint that granted the reservation
// first. It skips the queue, because a flood would otherwise keep permits from returning.
func (r *remote) callGranter(granter *endpoint, m method, body, result any) error {
	encoded, err := encodeCall(m, body)
	if err != nil {
		return err
	}
	i := slices.Index(r.endpoints, granter)
	granterFirst := slices.Concat([]*endpoint{granter}, r.endpoints[:i], r.endpoints[i+1:])
	received, err := r.exchange(granterFirst, [][]byte{encoded}, quietLane, time.Now())
	if err != nil {
		return err
	}
	_, err = received.read(0, result)
	return err
}

func (r *remote) close() {
	r.stopProbes()
	r.transport.CloseIdleConnections()
}

// acquireSlots waits until the calls may be in flight. It returns errOverload if their queue is full.
func (r *remote) acquireSlots(calls []outgoingCall, lane lane) (release func(), err error) {
	queue := r.quietQueue
	if lane == busyLane {
		queue = r.busyQueue
	}

	slots := max(len(calls), 1) // a ping has no calls
	hasWaited, err := queue.acquire(slots, queuedBytes(calls))
	if err != nil {
		return nil, err
	}
	if hasWaited {
		r.crowdedAt.setNow()
	}
	return func() { queue.release(slots) }, nil
}

// maxWait returns how long a call may queue before it is overload.
func (r *remote) maxWait() time.Duration { return max(maxQueueTime, r.timeout) }

// isDoomed reports whether a queued call has waited too long, or is behind a failure.
func (r *remote) isDoomed(queuedAt time.Time) bool {
	_, isBehindFailure := r.timeoutStart(queuedAt)
	return isBehindFailure || time.Since(queuedAt) > r.maxWait()
}

// timeoutStart returns when the timeout of a call begins. Its wait in the queue counts only if it is behind a failure:
// if another call has failed during that wait, and none has been answered since.
func (r *remote) timeoutStart(queuedAt time.Time) (start time.Time, isBehindFailure bool) {
	silentSince := queuedAt
	for _, e := range r.endpoints {
		if answeredAt := e.answeredAt.get(); answeredAt.After(silentSince) {
			silentSince = answeredAt
		}
	}

	if r.failedAt.get().Before(silentSince) {
		return time.Now(), false
	}
	return silentSince, true
}

// post sends a request to one endpoint, and stores the catalog of its reply.
func (r *remote) post(ctx context.Context, e *endpoint, body []byte, callCount int) (reply, error) {
	received, err := r.transport.postBatch(ctx, e.url, body, callCount)
	if errors.Is(err, errUnauthorized) {
		detail := fmt.Sprintf("the service at %s rejects the client (%v)", e.url, err)
		r.rejection.Store(&Problem{Status: http.StatusUnauthorized, Detail: detail})
	}
	if err != nil {
		return reply{}, err
	}

	if received.Catalog != nil {
		r.catalog.Store(received.Catalog)
	}
	e.answeredAt.setNow()
	received.from = e
	return received, nil
}

// outageError returns the error of a call that no endpoint has answered.
func (r *remote) outageError() error {
	// A client with wrong credentials never gets the policies, so its fallback would allow everybody for ever.
	if rejection := r.rejection.Load(); rejection != nil && r.catalog.Load() == nil {
		return rejection
	}

	err := ErrUnavailable
	for _, e := range r.endpoints {
		if failure := e.lastFailure(); failure != nil {
			err = fmt.Errorf("%w; %s: %v", err, e.url, failure)
		}
	}
	return err
}
