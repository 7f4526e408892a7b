package tidegate

import (
	"cmp"
	"hash/maphash"
	"maps"
	"math"
	"time"
)

const (
	maxBuckets    = 262_144
	sharedSlots   = 65_536
	sweepInterval = time.Second
)

// A bucket counts the units that a key has used of one limit during an outage. The Limiter of x/time/rate does not
// fit, because it cannot take back a part of a reservation.
type bucket struct {
	kind      bucketKind
	used      float64
	updatedAt time.Time // for a fixed window: the start of the current window

	unitsPerWindow float64
	windowMs       float64
	isFixedWindow  bool // units return at the end of a window, instead of evenly
}

type bucketKind uint8

const (
	privateBucket  bucketKind = iota // belongs to one key
	sharedBucket                     // belongs to several keys
	unstoredBucket                   // there was no room for it, so it cannot count
)

// refill adopts the current settings of the limit, and returns the units that have become due to the bucket.
func (b *bucket) refill(l limit, unitsPerWindow float64) {
	b.unitsPerWindow = unitsPerWindow
	b.windowMs = l.WindowMs
	b.isFixedWindow = l.Algorithm == "fixed-window"

	now := time.Now()
	windows := milliseconds(now.Sub(b.updatedAt)) / b.windowMs
	if !b.isFixedWindow {
		b.used = max(0, b.used-windows*unitsPerWindow)
		b.updatedAt = now
		return
	}

	windows = math.Floor(windows)
	b.used = max(0, b.used-windows*unitsPerWindow)
	switch {
	case b.used > 0:
		b.updatedAt = b.updatedAt.Add(duration(windows * b.windowMs))
	case l.Start == "first-request":
		b.updatedAt = now
	default:
		sinceBoundary := duration(math.Mod(float64(now.UnixMilli()), b.windowMs))
		b.updatedAt = now.Add(-sinceBoundary)
	}
}

// refilledAt returns the time by which so many units will have returned.
func (b *bucket) refilledAt(units float64) time.Time {
	windows := units / b.unitsPerWindow
	if b.isFixedWindow {
		windows = math.Ceil(windows)
	}
	return b.updatedAt.Add(duration(windows * b.windowMs))
}

// buckets gives each key a private bucket for each limit, as long as there is room. It is not safe for concurrent use.
//
// A bucket in use is never evicted, or a flood of keys could clear a count. Instead, further keys are hashed into
// shared buckets. Two limits never share one, because the faster would refill the slower.
type buckets struct {
	seed        maphash.Seed
	private     bucketTable
	shared      bucketTable // bounded by the number of limits in the catalog
	sharedAdHoc bucketTable // requests can bring ever new limits, so these need a bound of their own
	sweptAt     time.Time
}

// A bucketTable is indexed by a hash, so that a long key takes no more memory than a short one.
type bucketTable map[uint64]*bucket

func newBuckets() *buckets {
	return &buckets{seed: maphash.MakeSeed(), private: bucketTable{}, shared: bucketTable{}, sharedAdHoc: bucketTable{}}
}

// getOrCreate returns the bucket that counts a key under a limit.
func (b *buckets) getOrCreate(policy, key string, l limit) *bucket {
	id := b.hash(policy, key, l)
	if b.private.hasRoomFor(id) {
		return b.private.getOrCreate(id, privateBucket)
	}

	// Each limit has a range of slots, and the key selects one of them.
	slot := b.hash(policy, "", l) + id%sharedSlots
	switch {
	case !l.isAdHoc:
		return b.shared.getOrCreate(slot, sharedBucket)
	case b.sharedAdHoc.hasRoomFor(slot):
		return b.sharedAdHoc.getOrCreate(slot, sharedBucket)
	default:
		return &bucket{kind: unstoredBucket}
	}
}

// remove drops the private buckets of a key.
func (b *buckets) remove(policy, key string, limits []limit) {
	for _, l := range limits {
		delete(b.private, b.hash(policy, key, l))
	}
}

// makeRoom drops the buckets whose units have all returned, if a table is full.
func (b *buckets) makeRoom() {
	isFull := len(b.private) >= maxBuckets || len(b.sharedAdHoc) >= maxBuckets
	if !isFull || time.Since(b.sweptAt) < sweepInterval {
		return
	}

	b.sweptAt = time.Now()
	b.private.dropUnused(b.sweptAt)
	b.sharedAdHoc.dropUnused(b.sweptAt)
}

func (b *buckets) hash(policy, key string, l limit) uint64 {
	return maphash.Comparable(b.seed, [...]string{policy, key, cmp.Or(l.ID, l.Name)})
}

func (t bucketTable) hasRoomFor(id uint64) bool { return t[id] != nil || len(t) < maxBuckets }

func (t bucketTable) getOrCreate(id uint64, kind bucketKind) *bucket {
	if t[id] == nil {
		t[id] = &bucket{kind: kind}
	}
	return t[id]
}

func (t bucketTable) dropUnused(now time.Time) {
	maps.DeleteFunc(t, func(_ uint64, b *bucket) bool { return !b.refilledAt(b.used).After(now) })
}
