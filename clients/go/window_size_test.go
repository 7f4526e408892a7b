package tidegate

import (
	"math"
	"testing"

	"tidegate/internal/assert"
)

func TestRelativeCost(t *testing.T) {
	tests := []struct {
		name            string
		cost, reference Cost
		want            float64
	}{
		{name: "two default costs are equal", cost: nil, reference: nil, want: 1},
		{name: "the default cost is one unit", cost: Units(3), reference: nil, want: 3},
		{name: "a smaller job counts as a whole one", cost: Units(1), reference: Units(4), want: 1},
		{name: "a free job measures no room", cost: Units(1), reference: Units(0), want: math.Inf(1)},
		{
			name:      "the unit with the largest ratio decides",
			cost:      ByUnit{"tokens": 3_000, "images": 2},
			reference: ByUnit{"tokens": 100, "images": 1},
			want:      30,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			assert.Equal(t, "relative cost", relativeCost(test.cost, test.reference), test.want)
		})
	}
}
