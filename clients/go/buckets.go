package tidegate

import (
	"cmp"
	"hash/maphash"
	"maps"
	"math"
	"time"
)

const (
	maxOwnBuckets = 262_144
	sharedSlots   = 65_536
)

// bucket counts one limit and key. A rate.Limiter could not take back a part of a reservation.
type bucket struct {
	used, perWindow, windowMs float64
	at                        time.Time
	isFixed                   bool // units return at the end of a window, instead of evenly
	isShared                  bool
}

func (b *bucket) refill(l limit, perWindow float64) {
	now := time.Now()
	b.perWindow, b.windowMs, b.isFixed = perWindow, l.WindowMs, l.Algorithm == "fixed-window"
	windows, at := now.Sub(b.at).Seconds()*1000/l.WindowMs, now
	if b.isFixed {
		windows = math.Floor(windows)
		at = b.at.Add(duration(windows * l.WindowMs))
	}
	if b.used, b.at = max(0, b.used-windows*perWindow), at; b.isFixed && b.used == 0 {
		if b.at = now; l.Start != "first-request" {
			b.at = now.Add(-duration(math.Mod(float64(now.UnixMilli()), l.WindowMs)))
		}
	}
}

func (b *bucket) returnedAt(units float64) time.Time {
	windows := units / b.perWindow
	if b.isFixed {
		windows = math.Ceil(windows)
	}
	return b.at.Add(duration(windows * b.windowMs))
}

type sharedID struct {
	policy   string
	position int
	slot     uint64
}

// buckets gives each key its own. If too many are in use, new keys share some, so that no flood of keys clears a count.
type buckets struct {
	seed    maphash.Seed
	own     map[uint64]*bucket
	shared  map[sharedID]*bucket
	sweptAt time.Time
}

func newBuckets() buckets {
	return buckets{seed: maphash.MakeSeed(), own: map[uint64]*bucket{}, shared: map[sharedID]*bucket{}}
}

func (b *buckets) nameOf(request Request, l limit) uint64 {
	return maphash.Comparable(b.seed, [...]string{request.Policy, request.Key, cmp.Or(l.ID, l.Name)})
}

func (b *buckets) find(request Request, l limit, position int) *bucket {
	name := b.nameOf(request, l)
	id := sharedID{request.Policy, position, name % sharedSlots}
	if l.Algorithm == "fair-share" {
		id.position, id.slot = -1, 0
	} else if b.own[name] != nil || len(b.own) < maxOwnBuckets {
		b.own[name] = cmp.Or(b.own[name], &bucket{})
		return b.own[name]
	}
	b.shared[id] = cmp.Or(b.shared[id], &bucket{isShared: true})
	return b.shared[id]
}

// makeRoom drops the buckets that are full again, once a second at most.
func (b *buckets) makeRoom() {
	if len(b.own) >= maxOwnBuckets && time.Since(b.sweptAt) >= time.Second {
		b.sweptAt = time.Now()
		maps.DeleteFunc(b.own, func(_ uint64, own *bucket) bool { return !own.returnedAt(own.used).After(b.sweptAt) })
	}
}
