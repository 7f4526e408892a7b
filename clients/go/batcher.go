package tidegate

import (
	"sync"
	"time"

	"tidegate/internal/callqueue"
)

const (
	// At least two batches must fit in flight. The timeout of one batch counts as an outage only if no other gets a
	// reply meanwhile (see overload.go).
	maxBatchCalls = callqueue.MaxInFlight / 2
	// Without this bound, a call would wait for two round trips to a distant or slow service.
	maxGatherTime = time.Millisecond
)

// A batcher lets concurrent calls share an HTTP request, much like Nagle's algorithm. It sends a batch when it is
// full, when no other is in flight, or after maxGatherTime.
type batcher struct {
	remote *remote

	mu        sync.Mutex
	gathering map[batchKind]*batch
	inFlight  int // batches, without the calls that were sent alone
}

// Only calls of one batchKind share a batch.
type batchKind struct {
	policy string // a reply waits for its slowest call, so a slow policy must not delay others
	class  trafficClass
	// granter is set for settlements and extensions: the endpoint that has granted their reservations.
	granter *endpoint
}

// A batch is the calls of one HTTP request. It is open while it gathers further calls.
type batch struct {
	calls []outgoingCall
	timer *time.Timer   // ends the gathering; nil if the batch was sent at once
	done  chan struct{} // closed when reply and err are set
	reply reply
	err   error
}

// A ticket refers to one call in a batch.
type ticket struct {
	batch *batch
	index int
}

func (t ticket) done() <-chan struct{} { return t.batch.done }

// read returns the answer to the call, and unmarshals its result. Wait for done first.
func (t ticket) read(result any) (answer, error) {
	if t.batch.err != nil {
		return answer{}, t.batch.err
	}
	return t.batch.reply.read(t.index, result)
}

func newBatcher(r *remote) *batcher {
	return &batcher{remote: r, gathering: map[batchKind]*batch{}}
}

func newBatch(first outgoingCall) *batch {
	return &batch{calls: []outgoingCall{first}, done: make(chan struct{})}
}

func (b *batch) send(r *remote, kind batchKind) {
	if kind.granter != nil {
		b.reply, b.err = r.sendToGranter(b.calls, kind.granter)
	} else {
		b.reply, b.err = r.send(b.calls, kind.class)
	}
}

// sendAlone sends a call in a request of its own, without blocking. It may be slow, so no batch waits for its end.
func (b *batcher) sendAlone(call outgoingCall, kind batchKind) ticket {
	single := newBatch(call)
	go func() {
		defer close(single.done)
		single.send(b.remote, kind)
	}()
	return ticket{batch: single}
}

// add sends a call together with others of its kind, without blocking.
func (b *batcher) add(call outgoingCall, kind batchKind) ticket {
	// A full batch of lists or of large calls would exceed the bounds of a request.
	if call.isList || len(call.encoded) > maxCallBytes/maxBatchCalls {
		return b.sendAlone(call, kind)
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	if open := b.gathering[kind]; open != nil {
		open.calls = append(open.calls, call)
		if len(open.calls) == maxBatchCalls {
			b.flushLocked(kind)
		}
		return ticket{batch: open, index: len(open.calls) - 1}
	}

	created := newBatch(call)
	if b.inFlight == 0 {
		b.sendLocked(created, kind)
	} else {
		b.gatherLocked(created, kind)
	}
	return ticket{batch: created}
}

// gatherLocked keeps a batch open for further calls.
func (b *batcher) gatherLocked(open *batch, kind batchKind) {
	b.gathering[kind] = open
	open.timer = time.AfterFunc(maxGatherTime, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.gathering[kind] == open {
			b.flushLocked(kind)
		}
	})
}

// flushLocked sends the open batch of a kind.
func (b *batcher) flushLocked(kind batchKind) {
	open := b.gathering[kind]
	delete(b.gathering, kind)
	open.timer.Stop()
	b.sendLocked(open, kind)
}

// sendLocked sends a batch without blocking, and counts it as in flight.
func (b *batcher) sendLocked(sent *batch, kind batchKind) {
	b.inFlight++
	go func() {
		defer close(sent.done)
		sent.send(b.remote, kind)
		b.onBatchEnded()
	}()
}

// onBatchEnded sends the open batches once nothing is in flight, because waiting would then only add latency.
func (b *batcher) onBatchEnded() {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.inFlight--
	if b.inFlight == 0 {
		for kind := range b.gathering {
			b.flushLocked(kind)
		}
	}
}
