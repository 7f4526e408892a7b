// Package recent has a map that forgets its oldest entries.
package recent

// A Map keeps at least its newest Size/2 entries, and at most Size. New entries go into a young generation, which
// replaces the old one when it is full. It is not safe for concurrent use.
type Map[K comparable, V any] struct {
	Size       int
	young, old map[K]V
}

// Get returns the value of a key, and whether there is one.
func (m *Map[K, V]) Get(key K) (V, bool) {
	value, ok := m.young[key]
	if !ok {
		value, ok = m.old[key]
	}
	return value, ok
}

// Set stores a value as the newest entry.
func (m *Map[K, V]) Set(key K, value V) {
	if m.young == nil || len(m.young) >= m.Size/2 {
		m.old, m.young = m.young, map[K]V{}
	}
	m.young[key] = value
}

// Delete removes a key, if it is there.
func (m *Map[K, V]) Delete(key K) {
	delete(m.young, key)
	delete(m.old, key)
}
