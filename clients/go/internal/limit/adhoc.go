package limit

// This file parses ad hoc limits, which a request brings in the format of tidegate.yaml. For example,
// {"capacity": 100, "refill": "10/s"} becomes a limit of 100 in a window of 10 seconds. Parsing is lenient, because
// only the service validates them.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
)

const dayMs = 86_400_000

var (
	// A unit is recognised by its first letters: "mil" is milliseconds, "mo" months, and any other "m" minutes. Months
	// and years have their shortest length.
	msByUnit = map[string]float64{
		"ms": 1, "mil": 1, "s": 1000, "m": 60_000, "h": 3_600_000,
		"d": dayMs, "w": 7 * dayMs, "mo": 28 * dayMs, "y": 365 * dayMs,
	}
	// durationTerm matches "1h" and "30min" in "1h30min". The count is optional, as in "10/s".
	durationTerm = regexp.MustCompile(`(?P<count>[\d.]*)(?P<unit>ms|mil|mo|[smhdwy])[a-z]*`)
	// normalizer turns "1,000 per second" into "1000/second".
	normalizer = strings.NewReplacer(" ", "", ",", "", "_", "", "per", "/")
)

// A writtenLimit has the fields of a limit in tidegate.yaml. Each algorithm uses only some of them.
type writtenLimit struct {
	Spec             // for the fields that need no conversion, such as the name and the unit
	Capacity, Queue  int64
	Refill, Rate     string // such as "10/s"
	Window, TTL, Per any    // a string such as "1h30m", or a number of milliseconds
}

// ParseAdHoc returns the limits that are not soft. It reports false for nil, or if one cannot be parsed.
func ParseAdHoc[Fields ~map[string]any](given []Fields) (limits []Spec, ok bool) {
	if given == nil {
		return nil, false
	}

	// A round trip through JSON accepts the same Go types as a call to the service does.
	var written []writtenLimit
	encoded, err := json.Marshal(given)
	if err != nil || json.Unmarshal(encoded, &written) != nil {
		return nil, false
	}

	for _, w := range written {
		spec, ok := w.parse()
		if !ok {
			return nil, false
		}
		if !spec.Soft {
			limits = append(limits, spec)
		}
	}
	return limits, true
}

func (w writtenLimit) parse() (Spec, bool) {
	spec := w.Spec
	spec.IsAdHoc = true
	spec.Limit = w.size()

	// A bucket's window is the time in which its rate refills it. Other limits state their window.
	units, periodMs := w.rate()
	if units > 0 {
		spec.WindowMs = periodMs * float64(spec.Limit) / units
	} else {
		spec.WindowMs = w.statedWindowMs()
	}

	// The client cannot count the algorithm "burst".
	if spec.Limit < 0 || spec.WindowMs <= 0 || spec.Algorithm == "burst" {
		return Spec{}, false
	}

	if spec.Name == "" {
		// The default name has the period as it was written: that of the rate if there is one.
		writtenPeriodMs := cmp.Or(periodMs, spec.WindowMs)
		spec.Name = spec.Unit + "/" + w.formatPeriod(writtenPeriodMs)
	}
	return spec, true
}

// rate returns the refill of a token bucket or the rate of a leaky bucket, and zeros for other limits.
func (w writtenLimit) rate() (units, periodMs float64) {
	return parseRate(w.Refill + w.Rate) // at most one of them is set
}

// statedWindowMs returns whichever of the three durations the limit has. The others count as 0.
func (w writtenLimit) statedWindowMs() float64 {
	return ParseDurationMs(w.Window) + ParseDurationMs(w.TTL) + ParseDurationMs(w.Per)
}

func (w writtenLimit) size() int64 {
	if w.Algorithm == "leaky-bucket" {
		// One request passes while the others queue.
		return w.Queue + 1
	}
	return cmp.Or(w.Limit, w.Capacity)
}

// formatPeriod returns the period as the service writes it in the id of a limit.
func (w writtenLimit) formatPeriod(ms float64) string {
	if w.HasPermits() {
		return w.Algorithm
	}
	if w.Per == "month" || w.Per == "year" {
		return fmt.Sprint(w.Per)
	}

	for _, unit := range []string{"d", "h", "m", "s"} {
		if math.Mod(ms, msByUnit[unit]) == 0 {
			return fmt.Sprintf("%.0f%s", ms/msByUnit[unit], unit)
		}
	}
	return fmt.Sprintf("%.0fms", ms)
}

// parseRate parses "10/s" or "10 per second". Parts that it cannot parse are 0.
func parseRate(rate string) (units, periodMs float64) {
	amount, period, _ := strings.Cut(normalize(rate), "/")
	units, _ = strconv.ParseFloat(amount, 64)
	return units, ParseDurationMs(period)
}

// ParseDurationMs returns 0 for a value that is no duration.
func ParseDurationMs(value any) float64 {
	written, isString := value.(string)
	if !isString {
		ms, _ := value.(float64)
		return ms
	}

	var ms float64
	for _, term := range durationTerm.FindAllStringSubmatch(normalize(written), -1) {
		count, _ := strconv.ParseFloat(cmp.Or(term[durationTerm.SubexpIndex("count")], "1"), 64)
		ms += count * msByUnit[term[durationTerm.SubexpIndex("unit")]]
	}
	return ms
}

func normalize(s string) string { return normalizer.Replace(strings.ToLower(s)) }
