package tidegate

import (
	"math"
	"time"
)

// A step is the pace of a limit: at most so many units pass in so many milliseconds. It is zero if the pace is unknown.
type step struct{ units, ms float64 }

// A forecast predicts the turns of the later jobs in a queue from the denial of the first one. So a job that cannot
// wait that long gives up at once.
type forecast struct {
	firstTurn  time.Time
	firstUnits float64
	step       step
	// unitsAhead has the costs of the jobs counted so far, by their allKeys. A job with other keys may be held up
	// elsewhere, so it does not count.
	unitsAhead map[string]float64
}

// waitMs returns the least wait of a job that follows those counted so far.
func (f *forecast) waitMs(w *waiter, units float64) float64 {
	// A job that is cheaper than the first needs that much less to be refilled.
	saving := max(f.firstUnits-units, 0)
	missing := max(f.unitsAhead[w.allKeys]-saving, 0)
	steps := math.Floor(missing / max(f.step.units, 1))
	return milliseconds(time.Until(f.firstTurn)) + steps*f.step.ms
}

func (f *forecast) add(w *waiter, units float64) { f.unitsAhead[w.allKeys] += units }
