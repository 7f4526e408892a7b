// Package async has ways to wait for background work that a context can interrupt.
package async

import (
	"context"
	"time"
)

// Detach runs work to its end, and ctx ends only the wait for it. A call to the service therefore always has a result,
// and an impatient caller can neither open a circuit nor keep it closed.
func Detach[T any](ctx context.Context, work func() (T, error)) (T, error) {
	var result T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		result, err = work()
	}()
	return Await(ctx, done, func() (T, error) { return result, err }, func(T) {})
}

// Await waits until done is closed, and returns the result of finish. If ctx ends first, it returns at once. Then
// finish runs in the background, and undo receives its result.
func Await[T any](ctx context.Context, done <-chan struct{}, finish func() (T, error), undo func(T)) (T, error) {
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

// Sleep waits for d, or until ctx ends or wake receives. wake may be nil. It returns the error of ctx.
func Sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) error {
	select {
	case <-time.After(d):
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// Signal sends on a channel with a buffer of one, unless a signal is already waiting there.
func Signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
