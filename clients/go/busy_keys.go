package tidegate

import (
	"strings"
	"sync"
)

const maxQuietCalls = 16

// A lane selects one of two call queues, so that a flood of one key delays no other key.
type lane int

const (
	quietLane lane = iota
	busyLane       // for keys with more than maxQuietCalls open calls
)

// busyKeys counts the open calls of each key.
type busyKeys struct {
	mu        sync.Mutex
	openCalls map[string]int
}

func newBusyKeys() *busyKeys { return &busyKeys{openCalls: map[string]int{}} }

// enter counts a call until leave is called, and returns its lane. A list counts as one key, so a key that all callers
// share does not make all of them busy.
func (b *busyKeys) enter(requests []Request) (_ lane, leave func()) {
	var joined strings.Builder
	for _, request := range requests {
		joined.WriteString(request.Policy + ":" + request.Key + "\n")
	}
	keys := joined.String()
	leave = func() { b.leave(keys) }

	b.mu.Lock()
	defer b.mu.Unlock()
	b.openCalls[keys]++
	if b.openCalls[keys] > maxQuietCalls {
		return busyLane, leave
	}
	return quietLane, leave
}

func (b *busyKeys) leave(keys string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.openCalls[keys]--
	if b.openCalls[keys] == 0 {
		delete(b.openCalls, keys)
	}
}
