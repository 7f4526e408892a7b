package async

import (
	"context"
	"sync"
	"time"
)

// An ExtendFunc is called at each deadline, with the number of earlier extensions. It returns the extra time, or the
// cause with which the context ends.
type ExtendFunc func(extensions int) (extra time.Duration, cause error)

// WithMovingDeadline returns a context whose deadline can be extended. Once stop has returned, extend is not running,
// and is never called again.
func WithMovingDeadline(deadline time.Time, extend ExtendFunc) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(context.Background())
	d := &movingDeadline{ctx: ctx, cancel: cancel, extend: extend}

	// The timer may fire before AfterFunc returns.
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timer = time.AfterFunc(time.Until(deadline), d.expire)
	return ctx, d.stop
}

type movingDeadline struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	extend ExtendFunc

	mu         sync.Mutex
	timer      *time.Timer
	extensions int
}

func (d *movingDeadline) expire() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ctx.Err() != nil {
		return
	}

	extra, cause := d.extend(d.extensions)
	if cause != nil {
		d.cancel(cause)
		return
	}
	d.extensions++
	d.timer.Reset(extra)
}

func (d *movingDeadline) stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timer.Stop()
	d.cancel(nil)
}
