package tidegate

import (
	"math"
	"slices"
	"time"

	"tidegate/internal/async"
	"tidegate/internal/callqueue"
)

const (
	// If a timer fires late, the following calls may make up for this much of the delay.
	maxCatchUp = 2 * time.Millisecond
	// This bound prevents an overflow. It delays nobody, because the first job of a queue ignores the gap.
	maxGap = time.Hour
)

// A sendWindow lets the first jobs of a wait queue call the service at once, so that they do not wait for each other's
// round trips. The mutex of waitQueues guards it.
//
// The first job may always call. The next one may call beside it if the last allowed decision had room for all of them,
// and if the window is large enough. As in TCP, each allowed decision widens the window by one, and each denial halves
// it. Once it has overshot, it grows only by one in each round trip. So processes that compete for a few units do not
// all ask for the same ones.
//
// The service may deny one call and allow the next. So that no job loses its turn to a younger one, equal jobs pool
// their outcomes: the oldest gets an allowed one, and the youngest gets a denial. Jobs take their outcomes in order.
type sendWindow struct {
	senders     []*sender // the oldest first
	size        float64   // how many senders there may be
	hasOvershot bool      // a denial came with several calls in flight, as happens if other processes take the same room
	room        room      // zero after a denial
	roomCost    Cost      // the cost of the job that has reported room
	nextCallAt  time.Time // under a leaky bucket, the earliest time of the next call
}

// A sender is a job, from the start of its call until it takes an outcome.
type sender struct {
	*waiter
	requestIndex int           // of the request that belongs to the job's queue
	result       *outcome      // set once, perhaps from the call of an equal job
	ready        chan struct{} // signals that it has a result, and that all older jobs have taken theirs
}

func (s *sender) cost() Cost { return s.requests[s.requestIndex].Cost }

// timeUntilSend returns the time until a job may call beside the others, or Never if that depends on a further outcome.
func (w *sendWindow) timeUntilSend(cost Cost) time.Duration {
	needed := relativeCost(cost, w.roomCost)
	for _, s := range w.senders {
		needed += relativeCost(s.cost(), w.roomCost)
	}

	if float64(len(w.senders)+1) > w.size || needed > w.room.Jobs {
		return Never
	}
	return max(time.Until(w.nextCallAt), 0)
}

// add inserts a job by its arrival, when its call begins.
func (w *sendWindow) add(s *sender) {
	w.advanceNextCall(s.cost())

	i := len(w.senders)
	for i > 0 && s.isOlderThan(w.senders[i-1].waiter) {
		i--
	}
	w.senders = slices.Insert(w.senders, i, s)
	s.isSending = true
}

func (w *sendWindow) remove(s *sender) {
	w.senders = slices.DeleteFunc(w.senders, func(other *sender) bool { return other == s })
	s.isSending = false
	w.signalOldest()
}

// advanceNextCall moves nextCallAt on by the gap that a leaky bucket needs after a call of this cost.
func (w *sendWindow) advanceNextCall(cost Cost) {
	now := time.Now()
	if len(w.senders) == 0 {
		w.nextCallAt = now
	} else if now.Sub(w.nextCallAt) > maxCatchUp {
		w.nextCallAt = now.Add(-maxCatchUp)
	}

	if w.room.GapUs > 0 {
		gap := w.room.GapUs * float64(time.Microsecond) * relativeCost(cost, w.roomCost)
		w.nextCallAt = w.nextCallAt.Add(time.Duration(min(gap, float64(maxGap))))
	}
}

// handOver gives an outcome to a job whose requests equal those of from: to the oldest if it is allowed, and otherwise
// to the youngest. It returns the reservation if all such jobs have an outcome already.
func (w *sendWindow) handOver(from *sender, result outcome) (spare *Reservation) {
	candidates := slices.All(w.senders)
	if !result.Allowed {
		candidates = slices.Backward(w.senders)
	}

	for _, receiver := range candidates {
		if receiver.result == nil && receiver.hasEqualRequests(from.waiter) {
			receiver.result = &result
			w.signalOldest()
			return nil
		}
	}
	return result.Reservation
}

// signalOldest lets the oldest job take its outcome, if it has one.
func (w *sendWindow) signalOldest() {
	if len(w.senders) > 0 && w.senders[0].result != nil {
		async.Signal(w.senders[0].ready)
	}
}

// resize adapts the window to the outcome of a sender's call.
func (w *sendWindow) resize(s *sender, result outcome) {
	if result.Allowed {
		w.grow(s, result.pacing.room)
		return
	}

	// A denial by another key of a list says nothing about the room at this one.
	if deniedIndex(result.Decision) == s.requestIndex {
		w.room = room{}
		w.size = math.Floor(w.size / 2)
		if len(w.senders) > 1 {
			w.hasOvershot = true
		}
	}
}

// grow stores the room of an allowed decision, and widens the window.
func (w *sendWindow) grow(s *sender, roomByRequest []room) {
	// The fallback reports no room.
	w.room = room{}
	if s.requestIndex < len(roomByRequest) {
		w.room = roomByRequest[s.requestIndex]
	}
	// The window outlasts the sender's Schedule, whose caller may then change the cost.
	w.roomCost = cloneCost(s.cost())

	growth := 1.0
	if w.hasOvershot {
		growth /= max(w.size, 1)
	}
	// Further calls would only wait in the client's call queue, where the newest goes first.
	w.size = min(w.size+growth, callqueue.MaxInFlight)
}
