package tidegate

import (
	"cmp"
	"hash/maphash"
	"maps"
	"math"
	"time"
)

const (
	maxBuckets  = 262_144
	sharedSlots = 65_536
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

// buckets gives each key its own. If too many are in use, new keys share some, so that no flood of keys clears a count.
// Two limits never share one, because the faster would refill the slower.
type buckets struct {
	seed    maphash.Seed
	own     map[uint64]*bucket
	shared  map[uint64]*bucket // for the limits of the catalog, whose number bounds it
	adHoc   map[uint64]*bucket // shared too, for the limits that requests bring
	sweptAt time.Time
}

func newBuckets() buckets {
	type table = map[uint64]*bucket
	return buckets{seed: maphash.MakeSeed(), own: table{}, shared: table{}, adHoc: table{}}
}

func (b *buckets) nameOf(request Request, l limit) uint64 {
	return maphash.Comparable(b.seed, [...]string{request.Policy, request.Key, cmp.Or(l.ID, l.Name)})
}

// find returns false, and a bucket that is not kept, if there is no room for a limit of the request.
func (b *buckets) find(request Request, l limit) (*bucket, bool) {
	name := b.nameOf(request, l)
	if b.own[name] != nil || len(b.own) < maxBuckets {
		b.own[name] = cmp.Or(b.own[name], &bucket{})
		return b.own[name], true
	}
	name, table := b.nameOf(Request{Policy: request.Policy}, l)+name%sharedSlots, b.shared
	if l.isAdHoc {
		if table = b.adHoc; table[name] == nil && len(table) >= maxBuckets {
			return &bucket{}, false
		}
	}
	table[name] = cmp.Or(table[name], &bucket{isShared: true})
	return table[name], true
}

// makeRoom drops the buckets that are full again, once a second at most.
func (b *buckets) makeRoom() {
	if max(len(b.own), len(b.adHoc)) >= maxBuckets && time.Since(b.sweptAt) >= time.Second {
		b.sweptAt = time.Now()
		isFull := func(_ uint64, kept *bucket) bool { return !kept.returnedAt(kept.used).After(b.sweptAt) }
		maps.DeleteFunc(b.own, isFull)
		maps.DeleteFunc(b.adHoc, isFull)
	}
}
