package tidegate

import (
	"slices"
	"sync"

	"tidegate/internal/bucket"
	"tidegate/internal/limit"
)

// A localHold is the charges of a reservation that the fallback has granted during an outage. They never expire.
type localHold struct {
	mu          *sync.Mutex      // of the fallback, which guards the buckets
	charges     [][]charge       // by request
	owed        *openReservation // nil unless the service is owed its final cost
	isOpen      bool
	isCancelled bool // it was settled at no cost, as if its caller has left. A retry is then a new call
}

func (h *localHold) extend() (isHeld bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.owed != nil {
		h.owed.extend()
	}
	return true, nil
}

// openLocked marks the units as held, until they are settled.
func (h *localHold) openLocked() {
	h.isOpen = true
	for _, c := range slices.Concat(h.charges...) {
		c.bucket.Held += c.amount
	}
}

// settle corrects the charges only once, although a call that is repeated under its ID returns the same hold.
func (h *localHold) settle(settlement Settlement) (Receipt, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.owed != nil {
		h.owed.settle(settlement)
	}
	if !h.isOpen {
		return Receipt{Settled: true}, nil
	}

	h.isOpen, h.isCancelled = false, settlement.Used == Units(0)
	for i, charges := range h.charges {
		for _, c := range charges {
			c.bucket.Held = max(0, c.bucket.Held-c.amount)
			c.settle(settlement.usedBy(i))
		}
	}
	return Receipt{Settled: true}, nil
}

// rollBackLocked returns all units and permits of a denied call.
func (h *localHold) rollBackLocked() {
	for _, c := range slices.Concat(h.charges...) {
		c.settle(Units(0))
	}
}

// A charge is the units that a request has taken from one bucket.
type charge struct {
	limit  limit.Spec
	bucket *bucket.Bucket
	amount int64
	share  int64 // the units of the limit that this process may use
}

// settle replaces the amount by the actual cost. A key can go into debt by one full limit at most.
func (c charge) settle(used Cost) {
	corrected := c.bucket.Used + float64(c.actualAmount(used)-c.amount)
	c.bucket.Used = min(max(0, corrected), float64(c.share+c.limit.Limit))
}

// actualAmount returns the units that stay taken. A permit returns, and an estimate stands unless used replaces it.
func (c charge) actualAmount(used Cost) int64 {
	if c.limit.HasPermits() {
		return 0
	}
	if used != nil {
		if amount, isSpecified := used.amount(c.limit.Unit); isSpecified {
			return amount
		}
	}
	return c.amount
}
