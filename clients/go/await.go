package tidegate

import (
	"context"
	"time"
)

// detach runs work to its end, and ctx ends only the wait for it. So an impatient caller can neither open a circuit
// nor keep it closed.
func detach[T any](ctx context.Context, work func() (T, error)) (T, error) {
	var result T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		result, err = work()
	}()
	return await(ctx, done, func() (T, error) { return result, err }, func(T) {})
}

// await waits until done is closed, and returns the result of finish. If ctx ends first, it returns at once. Then
// finish runs in the background, and undo receives its result.
func await[T any](ctx context.Context, done <-chan struct{}, finish func() (T, error), undo func(T)) (T, error) {
	select {
	case <-done:
	case <-ctx.Done():
	}
	if ctx.Err() == nil {
		return finish()
	}

	go func() {
		<-done
		if result, err := finish(); err == nil {
			undo(result)
		}
	}()
	var zero T
	return zero, ctx.Err()
}

// sleep waits for d, unless ctx ends or wake receives before. wake may be nil.
func sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) error {
	select {
	case <-time.After(d):
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// signal sends on a channel with a buffer of one, unless a signal is already waiting there.
func signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
