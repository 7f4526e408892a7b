package main

import (
	"context"
	"sync/atomic"

	"tidegate"
)

// A job is a call of Schedule in the background. Its work lasts until finish is closed.
type job struct {
	result atomic.Pointer[any] // an empty object while it waits
	finish chan struct{}
	cancel context.CancelFunc
}

func startJob(ctx context.Context, client *tidegate.Client, s step) *job {
	ctx, cancel := context.WithCancel(ctx)
	j := &job{finish: make(chan struct{}), cancel: cancel}
	j.setResult(object{})

	go func() {
		turn, err := client.Schedule(ctx, s.maxWait(), s.requests()...)
		if err != nil {
			j.setResult(errorResult(err))
			return
		}
		j.setResult(toWireValue(turn.Decision))
		_ = turn.Run(ctx, func() error {
			<-j.finish
			return nil
		})
	}()
	return j
}

func (j *job) setResult(result any) { j.result.Store(&result) }
