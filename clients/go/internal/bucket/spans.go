package bucket

import (
	"math"
	"slices"
	"time"
)

// spansPerWindow sets the precision: a unit returns up to this part of the window early.
const spansPerWindow = 20

// spans are the units of a sliding window or log by the time at which they return, the earliest first.
type spans struct {
	list  []span
	total float64
}

type span struct {
	returnsAt time.Time
	units     float64
}

// setTotal adds units that return at the given time, or removes the newest ones.
func (s *spans) setTotal(total float64, returnsAt time.Time, window time.Duration) {
	change := total - s.total
	s.total = total

	for change < 0 && len(s.list) > 0 {
		newest := &s.list[len(s.list)-1]
		removed := min(-change, newest.units)
		newest.units -= removed
		change += removed
		if newest.units == 0 {
			s.list = s.list[:len(s.list)-1]
		}
	}
	if change <= 0 {
		return
	}

	// The first spans stay apart, so that a small limit is exact.
	count := len(s.list)
	if count >= spansPerWindow && returnsAt.Sub(s.list[count-1].returnsAt) < window/spansPerWindow {
		s.list[count-1].units += change
	} else {
		s.list = append(s.list, span{returnsAt: returnsAt, units: change})
	}
}

// spread replaces all spans by units that return evenly between two times.
func (s *spans) spread(units float64, from, until time.Time) {
	*s = spans{}
	step := until.Sub(from) / spansPerWindow
	for part := 1; part <= spansPerWindow; part++ {
		total := math.Floor(units * float64(part) / spansPerWindow)
		if part == spansPerWindow {
			total = units
		}
		s.setTotal(total, from.Add(step*time.Duration(part)), 0)
	}
}

// dropReturned removes the units that have returned by now.
func (s *spans) dropReturned(now time.Time) {
	count := 0
	for count < len(s.list) && !s.list[count].returnsAt.After(now) {
		s.total -= s.list[count].units
		count++
	}
	s.list = slices.Delete(s.list, 0, count)
	if len(s.list) == 0 {
		s.total = 0
	}
}

// returnedAt returns the time by which so many units will have returned. It reports false if there are fewer.
func (s *spans) returnedAt(units float64) (time.Time, bool) {
	for _, next := range s.list {
		units -= next.units
		if units <= 0 {
			return next.returnsAt, true
		}
	}
	return time.Time{}, false
}
