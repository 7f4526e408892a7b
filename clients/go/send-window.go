package tidegate

import (
	"context"
	"math"
	"reflect"
	"slices"
	"time"
)

// A late timer must not lower the pace, so later calls make up for this much.
const catchUp = 2 * time.Millisecond

// room is what the limits of a request have left, right after they have allowed it.
type room struct {
	Jobs  float64 // how many more requests with the same cost fit
	GapUs float64 // the time that a leaky bucket keeps between two of them
}

// sendWindow lets the first jobs of a queue call the service at once, so that they do not wait for each other's
// answers. It needs the mutex of queues.
//
// The first job may always call. The next one may call beside it if the last allowed answer had room for all of them,
// and if the window is large enough. As in TCP, each allowed answer widens the window by one, and each denial halves
// it. Once it has overshot, it grows only by one in each round trip. So processes that compete for a few units do not
// all ask for the same ones.
//
// The service may deny one call and allow the next. So that no job loses its turn to a younger one, equal jobs pool
// their answers: the oldest gets an allowed one, and the youngest gets a denial. Jobs take their answers in order.
type sendWindow struct {
	askers      []*asker // the oldest first
	size        float64
	hasOvershot bool      // jobs that called together were denied, as happens if other processes take the same room
	room        room      // zero after a denial
	roomCost    Cost      // room counts jobs of this cost
	nextSlot    time.Time // under a leaky bucket, the earliest time of the next call
}

// asker is a job, from the start of its call until it takes an answer.
type asker struct {
	*job
	index  int           // of the request that belongs to the job's queue
	answer *timedAnswer  // set once
	ready  chan struct{} // signals that it has an answer, and that all older jobs have taken theirs
}

func (a *asker) cost() Cost { return a.requests[a.index].Cost }

// timedAnswer is an answer with the time at which its call was sent.
type timedAnswer struct {
	turn  *Reservation
	asked time.Time
}

// askInWindow makes the call of a job, and returns the job's answer. That may be the answer to an equal job's call.
func (j *job) askInWindow(ctx context.Context, hint *waiter) (timedAnswer, error) {
	queues := &j.client.queues
	own := queues.beginCall(j)

	answer, err := j.ask(hint)
	if err == nil {
		abandonSpare(queues.deliver(own, answer))
		select {
		case <-own.ready:
			return queues.take(own), nil
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	abandonSpare(queues.withdraw(own))
	return timedAnswer{}, err
}

// abandonSpare returns the cost and the permits of an answer that is left over, because a job was cancelled.
func abandonSpare(turn *Reservation) {
	if turn != nil {
		turn.abandon()
	}
}

// beginCall counts the call that a job is about to make, and lets the next job follow if there is room.
func (q *queues) beginCall(j *job) *asker {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	own := &asker{job: j, index: j.indexIn(j.queue), ready: make(chan struct{}, 1)}
	j.queue.window.add(own)

	if next := j.queue.nextToAsk(); next != nil && j.queue.timeUntilSend(next) != Never {
		next.wakeUp()
	}
	return own
}

// deliver passes the answer to a call on to the job that is due. It returns the reservation if no job needs it.
func (q *queues) deliver(sender *asker, answer timedAnswer) (spare *Reservation) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	window := &sender.queue.window
	window.resize(sender, answer.turn)
	return window.handOver(answer, sender)
}

// take removes a job that is ready from the window, and returns its answer.
func (q *queues) take(own *asker) timedAnswer {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	own.queue.window.remove(own)
	return *own.answer
}

// withdraw removes a job that ends without taking an answer. If it leaves a reservation that no other job needs, it
// returns that.
func (q *queues) withdraw(own *asker) (spare *Reservation) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	own.queue.window.remove(own)
	if own.answer == nil {
		return nil
	}
	// If this job's own call was cancelled, an equal job would otherwise wait for it for ever.
	return own.queue.window.handOver(*own.answer, own)
}

