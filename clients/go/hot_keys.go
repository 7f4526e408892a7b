package tidegate

import (
	"strings"
	"sync"
)

// A key is hot while it has more open calls than this. A call is open while it is queued or in flight.
const hotKeyThreshold = 16

// A trafficClass selects one of two call queues, so that a flood of one key delays no other key.
type trafficClass int

const (
	normalTraffic trafficClass = iota
	hotKeyTraffic
)

// hotKeys counts the open calls of each key, to classify further calls. It is safe for concurrent use.
type hotKeys struct {
	mu        sync.Mutex
	openCalls map[string]int
}

func newHotKeys() *hotKeys { return &hotKeys{openCalls: map[string]int{}} }

// enter counts a call until leave is called, and returns its class. A list counts as one key, so a key that all callers
// share does not make all of them hot.
func (h *hotKeys) enter(requests []Request) (class trafficClass, leave func()) {
	keys := joinKeys(requests)
	leave = func() { h.leave(keys) }

	h.mu.Lock()
	defer h.mu.Unlock()
	h.openCalls[keys]++
	if h.openCalls[keys] > hotKeyThreshold {
		return hotKeyTraffic, leave
	}
	return normalTraffic, leave
}

func (h *hotKeys) leave(keys string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.openCalls[keys]--
	if h.openCalls[keys] == 0 {
		delete(h.openCalls, keys)
	}
}

func joinKeys(requests []Request) string {
	var joined strings.Builder
	for _, request := range requests {
		joined.WriteString(request.Policy + ":" + request.Key + "\n")
	}
	return joined.String()
}
