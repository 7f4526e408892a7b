package tidegate

import "maps"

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

// amountOf returns the amount that a cost takes from a limit with this unit. A nil cost is 1.
func amountOf(cost Cost, unit string) int64 {
	if cost == nil {
		return 1
	}
	n, _ := cost.amount(unit)
	return n
}

func cloneCost(cost Cost) Cost {
	if byUnit, ok := cost.(ByUnit); ok {
		return maps.Clone(byUnit)
	}
	return cost
}

// validateCost returns an error that names the field if an amount is out of range.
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
		return invalidf("%s must be from 0 to %d, got %d", field, int64(maxUnits), amount)
	}
	return nil
}

// relativeCost returns how many jobs of the measured cost a job counts as: 3,000 tokens count as 30 jobs of 100. A
// smaller job counts as a whole one, because another limit may count requests.
func relativeCost(cost, measured Cost) float64 {
	largest := relativeCostIn("", cost, measured) // for a limit without a unit
	for _, either := range []Cost{cost, measured} {
		byUnit, _ := either.(ByUnit)
		for unit := range byUnit {
			largest = max(largest, relativeCostIn(unit, cost, measured))
		}
	}
	return largest
}

// relativeCostIn is relativeCost for one unit. It is infinite if only the measured cost is 0.
func relativeCostIn(unit string, cost, measured Cost) float64 {
	amount, measuredAmount := amountOf(cost, unit), amountOf(measured, unit)
	if amount <= measuredAmount {
		return 1
	}
	return float64(amount) / float64(measuredAmount)
}
