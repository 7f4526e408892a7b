package tidegate

// This file has the path of every decision: from the caller to the service, or to the fallback during an outage.

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"time"

	"tidegate/internal/async"
	"tidegate/internal/millis"
)

const warnTooBusy = `This process is too busy to make its calls in time. Some are denied with the source "overload". ` +
	"Make fewer calls at once."

// A decisionCall is a check, a peek, a reserve or a guard.
type decisionCall struct {
	method   method
	requests []Request
	hint     *waiterHint // nil unless the call comes from Schedule
	newID    string      // of a reserve whose caller has chosen no ID
}

// decide makes a call, and returns its decision as a reservation, which may hold nothing. If ctx ends first, the call
// goes on in the background, and its reservation is returned to the service.
func (c *Client) decide(ctx context.Context, call decisionCall) (*Reservation, error) {
	if err := cmp.Or(ctx.Err(), validateRequests(call.requests)); err != nil {
		return nil, err
	}

	// The caller may reuse its arguments while the call goes on.
	call.requests = cloneRequests(call.requests)
	if call.needsNewID() {
		call.newID = rand.Text()
	}
	encoded, err := encodeCall(call.method, call.body())
	if err != nil {
		return nil, err
	}

	// The call counts towards its keys until it ends. If they have many open calls, it goes to a separate queue.
	class, leave := c.hotKeys.enter(call.requests)
	callTicket := c.dispatch(call, outgoingCall{ctx: ctx, encoded: encoded}, class)
	finish := func() (*Reservation, error) {
		leave()
		return c.finishDecision(call, callTicket)
	}
	ifCallerHasLeft := (*Reservation).abandon
	return async.Await(ctx, callTicket.done(), finish, ifCallerHasLeft)
}

// dispatch sends a call without blocking, in a batch if possible.
func (c *Client) dispatch(call decisionCall, outgoing outgoingCall, class trafficClass) ticket {
	if call.isBatchable(c.remote.catalog.Load()) {
		return c.batcher.add(outgoing, batchKind{policy: call.requests[0].Policy, class: class})
	}
	return c.batcher.sendAlone(outgoing, class)
}

// isBatchable reports whether a call is a plain check. A call that may wait for a permit would hold up its batch.
func (call decisionCall) isBatchable(policies *catalog) bool {
	if len(call.requests) > 1 {
		return false
	}
	return call.method == methodCheck || (call.method == methodGuard && !policies.mayAwaitPermit(call.requests[0]))
}

// finishDecision returns the service's decision of a call that has ended, or else that of the fallback.
func (c *Client) finishDecision(call decisionCall, callTicket ticket) (*Reservation, error) {
	reservation, err := c.readReservation(callTicket)
	if errors.Is(err, errOverload) {
		c.log.WarnThrottled(warnTooBusy)
	}
	if errors.Is(err, ErrUnavailable) {
		lost, isLost := errors.AsType[lostAnswerError](err)
		reservation, err = c.fallback.decide(c.remote.catalog.Load(), call, err)
		if isLost && call.newID != "" {
			c.endLostReservation(call, lost.receiver, reservation)
		}
	}
	if err != nil {
		return nil, err
	}

	// Close waits for the work of a reservation, and its settlement wakes the jobs that wait for the same keys.
	reservation.runningJobs = &c.runningJobs
	reservation.onSettled = func() { c.queues.wake(call.requests) }
	return reservation, nil
}

// readReservation decodes the service's answer to a call that has ended.
func (c *Client) readReservation(callTicket ticket) (*Reservation, error) {
	var result decisionResult
	answer, err := callTicket.read(&result)
	if err != nil {
		return nil, err
	}

	decision := result.decision()
	decision.Headers, decision.Denial = answer.Headers, answer.Denial
	reservation := &Reservation{Decision: decision, startAt: time.Now().Add(decision.Delay), advice: result.advice()}
	if result.holdsAnything() {
		reservation.extendInterval = result.extendInterval()
		reservation.hold = &serviceHold{
			remote:    c.remote,
			pending:   c.pending,
			granter:   answer.from,
			ref:       result.holdRef,
			expiresAt: time.Now().Add(millis.Duration(result.TTLMs)),
		}
	}
	return reservation, nil
}
