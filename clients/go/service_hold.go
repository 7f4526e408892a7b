package tidegate

import (
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

const (
	retryPause = 500 * time.Millisecond

	maxPendingBytes = 32 << 20
	// The memory of a pending settlement is estimated from the length of its JSON.
	bytesPerSettlement = 2_000
	bytesPerJSONByte   = 4

	warnSettlementLost = "A settlement was lost, because the service did not accept it in time. " +
		"The estimate stays charged."
	warnReservationGone = "The service no longer has a reservation, so its estimate stays charged and its permits " +
		"are free. Its ttl expired, its key was reset, or the service restarted. Use Run, Extend or a longer TTL."
)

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
	remote    *remote
	pending   *pendingSettlements
	granter   *endpoint
	ref       holdRef
	expiresAt time.Time
}

func (h *serviceHold) extend() (isHeld bool, err error) {
	sentAt := time.Now()
	if err := h.remote.callGranter(h.granter, methodExtend, h.ref, &isHeld); err != nil {
		return false, err
	}

	if isHeld {
		h.expiresAt = sentAt.Add(duration(h.ref.TTLMs))
	} else {
		h.remote.log.warnThrottled(warnReservationGone)
	}
	return isHeld, nil
}

// settle sends a settlement. If that gets no answer, it is retried in the background.
func (h *serviceHold) settle(settlement Settlement) (Receipt, error) {
	body := settleBody{holdRef: h.ref, Used: settlement.Used}
	if settlement.UsedEach != nil {
		body.Used = settlement.UsedEach
	}

	receipt, err := h.sendSettlement(body)
	if errors.Is(err, ErrUnavailable) {
		isPending := h.pending.add(h, body)
		return Receipt{Pending: isPending}, nil
	}
	if err == nil && receipt.foundNothing() {
		h.remote.log.warnThrottled(warnReservationGone)
	}
	return receipt, err
}

func (h *serviceHold) sendSettlement(body settleBody) (Receipt, error) {
	var receipt Receipt
	err := h.remote.callGranter(h.granter, methodSettle, body, &receipt)
	return receipt, err
}

// foundNothing reports whether the service no longer had the reservation.
func (r Receipt) foundNothing() bool { return !r.Settled && !r.Pending }

// pendingSettlements retries the settlements that got no answer, until their reservations expire.
type pendingSettlements struct {
	log         *logger
	all         sync.Map // the set of each *pendingSettlement
	bytes       atomic.Int64
	isScheduled atomic.Bool
	// They are sent one at a time, so that the end of an outage causes no flood.
	sending sync.Mutex
}

type pendingSettlement struct {
	hold  *serviceHold
	body  settleBody
	bytes int64
}

// add reports whether there was room for the settlement.
func (p *pendingSettlements) add(hold *serviceHold, body settleBody) bool {
	encoded, _ := json.Marshal(body) // the first attempt has encoded it too
	bytes := int64(bytesPerSettlement + bytesPerJSONByte*len(encoded))
	if p.bytes.Add(bytes) > maxPendingBytes {
		p.bytes.Add(-bytes)
		p.log.warnThrottled(warnSettlementLost)
		return false
	}

	p.all.Store(&pendingSettlement{hold: hold, body: body, bytes: bytes}, nil)
	p.scheduleRetry()
	return true
}

// flush sends each settlement a last time.
func (p *pendingSettlements) flush() {
	p.sendAll(func(*serviceHold) bool { return false })
}

func (p *pendingSettlements) scheduleRetry() {
	if wasScheduled := p.isScheduled.Swap(true); wasScheduled {
		return
	}
	time.AfterFunc(retryPause, func() {
		p.sendAll(func(h *serviceHold) bool { return time.Now().Before(h.expiresAt) })
	})
}

// sendAll sends each settlement once. One that gets no answer stays pending if mayRetry returns true.
func (p *pendingSettlements) sendAll(mayRetry func(*serviceHold) bool) {
	p.sending.Lock()
	defer p.sending.Unlock()
	p.isScheduled.Store(false)

	for key := range p.all.Range {
		s := key.(*pendingSettlement)
		receipt, err := s.hold.sendSettlement(s.body)
		if errors.Is(err, ErrUnavailable) && mayRetry(s.hold) {
			p.scheduleRetry()
			continue
		}
		p.finish(s, receipt, err)
	}
}

// finish handles the result of a settlement's last attempt.
func (p *pendingSettlements) finish(s *pendingSettlement, receipt Receipt, err error) {
	switch {
	case err != nil:
		p.log.warnThrottled(warnSettlementLost)
	case receipt.foundNothing() && s.body.Used != nil:
		// Without Used, nothing is lost: an earlier attempt may have released the permits.
		p.log.warnThrottled(warnReservationGone)
	}

	if _, isMistake := errors.AsType[*Problem](err); isMistake {
		// Nobody can correct it any more, so at least release the permits.
		_, _ = s.hold.sendSettlement(settleBody{holdRef: s.hold.ref})
	}
	p.all.Delete(s)
	p.bytes.Add(-s.bytes)
}
