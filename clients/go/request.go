package tidegate

import (
	"slices"
	"time"
	"unicode/utf16"
)

// The bounds of the service. The client tests them itself, so that an outage hides no invalid request.
const (
	maxUnits      = 999_999_999_999_999
	maxListLength = 256
	maxKeyLength  = 65_536 // in UTF-16 code units
)

// A Request asks for units of a policy for one key. A list has one ID and one TTL: set them in any of its requests.
type Request struct {
	Policy string
	Key    string
	Cost   Cost // nil is Units(1)
	Plan   string
	Limits []Limit       // in place of a plan
	ID     string        // a repetition with the same ID is charged once
	TTL    time.Duration // of a reservation: the time after which it expires, unless it is extended
}

// A Limit has the fields of a limit in tidegate.yaml: Limit{"algorithm": "fixed-window", "limit": 5, "window": "1m"}.
type Limit map[string]any

// cloneRequests copies requests with their costs.
func cloneRequests(requests []Request) []Request {
	clones := slices.Clone(requests)
	for i := range clones {
		clones[i].Cost = cloneCost(clones[i].Cost)
	}
	return clones
}

func validateRequests(requests []Request) error {
	if len(requests) == 0 || len(requests) > maxListLength {
		return invalidf("requests must be 1 to %d, got %d", maxListLength, len(requests))
	}
	for _, request := range requests {
		if err := request.validate(); err != nil {
			return err
		}
	}
	return nil
}

func (r Request) validate() error {
	if length := len(utf16.Encode([]rune(r.Key))); length == 0 || length > maxKeyLength {
		return invalidf("key must have 1 to %d characters, got %d", maxKeyLength, length)
	}
	return validateCost("cost", r.Cost)
}
