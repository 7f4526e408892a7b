package tidegate

import (
	"maps"
	"slices"
	"time"
	"unicode/utf16"
)

// The bounds of the service. The client tests them itself, so that an outage hides no mistake.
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

// A Cost is [Units] or [ByUnit].
type Cost interface {
	// amount returns the cost for a limit with this unit, and whether the cost specifies it.
	amount(unit string) (n int64, isSpecified bool)
}

// Units is the same cost for every limit.
type Units int64

func (u Units) amount(string) (int64, bool) { return int64(u), true }

// ByUnit is a cost for each unit, such as ByUnit{"tokens": 1200}. A limit without a unit counts one request.
type ByUnit map[string]int64

func (b ByUnit) amount(unit string) (int64, bool) {
	if unit == "" {
		return 1, false
	}
	n, ok := b[unit]
	return n, ok
}

// amountOf returns what a cost, which may be nil, takes from a limit with this unit.
func amountOf(cost Cost, unit string) int64 {
	if cost == nil {
		return 1
	}
	n, _ := cost.amount(unit)
	return n
}

// cloneRequests copies requests with their costs.
func cloneRequests(requests []Request) []Request {
	clones := slices.Clone(requests)
	for i := range clones {
		clones[i].Cost = cloneCost(clones[i].Cost)
	}
	return clones
}

func cloneCost(cost Cost) Cost {
	if byUnit, ok := cost.(ByUnit); ok {
		return maps.Clone(byUnit)
	}
	return cost
}

func validateRequests(requests []Request) error {
	if len(requests) == 0 || len(requests) > maxListLength {
		return mistakef("requests must be 1 to %d, got %d", maxListLength, len(requests))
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
		return mistakef("key must have 1 to %d characters, got %d", maxKeyLength, length)
	}
	return validateCost("cost", r.Cost)
}

// validateCost names the field in its error.
func validateCost(field string, cost Cost) error {
	switch cost := cost.(type) {
	case Units:
		return validateAmount(field, int64(cost))
	case ByUnit:
		for _, amount := range cost {
			if err := validateAmount(field, amount); err != nil {
				return err
			}
		}
	}
	return nil
}

func validateAmount(field string, amount int64) error {
	if amount < 0 || amount > maxUnits {
		return mistakef("%s must be from 0 to %d, got %d", field, int64(maxUnits), amount)
	}
	return nil
}
