package tidegate

import (
	"maps"
	"sync"
	"time"
)

// tolerance is the share by which a gap may shrink. Without it, each late timer would lower the rate for good.
const tolerance = 0.1

// spacing keeps the jobs of a leaky bucket apart after a busy moment: a job that starts late holds back the next job
// of its key.
type spacing struct {
	mutex     sync.Mutex
	notBefore map[queueName]time.Time
	sweepSize int
}

// start records the start of a job. If it must still wait, start returns the index of that request and the time.
func (s *spacing) start(requests []Request, gapsMs []float64, due time.Time) (int, time.Duration) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	now := time.Now()
	for at, gapMs := range gapsMs {
		if end := s.notBefore[nameOf(requests[at])]; gapMs > 0 && end.After(now) {
			return at, end.Sub(now)
		}
	}
	for at, gapMs := range gapsMs {
		if gapMs > 0 && milliseconds(now.Sub(due)) > tolerance*gapMs {
			s.notBefore[nameOf(requests[at])] = now.Add(time.Duration((1-tolerance)*gapMs) * time.Millisecond)
		}
	}
	if len(s.notBefore) > s.sweepSize {
		maps.DeleteFunc(s.notBefore, func(_ queueName, end time.Time) bool { return end.Before(now) })
		s.sweepSize = 2 * len(s.notBefore)
	}
	return 0, 0
}
