package tidegate

import (
	"slices"
	"sync"
	"time"

	"tidegate/internal/bucket"
	"tidegate/internal/limit"
)

// A localHold is the charges of a reservation that the fallback has granted during an outage. It never expires.
type localHold struct {
	mu      *sync.Mutex // of the fallback, which guards the buckets
	charges [][]charge  // by request
}

func (h *localHold) extend() (isHeld bool, err error) { return true, nil }

func (h *localHold) settle(settlement Settlement) (Receipt, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.settleLocked(settlement)
	return Receipt{Settled: true}, nil
}

// commitLocked records the time of the charges in their buckets, once it is certain that they are not rolled back.
func (h *localHold) commitLocked() {
	for _, c := range slices.Concat(h.charges...) {
		if c.amount > 0 {
			c.bucket.ChargedAt = time.Now()
		}
	}
}

// rollBackLocked returns all units and permits.
func (h *localHold) rollBackLocked() { h.settleLocked(Settlement{Used: Units(0)}) }

func (h *localHold) settleLocked(settlement Settlement) {
	for i, charges := range h.charges {
		used := settlement.Used
		if i < len(settlement.UsedEach) {
			used = settlement.UsedEach[i]
		}
		for _, c := range charges {
			c.settle(used)
		}
	}
}

func (h *localHold) isEmpty() bool {
	return !slices.ContainsFunc(h.charges, func(charges []charge) bool { return len(charges) > 0 })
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