// timeUntilSend returns the time until a job may call beside the others, or Never if that depends on a further answer.
func (w *sendWindow) timeUntilSend(cost Cost) time.Duration {
	needed := relativeCost(cost, w.roomCost)
	for _, other := range w.askers {
		needed += relativeCost(other.cost(), w.roomCost)
	}
	if float64(len(w.askers)+1) > w.size || needed > w.room.Jobs {
		return Never
	}
	return max(time.Until(w.nextSlot), 0)
}

func (w *sendWindow) add(own *asker) {
	if now := time.Now(); len(w.askers) == 0 {
		w.nextSlot = now
	} else if now.Sub(w.nextSlot) > catchUp {
		w.nextSlot = now.Add(-catchUp)
	}
	if w.room.GapUs > 0 {
		gap := w.room.GapUs * float64(time.Microsecond) * relativeCost(own.cost(), w.roomCost)
		// The bound prevents an overflow. It delays nobody, because the first job of a queue does not wait for the slot.
		w.nextSlot = w.nextSlot.Add(time.Duration(min(gap, float64(time.Hour))))
	}

	at := len(w.askers)
	for at > 0 && w.askers[at-1].arrival > own.arrival {
		at--
	}
	w.askers = slices.Insert(w.askers, at, own)
	own.isAsking = true
}

func (w *sendWindow) remove(own *asker) {
	w.askers = slices.DeleteFunc(w.askers, func(other *asker) bool { return other == own })
	own.isAsking = false
	w.signalOldest()
}

func (w *sendWindow) signalOldest() {
	if len(w.askers) == 0 || w.askers[0].answer == nil {
		return
	}
	select {
	case w.askers[0].ready <- struct{}{}:
	default:
	}
}

func (w *sendWindow) handOver(answer timedAnswer, giver *asker) (spare *Reservation) {
	candidates := slices.All(w.askers)
	if !answer.turn.Allowed {
		candidates = slices.Backward(w.askers)
	}
	for _, receiver := range candidates {
		if receiver.answer == nil && reflect.DeepEqual(receiver.requests, giver.requests) {
			receiver.answer = &answer
			w.signalOldest()
			return nil
		}
	}
	return answer.turn
}

func (w *sendWindow) resize(sender *asker, turn *Reservation) {
	if !turn.Allowed {
		// A denial by another key of a list says nothing about the room at this one.
		if deniedIndex(turn.Decision) == sender.index {
			w.room, w.size = room{}, math.Floor(w.size/2)
			w.hasOvershot = w.hasOvershot || len(w.askers) > 1
		}
		return
	}

	// The fallback and an older service report no room. The cost is copied, because it outlasts the sender's Schedule.
	w.room, w.roomCost = room{}, copyOf(sender.cost())
	if sender.index < len(turn.room) {
		w.room = turn.room[sender.index]
	}

	growth := 1.0
	if w.hasOvershot {
		growth /= max(w.size, 1)
	}
	// Further calls would only wait in the client's call queue, where the newest goes first.
	w.size = min(w.size+growth, maxInFlight)
}

// relativeCost returns how many jobs of the measured cost a job counts as: 3,000 tokens count as 30 jobs of 100. A
// smaller job counts as a whole one, because another limit may count requests.
func relativeCost(cost, measured Cost) float64 {
	largest := ratioIn("", cost, measured)
	for _, one := range []Cost{cost, measured} {
		byUnit, _ := one.(ByUnit)
		for unit := range byUnit {
			largest = max(largest, ratioIn(unit, cost, measured))
		}
	}
	return largest
}

// ratioIn is relativeCost for one unit. It is infinite if only the measured cost is 0.
func ratioIn(unit string, cost, measured Cost) float64 {
	amount, measuredAmount := amountIn(unit, cost), amountIn(unit, measured)
	if amount <= measuredAmount {
		return 1
	}
	return amount / measuredAmount
}

func amountIn(unit string, cost Cost) float64 {
	if cost == nil {
		return 1
	}
	amount, _ := cost.amount(unit)
	return float64(amount)
}
