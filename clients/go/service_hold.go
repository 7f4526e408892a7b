package tidegate

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"tidegate/internal/logging"
	"tidegate/internal/millis"
)

const warnReservationGone = "The service no longer has a reservation, so its estimate stays charged and its permits " +
	"are free. Its ttl expired, its key was reset, or the service restarted. Use Run, Extend or a longer TTL."

// A holdRef identifies a reservation in later calls.
type holdRef struct {
	ID       string          `json:"id"`
	Requests json.RawMessage `json:"requests"`
	TTLMs    float64         `json:"ttlMs"`
}

type settleBody struct {
	holdRef
	Used any `json:"used,omitempty"` // a Cost, or a []Cost for a list
}

// A serviceHold is the units and permits that the service holds for a reservation. The mutex of its Reservation
// guards it.
type serviceHold struct {
	batcher   *batcher
	pending   *pendingSettlements
	log       *logging.Logger
	requests  []Request
	granter   *endpoint // later calls try it first
	ref       holdRef
	expiresAt time.Time // until then, a settlement is worth retrying
	isLost    bool      // its answer never came, so it may not exist
}

func (c *Client) newServiceHold(requests []Request, granter *endpoint, ref holdRef) *serviceHold {
	return &serviceHold{
		batcher:   c.batcher,
		pending:   c.pending,
		log:       c.log,
		requests:  requests,
		granter:   granter,
		ref:       ref,
		expiresAt: time.Now().Add(millis.Duration(ref.TTLMs)),
	}
}

// extend restarts the ttl, and reports whether the service still has the reservation.
func (h *serviceHold) extend() (isHeld bool, err error) {
	sentAt := time.Now()
	if err := h.call(methodExtend, h.ref, &isHeld); err != nil {
		return false, err
	}

	if isHeld {
		h.expiresAt = sentAt.Add(millis.Duration(h.ref.TTLMs))
	} else {
		h.log.WarnThrottled(warnReservationGone)
	}
	return isHeld, nil
}

// settle sends a settlement. If that gets no answer, it is retried in the background.
func (h *serviceHold) settle(settlement Settlement) (Receipt, error) {
	body := h.bodyOf(settlement)
	receipt, err := h.sendSettlement(body)
	if errors.Is(err, ErrUnavailable) {
		isPending := h.pending.add(h, body)
		return Receipt{Pending: isPending}, nil
	}
	if err == nil && receipt.foundNothing() {
		h.log.WarnThrottled(warnReservationGone)
	}
	return receipt, err
}

// settleLater leaves a settlement to the background.
func (h *serviceHold) settleLater(settlement Settlement) {
	h.pending.add(h, h.bodyOf(settlement))
}

func (h *serviceHold) bodyOf(settlement Settlement) settleBody {
	if settlement.UsedEach != nil {
		return settleBody{holdRef: h.ref, Used: settlement.UsedEach}
	}
	return settleBody{holdRef: h.ref, Used: settlement.Used}
}

func (h *serviceHold) sendSettlement(body settleBody) (Receipt, error) {
	var receipt Receipt
	err := h.call(methodSettle, body, &receipt)
	return receipt, err
}

// call sends a settlement or an extension together with concurrent ones, and unmarshals its result.
func (h *serviceHold) call(m method, body, result any) error {
	encoded, err := encodeCall(m, body)
	if err != nil {
		return err
	}

	outgoing := outgoingCall{ctx: context.Background(), encoded: encoded, isList: len(h.requests) > 1}
	callTicket := h.batcher.add(outgoing, batchKind{policy: h.requests[0].Policy, granter: h.granter})
	<-callTicket.done()
	_, err = callTicket.read(result)
	return err
}

// foundNothing reports whether the service no longer had the reservation.
func (r Receipt) foundNothing() bool { return !r.Settled && !r.Pending }
