package tidegate

import "sync"

const maxQuietCalls = 16

// busyKeys finds the keys with many open calls. Their further calls wait in a separate queue.
type busyKeys struct {
	mutex sync.Mutex
	open  map[string]int
}

// enter counts a call until leave is called. A list has one name, so a key that all callers share does not make all of
// them busy.
func (b *busyKeys) enter(requests []Request) (isBusy bool, leave func()) {
	var joined []byte
	for _, request := range requests {
		joined = append(joined, request.Policy+":"+request.Key+"\n"...)
	}
	name := string(joined)
	b.mutex.Lock()
	defer b.mutex.Unlock()
	b.open[name]++
	return b.open[name] > maxQuietCalls, func() {
		b.mutex.Lock()
		defer b.mutex.Unlock()
		if b.open[name]--; b.open[name] == 0 {
			delete(b.open, name)
		}
	}
}
