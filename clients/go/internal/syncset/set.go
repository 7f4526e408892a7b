// Package syncset has a set that is safe for concurrent use.
package syncset

import (
	"iter"
	"sync"
)

// A Set may be changed while it is iterated. The zero value is empty.
type Set[T comparable] struct{ members sync.Map }

// Add adds a member.
func (s *Set[T]) Add(member T) { s.members.Store(member, nil) }

// Delete removes a member.
func (s *Set[T]) Delete(member T) { s.members.Delete(member) }

// All returns the members in no particular order.
func (s *Set[T]) All() iter.Seq[T] {
	return func(yield func(T) bool) {
		s.members.Range(func(member, _ any) bool { return yield(member.(T)) })
	}
}

// IsEmpty reports whether the set has no members.
func (s *Set[T]) IsEmpty() bool {
	for range s.members.Range {
		return false
	}
	return true
}
