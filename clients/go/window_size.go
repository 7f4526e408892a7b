package tidegate

import (
	"math"
	"time"

	"tidegate/internal/callqueue"
)

const (
	// If a timer fires late, the following calls may make up for this much of the delay.
	maxCatchUp = 2 * time.Millisecond
	// This bound prevents an overflow. It delays nobody, because the first job of a queue ignores the gap.
	maxGap = time.Hour
)

// A windowSize is the congestion control of a sendWindow. A job may call beside others if three conditions hold:
//
//   - There are fewer than maxCalls in flight. As in TCP, each allowed decision raises that number by one, and each
//     denial halves it. So processes that compete for a few units do not all ask for the same ones.
//   - The last allowed decision has reported room, which is unused capacity of the limits, for all of them.
//   - Under a leaky bucket, its gap has passed since the previous call.
type windowSize struct {
	maxCalls float64
	// hasOvershot is set by a denial with several calls in flight. maxCalls then grows only by one per round trip.
	hasOvershot bool

	room     room // zero after a denial
	roomCost Cost // the room counts jobs of this cost

	nextCallAt time.Time // the end of the gap
}

// timeUntilSend returns the time until a job may call beside the others, or Never if that depends on a further outcome.
func (w *windowSize) timeUntilSend(cost Cost, inFlight []*sender) time.Duration {
	neededRoom := relativeCost(cost, w.roomCost)
	for _, s := range inFlight {
		neededRoom += relativeCost(s.cost(), w.roomCost)
	}

	if float64(len(inFlight)+1) > w.maxCalls || neededRoom > w.room.Jobs {
		return Never
	}
	return max(time.Until(w.nextCallAt), 0)
}

// recordCall starts the gap that a leaky bucket needs after a call of this cost.
func (w *windowSize) recordCall(cost Cost, othersInFlight int) {
	now := time.Now()
	if othersInFlight == 0 {
		w.nextCallAt = now
	} else if now.Sub(w.nextCallAt) > maxCatchUp {
		w.nextCallAt = now.Add(-maxCatchUp)
	}

	if w.room.GapUs > 0 {
		gap := w.room.GapUs * float64(time.Microsecond) * relativeCost(cost, w.roomCost)
		w.nextCallAt = w.nextCallAt.Add(time.Duration(min(gap, float64(maxGap))))
	}
}

// grow records that a job of this cost was allowed, and the room that its decision has reported.
func (w *windowSize) grow(left room, cost Cost) {
	w.room = left
	// The window outlasts the job's Schedule, whose caller may then change the cost.
	w.roomCost = cloneCost(cost)

	growth := 1.0
	if w.hasOvershot {
		growth /= max(w.maxCalls, 1)
	}
	// Further calls would only wait in the client's call queue, where the newest goes first.
	w.maxCalls = min(w.maxCalls+growth, callqueue.MaxInFlight)
}

// shrink records a denial.
func (w *windowSize) shrink(callsInFlight int) {
	w.room = room{}
	w.maxCalls = math.Floor(w.maxCalls / 2)
	if callsInFlight > 1 {
		w.hasOvershot = true
	}
}

// relativeCost returns how many jobs of the reference cost a job counts as: 3,000 tokens count as 30 jobs of 100. The
// unit with the largest ratio decides. A smaller job counts as a whole one, because another limit may count requests.
func relativeCost(cost, reference Cost) float64 {
	largest := relativeCostIn(noUnit, cost, reference)
	for _, c := range []Cost{cost, reference} {
		byUnit, _ := c.(ByUnit)
		for unit := range byUnit {
			largest = max(largest, relativeCostIn(unit, cost, reference))
		}
	}
	return largest
}

// relativeCostIn is relativeCost for one unit. Compared with a reference of 0, any larger amount is infinite.
func relativeCostIn(unit string, cost, reference Cost) float64 {
	amount, referenceAmount := amountOf(cost, unit), amountOf(reference, unit)
	if amount <= referenceAmount {
		return 1
	}
	return float64(amount) / float64(referenceAmount)
}
