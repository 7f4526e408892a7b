package tidegate

import (
	"slices"
	"time"

	"tidegate/internal/async"
)

// A sendWindow lets the first jobs of a wait queue call the service at once, so that they do not wait for each other's
// round trips. The mutex of waitQueues guards it.
//
// The first job may always call. The windowSize decides whether the next one may call beside it.
//
// The service may deny one call and allow the next. So that no job loses its turn to a younger one, equal jobs pool
// their outcomes: the oldest gets an allowed one, and the youngest gets a denial. Jobs take their outcomes in order.
type sendWindow struct {
	senders []*sender // the oldest first
	size    windowSize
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
func (win *sendWindow) timeUntilSend(cost Cost) time.Duration {
	return win.size.timeUntilSend(cost, win.senders)
}

// add inserts a job by its arrival, when its call begins.
func (win *sendWindow) add(s *sender) {
	win.size.recordCall(s.cost(), len(win.senders))

	i := len(win.senders)
	for i > 0 && s.isOlderThan(win.senders[i-1].waiter) {
		i--
	}
	win.senders = slices.Insert(win.senders, i, s)
	s.isSending = true
}

func (win *sendWindow) remove(s *sender) {
	win.senders = slices.DeleteFunc(win.senders, func(other *sender) bool { return other == s })
	s.isSending = false
	win.signalOldest()
}

// handOver gives an outcome to a job whose requests equal those of from: to the oldest if it is allowed, and otherwise
// to the youngest. If a job was cancelled, no job may be left that needs it. It then returns the spare reservation.
func (win *sendWindow) handOver(from *sender, result outcome) (spare *Reservation) {
	candidates := slices.All(win.senders)
	if !result.Allowed {
		candidates = slices.Backward(win.senders)
	}

	for _, receiver := range candidates {
		if receiver.result == nil && receiver.hasEqualRequests(from.waiter) {
			receiver.result = &result
			win.signalOldest()
			return nil
		}
	}
	return result.Reservation
}

// signalOldest lets the oldest job take its outcome, if it has one.
func (win *sendWindow) signalOldest() {
	if len(win.senders) > 0 && win.senders[0].result != nil {
		async.Signal(win.senders[0].ready)
	}
}

// resize adapts the window to the outcome of a sender's call.
func (win *sendWindow) resize(s *sender, result outcome) {
	if result.Allowed {
		var left room // the fallback reports none
		if s.requestIndex < len(result.advice.room) {
			left = result.advice.room[s.requestIndex]
		}
		win.size.grow(left, s.cost())
		return
	}

	// A denial by another key of a list says nothing about the room at this one.
	if deniedIndex(result.Decision) == s.requestIndex {
		win.size.shrink(len(win.senders))
	}
}
