package bucket

import (
	"cmp"
	"hash/maphash"
	"maps"
	"time"

	"tidegate/internal/limit"
)

const (
	// MaxBuckets bounds the private buckets, and likewise the shared buckets of ad hoc limits.
	MaxBuckets = 262_144

	sharedSlots   = 65_536 // for each limit
	sweepInterval = time.Second
)

// A Store gives each key a private bucket for each limit, as long as there is room. It is not safe for concurrent use.
//
// A bucket in use is never evicted, or a flood of keys could clear a count. Instead, further keys are hashed into
// shared buckets. Two limits never share one, because the faster would refill the slower.
type Store struct {
	seed        maphash.Seed
	private     table
	shared      table // bounded by the number of limits in the catalog
	sharedAdHoc table // requests can bring ever new limits, so these need a bound of their own
	sweptAt     time.Time
}

// A table is indexed by a hash, so that a long key takes no more memory than a short one.
type table map[uint64]*Bucket

// NewStore returns an empty store.
func NewStore() *Store {
	return &Store{seed: maphash.MakeSeed(), private: table{}, shared: table{}, sharedAdHoc: table{}}
}

// GetOrCreate returns the bucket that counts a key under a limit.
func (s *Store) GetOrCreate(policy, key string, l limit.Spec) *Bucket {
	id := s.hash(policy, key, l)
	if s.private.hasRoomFor(id) {
		return s.private.getOrCreate(id, Private)
	}

	// Each limit has a range of slots, and the key selects one of them.
	slot := s.hash(policy, "", l) + id%sharedSlots
	switch {
	case !l.IsAdHoc:
		return s.shared.getOrCreate(slot, Shared)
	case s.sharedAdHoc.hasRoomFor(slot):
		return s.sharedAdHoc.getOrCreate(slot, Shared)
	default:
		return &Bucket{Kind: Unstored}
	}
}

// Remove drops the private buckets of a key.
func (s *Store) Remove(policy, key string, limits []limit.Spec) {
	for _, l := range limits {
		delete(s.private, s.hash(policy, key, l))
	}
}

// MakeRoom drops the buckets whose units have all returned, if a table is full. Call it only between requests, because
// it may drop a bucket that has not been charged yet.
func (s *Store) MakeRoom() {
	isFull := len(s.private) >= MaxBuckets || len(s.sharedAdHoc) >= MaxBuckets
	if !isFull || time.Since(s.sweptAt) < sweepInterval {
		return
	}

	s.sweptAt = time.Now()
	s.private.dropUnused(s.sweptAt)
	s.sharedAdHoc.dropUnused(s.sweptAt)
}

// Len returns the sizes of the two tables that [MaxBuckets] bounds.
func (s *Store) Len() (private, sharedAdHoc int) { return len(s.private), len(s.sharedAdHoc) }

func (s *Store) hash(policy, key string, l limit.Spec) uint64 {
	return maphash.Comparable(s.seed, [...]string{policy, key, cmp.Or(l.ID, l.Name)})
}

func (t table) hasRoomFor(id uint64) bool { return t[id] != nil || len(t) < MaxBuckets }

func (t table) getOrCreate(id uint64, kind Kind) *Bucket {
	if t[id] == nil {
		t[id] = &Bucket{Kind: kind}
	}
	return t[id]
}

func (t table) dropUnused(now time.Time) {
	maps.DeleteFunc(t, func(_ uint64, b *Bucket) bool { return !b.RefilledAt(b.Used).After(now) })
}
