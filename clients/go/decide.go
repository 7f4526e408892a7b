package tidegate

// This file has the path of every decision: from the caller to the service, or to the fallback during an outage.

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"time"

	"tidegate/internal/async"
)

const warnTooBusy = `This process is too busy to make its calls in time. Some are denied with the source "overload". ` +
	"Make fewer calls at once."

// A decisionCall is a check, a peek, a reserve or a guard.
type decisionCall struct {
	method   method
	requests []Request
	hint     *waiterHint // nil unless the call comes from Schedule
	newID    string      // of a reserve whose caller has chosen no ID
	// awaitsPermit marks the first try of a guard. A denial for lack of permits is then immediate, and provisional.
	awaitsPermit bool
}

// sentMethod returns the method that the service receives. Only a reserve can be denied provisionally.
func (call decisionCall) sentMethod() method {
	if call.awaitsPermit {
		return methodReserve
	}
	return call.method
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
	encoded, err := encodeCall(call.sentMethod(), call.body())
	if err != nil {
		return nil, err
	}

	if repeated := c.fallback.repeat(call); repeated != nil {
		return c.link(repeated, call), nil
	}

	// The call counts towards its keys until it ends. If they have many open calls, it goes to a separate queue.
	class, leave := c.hotKeys.enter(call.requests)
	callTicket := c.dispatch(call, outgoingCall{ctx: ctx, encoded: encoded, isList: len(call.requests) > 1}, class)
	finish := func() (*Reservation, error) {
		leave()
		return c.finishDecision(call, callTicket)
	}
	ifCallerHasLeft := (*Reservation).abandon
	return async.Await(ctx, callTicket.done(), finish, ifCallerHasLeft)
}

// dispatch sends a call without blocking, in a batch if possible.
func (c *Client) dispatch(call decisionCall, outgoing outgoingCall, class trafficClass) ticket {
	kind := batchKind{policy: call.requests[0].Policy, class: class}
	if call.isBatchable(c.remote.catalog.Load()) {
		return c.batcher.add(outgoing, kind)
	}
	return c.batcher.sendAlone(outgoing, kind)
}

// isBatchable reports whether a call may share a request. A guard that waits for a permit would hold up its batch. A
// job of Schedule plans its calls by their round trip, so they must leave at once.
func (call decisionCall) isBatchable(policies *catalog) bool {
	if call.sentMethod() == methodGuard {
		hasPermits, isKnown := policies.hasPermits(call.requests[0])
		return isKnown && !hasPermits
	}
	return call.hint == nil
}

// finishDecision returns the service's decision of a call that has ended, or else that of the fallback.
func (c *Client) finishDecision(call decisionCall, callTicket ticket) (*Reservation, error) {
	reservation, err := c.readReservation(call, callTicket)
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
	return c.link(reservation, call), nil
}

// link lets Close wait for the work of a reservation, and lets its settlement wake the jobs with the same keys.
func (c *Client) link(reservation *Reservation, call decisionCall) *Reservation {
	reservation.runningJobs = &c.runningJobs
	reservation.onSettled = func() { c.queues.wake(call.requests) }
	return reservation
}

// readReservation decodes the service's answer to a call that has ended.
func (c *Client) readReservation(call decisionCall, callTicket ticket) (*Reservation, error) {
	var result decisionResult
	answer, err := callTicket.read(&result)
	if err != nil {
		return nil, err
	}

	decision := result.decision()
	c.observe(observation{requests: call.requests, answer: answer, decision: &decision, isVerdict: true})
	decision.Headers, decision.Denial = answer.Headers, answer.Denial
	reservation := &Reservation{Decision: decision, startAt: time.Now().Add(decision.Delay), advice: result.advice()}
	reservation.isProvisional = result.Provisional
	if result.holdsAnything() {
		// The caller may have repeated, under its own ID, a reservation that the fallback had granted.
		c.reporter.open.forget(result.ID)
		reservation.extendInterval = result.extendInterval()
		reservation.hold = c.newServiceHold(call.requests, answer.from, result.holdRef)
	}
	return reservation, nil
}

// observe receives an answer of the service, so that the next outage continues from it.
func (c *Client) observe(o observation) {
	o.isBehind = c.reporter.owesUnits()
	c.fallback.answers.observe(c.remote.catalog.Load(), o)
}
