package tidegate

import (
	"math"
	"time"

	"tidegate/internal/millis"
)

// A forecast predicts the turns of the later jobs in a wait queue from the denial of the first one. So a job that
// cannot wait that long gives up at once.
//
// For example, the first job's turn is in one second, and the limit frees a unit every two seconds. If each job costs
// one unit, the third job's turn is in five seconds.
type forecast struct {
	firstTurn  time.Time
	firstUnits float64
	pace       pace
	// unitsAhead has the costs of the jobs counted so far, by their allKeys. A job with other keys may be held up
	// elsewhere, so it does not count.
	unitsAhead map[string]float64
}

func newForecast(first *waiter, units float64, firstTurn time.Time, p pace) *forecast {
	unitsAhead := map[string]float64{first.allKeys: units}
	return &forecast{firstTurn: firstTurn, firstUnits: units, pace: p, unitsAhead: unitsAhead}
}

// waitMs returns the least wait of a job that follows those counted so far.
func (f *forecast) waitMs(w *waiter, units float64) float64 {
	// At firstTurn, there is room for the first job. A job that is cheaper needs that much less to be freed.
	cheaperBy := max(f.firstUnits-units, 0)
	unitsToFree := max(f.unitsAhead[w.allKeys]-cheaperBy, 0)
	steps := math.Floor(unitsToFree / max(f.pace.unitsPerStep, 1))
	return millis.Of(time.Until(f.firstTurn)) + steps*f.pace.stepMs
}

func (f *forecast) add(w *waiter, units float64) { f.unitsAhead[w.allKeys] += units }
