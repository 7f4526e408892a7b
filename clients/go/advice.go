package tidegate

import "time"

// advice is what the service adds to its decision for a job of Schedule, so that the client can time its next calls.
type advice struct {
	minPause time.Duration // after a denial: the job must pause this long, so that an older job elsewhere gets its turn
	pace     pace          // after a denial
	room     []room        // after an allowed decision: one for each request
}

// A pace is the rate at which a limit frees units. It is zero if it is unknown.
type pace struct{ unitsPerStep, stepMs float64 }

// room is the capacity that the limits of a request have left, right after they have allowed it.
type room struct {
	Jobs  float64 // how many more requests with the same cost fit
	GapUs float64 // the time that a leaky bucket keeps between two of them
}
