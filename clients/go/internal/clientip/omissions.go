package clientip

import (
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	omissionTTL = time.Hour
	// Callers choose the segments. So at this size a new omission is dropped, because nobody may evict a known one.
	maxOmissions  = 3000
	sweepInterval = time.Minute
)

// omissions remembers which forwarding headers a proxy does not write, for each first segment of a path. Each call
// takes constant time, except for one sweep in a minute.
type omissions struct {
	count atomic.Int64 // lets the usual request find the map empty without the lock

	mu        sync.Mutex
	expiresAt map[omission]time.Time
	nextSweep time.Time
}

type omission struct{ peer, header, segment string }

func (o *omissions) isEmpty() bool { return o.count.Load() == 0 }

// has reports whether the peer omits the header. An omission at "/login" also holds for "/LOGIN", which a router may
// take for the same route. The reverse is not true, because nginx may send "/LOGIN" to another location.
func (o *omissions) has(peer, header, segment string) bool {
	now := time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.sweep(now)
	isKnown := func(spelling string) bool { return now.Before(o.expiresAt[omission{peer, header, spelling}]) }
	return isKnown(segment) || isKnown(strings.ToLower(segment))
}

func (o *omissions) record(peer, header, segment string) {
	// The copy does not keep the whole request line in memory.
	key, now := omission{peer, header, strings.Clone(segment)}, time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.sweep(now)
	if _, isKnown := o.expiresAt[key]; isKnown || len(o.expiresAt) < maxOmissions {
		o.expiresAt[key] = now.Add(omissionTTL)
		o.count.Store(int64(len(o.expiresAt)))
	}
}

func (o *omissions) sweep(now time.Time) {
	if now.Before(o.nextSweep) {
		return
	}
	o.nextSweep = now.Add(sweepInterval)
	maps.DeleteFunc(o.expiresAt, func(_ omission, expiresAt time.Time) bool { return !now.Before(expiresAt) })
	o.count.Store(int64(len(o.expiresAt)))
}
