package tidegate

import (
	"context"
	"sync"
	"time"
)

const (
	// Two full batches can be in flight, so the answer to one shows that the timeout of the other is no outage.
	maxBatchCalls = maxInFlight / 2
	// Without this bound, a check would wait for two round trips to a distant or slow service.
	maxGatherTime = time.Millisecond
)

// Only calls of one kind share a batch.
type batchKind struct {
	policy string // because an answer waits for the slowest call
	isBusy bool
}

// outgoing is a call with the context of its caller.
type outgoing struct {
	ctx     context.Context
	encoded []byte
}

// A batch is the calls of one request.
type batch struct {
	calls []outgoing
	timer *time.Timer   // nil unless the batch has waited
	done  chan struct{} // closed when reply and err are set
	reply reply
	err   error
}

func newBatch(first outgoing) *batch {
	return &batch{calls: []outgoing{first}, done: make(chan struct{})}
}

// batches lets concurrent checks share a request. A batch is sent when it is full, when no other is in flight, or
// after maxGatherTime.
type batches struct {
	remote   *remote
	mutex    sync.Mutex
	open     map[batchKind]*batch
	inFlight int // without the calls that must go alone
}

// add sends an encoded call. It returns the batch, and the index of the call in it.
func (b *batches) add(kind batchKind, call outgoing, mayShare bool) (*batch, int) {
	if !mayShare || len(call.encoded) > maxCallBytes/maxBatchCalls {
		alone := newBatch(call)
		go func() {
			defer close(alone.done)
			alone.reply, alone.err = b.remote.send(alone.calls, nil, kind.isBusy)
		}()
		return alone, 0
	}
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if open := b.open[kind]; open != nil {
		if open.calls = append(open.calls, call); len(open.calls) == maxBatchCalls {
			b.flush(kind)
		}
		return open, len(open.calls) - 1
	}
	created := newBatch(call)
	if b.inFlight == 0 {
		b.send(kind, created)
		return created, 0
	}
	b.open[kind] = created
	created.timer = time.AfterFunc(maxGatherTime, func() {
		b.mutex.Lock()
		defer b.mutex.Unlock()
		if b.open[kind] == created {
			b.flush(kind)
		}
	})
	return created, 0
}

// flush sends the open batch of a kind. Like send, it needs the mutex.
func (b *batches) flush(kind batchKind) {
	b.open[kind].timer.Stop()
	b.send(kind, b.open[kind])
	delete(b.open, kind)
}

func (b *batches) send(kind batchKind, closed *batch) {
	b.inFlight++
	go func() {
		closed.reply, closed.err = b.remote.send(closed.calls, nil, kind.isBusy)
		defer close(closed.done)
		b.mutex.Lock()
		defer b.mutex.Unlock()
		if b.inFlight--; b.inFlight == 0 {
			for kind := range b.open {
				b.flush(kind)
			}
		}
	}()
}
