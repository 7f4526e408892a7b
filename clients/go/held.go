package tidegate

import (
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

const (
	extensionsPerTTL = 3
	resendPause      = 500 * time.Millisecond
	maxPendingBytes  = 32 << 20

	givenUp = "A settlement was lost, because the service did not accept it in time. The estimate stays charged."
	gone    = "The service no longer has a reservation, so its estimate stays charged and its permits are free. Its " +
		"ttl expired, its key was reset, or the service restarted. Use Run, Extend or a longer TTL."
)

// hold identifies a reservation in later calls.
type hold struct {
	ID       string          `json:"id"`
	Requests json.RawMessage `json:"requests"`
	TTLMs    float64         `json:"ttlMs"`
}

type settleBody struct {
	hold
	Used any `json:"used,omitempty"`
}

// held is a reservation that the service has granted.
type held struct {
	settleBody
	remote  *remote
	granter *endpoint
	until   time.Time // the end of its ttl
	size    int64     // in bytes, once its settlement is pending
}

func (h *held) extend() (isHeld bool, err error) {
	started := time.Now()
	if _, err = h.remote.call(call{"extend", h.hold}, h.granter, &isHeld); isHeld {
		h.until = started.Add(duration(h.TTLMs))
	} else if err == nil {
		h.remote.warn(gone)
	}
	return isHeld, err
}

func (h *held) settle(settlement Settlement) (Receipt, error) {
	h.Used = settlement.Used
	if settlement.UsedEach != nil {
		h.Used = settlement.UsedEach
	}
	receipt, err := h.send()
	if errors.Is(err, ErrUnavailable) {
		return Receipt{Pending: h.remote.pending.add(h)}, nil
	}
	return receipt, err
}

func (h *held) send() (receipt Receipt, err error) {
	_, err = h.remote.call(call{"settle", h.settleBody}, h.granter, &receipt)
	// If an earlier attempt has released the permits, the service has forgotten them.
	if err == nil && !receipt.Settled && !receipt.Pending && (h.size == 0 || h.Used != nil) {
		h.remote.warn(gone)
	}
	return receipt, err
}

// pendingSettlements sends settlements again. It sends one at a time, so the end of an outage causes no flood.
type pendingSettlements struct {
	all     sync.Map // of *held
	bytes   atomic.Int64
	isDue   atomic.Bool
	sending sync.Mutex
}

// add returns false if there is no room.
func (p *pendingSettlements) add(h *held) bool {
	body, _ := json.Marshal(h.settleBody)
	h.size = 2_000 + 4*int64(len(body))
	if p.bytes.Add(h.size) > maxPendingBytes {
		p.bytes.Add(-h.size)
		h.remote.warn(givenUp)
		return false
	}
	p.all.Store(h, nil)
	p.plan()
	return true
}

func (p *pendingSettlements) plan() {
	if !p.isDue.Swap(true) {
		time.AfterFunc(resendPause, func() { p.send(false) })
	}
}

func (p *pendingSettlements) send(isLast bool) {
	p.sending.Lock()
	defer p.sending.Unlock()
	p.isDue.Store(false)
	for key := range p.all.Range {
		h := key.(*held)
		_, err := h.send()
		if errors.Is(err, ErrUnavailable) && !isLast && time.Now().Before(h.until) {
			p.plan()
			continue
		}
		if err != nil {
			h.remote.warn(givenUp)
		}
		if _, isMistake := errors.AsType[*Problem](err); isMistake {
			// Nobody can correct it any more, so at least release the permits.
			_, _ = h.remote.call(call{"settle", h.hold}, h.granter, new(Receipt))
		}
		p.all.Delete(h)
		p.bytes.Add(-h.size)
	}
}
