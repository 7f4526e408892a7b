package tidegate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// A Settlement ends a reservation. All fields are optional.
type Settlement struct {
	Used     Cost   // replaces the estimate
	UsedEach []Cost // for a list, in place of Used: one for each request. Nil keeps its estimate
}

// A Receipt is the result of a settlement.
type Receipt struct {
	Settled bool // false if nothing was held, or if it is pending
	Pending bool // it got no answer, and is sent again until the ttl ends
	Crossed []Crossing
}

// holder keeps a reservation: the service, or the fallback.
type holder interface {
	settle(Settlement) (Receipt, error)
	extend() (bool, error)
}

// A Reservation is a decision that holds its cost and its permits until it is settled, or until its ttl ends.
type Reservation struct {
	Decision
	start   time.Time     // the end of its Delay
	pause   time.Duration // between two extensions; 0 if it needs none
	rest    time.Duration // the least pause of a job that waits behind an older one
	step    step
	room    []room    // for an allowed job: one for each request
	running *sync.Map // of its client
	settled func()
	mutex   sync.Mutex
	holder  holder // nil if nothing is held
}

// Run calls work, and extends the reservation meanwhile. Then it settles, also after a panic, unless work has settled.
// It waits for Delay first. For a denial it returns [ErrDenied] at once.
func (r *Reservation) Run(ctx context.Context, work func() error) error {
	if !r.Allowed {
		return fmt.Errorf("%w: %s", ErrDenied, r.Denial.Detail)
	}
	if r.running != nil {
		r.running.Store(r, nil)
		defer r.running.Delete(r)
	}
	if err := r.awaitStart(ctx); err != nil {
		return err
	}
	defer func() { _, _ = r.Settle(Settlement{}) }()
	defer r.keep()()
	return work()
}

// Settle corrects the cost and releases the permits. A second call is harmless. It has no context, because the work of
// a caller who has left must be charged too: the Timeout of the client bounds it. If the settlement is late or lost,
// the client logs a warning.
func (r *Reservation) Settle(settlement Settlement) (Receipt, error) {
	settlement.Used, settlement.UsedEach = copyOf(settlement.Used), slices.Clone(settlement.UsedEach)
	err := validateCost("used", settlement.Used)
	for at, used := range settlement.UsedEach {
		settlement.UsedEach[at], err = copyOf(used), errors.Join(err, validateCost("used", used))
	}
	if err != nil {
		return Receipt{}, err
	}
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if r.holder == nil {
		return Receipt{}, nil
	}
	receipt, err := r.holder.settle(settlement)
	if err == nil {
		r.holder = nil
		r.settled()
	}
	return receipt, err
}

// Extend restarts the ttl. It returns false if the reservation is not held any more. [Reservation.Run] and the
// middlewares call it by themselves.
func (r *Reservation) Extend(ctx context.Context) (bool, error) {
	return detach(ctx, func() (bool, error) {
		r.mutex.Lock()
		defer r.mutex.Unlock()
		if r.holder == nil {
			return false, nil
		}
		return r.holder.extend()
	}, nil)
}

// keep extends the reservation until the returned function is called.
func (r *Reservation) keep() (stop func()) {
	if r.pause == 0 {
		return func() {}
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		for pause := r.pause; sleep(ctx, pause, nil) == nil; {
			isHeld, err := r.Extend(ctx)
			if pause = r.pause; err != nil {
				pause = min(pause, resendPause)
			} else if !isHeld {
				return
			}
		}
	}()
	return stop
}

// awaitStart waits for the turn in a leaky bucket. If ctx ends before, it abandons the reservation.
func (r *Reservation) awaitStart(ctx context.Context) error {
	if r.Delay == 0 {
		return nil
	}
	defer r.keep()()
	err := sleep(ctx, time.Until(r.start), nil)
	if err != nil {
		r.abandon()
	}
	return err
}

// abandon returns the cost and the permits of a request whose work has not begun.
func (r *Reservation) abandon() {
	_, _ = r.Settle(Settlement{Used: Units(0)})
}

func sleep(ctx context.Context, pause time.Duration, wake <-chan struct{}) error {
	select {
	case <-time.After(pause):
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err()
}
