package tidegate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

const dayMs = 86_400_000

var (
	unitMs = map[string]float64{
		"ms": 1, "mil": 1, "s": 1000, "m": 60_000, "h": 3_600_000,
		"d": dayMs, "w": 7 * dayMs, "mo": 28 * dayMs, "y": 365 * dayMs,
	}
	durationPart = regexp.MustCompile(`([\d.]*)(ms|mil|mo|[smhdwy])[a-z]*`)
	plain        = strings.NewReplacer(" ", "", ",", "", "_", "", "per", "/")
)

// ownLimits returns the Limits of a request that are not soft, for the fallback. Only the service validates them. If
// there are none, or if one cannot be read, it returns those of the policy.
func ownLimits(request Request, ofPolicy []limit) (limits []limit) {
	var written []struct {
		limit
		Capacity, Queue  int64
		Refill, Rate     string
		Window, TTL, Per any
	}
	if encoded, _ := json.Marshal(request.Limits); json.Unmarshal(encoded, &written) != nil || written == nil {
		return ofPolicy
	}
	for _, w := range written {
		w.Limit = cmp.Or(w.Limit, w.Capacity, w.Queue+1)
		w.WindowMs = readDuration(w.Window) + readDuration(w.TTL) + readDuration(w.Per)
		amount, period, _ := strings.Cut(plain.Replace(strings.ToLower(w.Refill+w.Rate)), "/")
		if units, _ := strconv.ParseFloat(amount, 64); units > 0 {
			w.WindowMs = readDuration(period) * float64(w.Limit) / units
		}
		if w.Limit <= 0 || w.WindowMs <= 0 || w.Algorithm == "burst" {
			return ofPolicy
		}
		if w.Name = cmp.Or(w.Name, fmt.Sprintf("%s-%.0f%s", w.Algorithm, w.WindowMs, w.Unit)); !w.Soft {
			limits = append(limits, w.limit)
		}
	}
	return limits
}

func readDuration(value any) float64 {
	ms, _ := value.(float64)
	written, _ := value.(string)
	for _, part := range durationPart.FindAllStringSubmatch(plain.Replace(strings.ToLower(written)), -1) {
		count, _ := strconv.ParseFloat(cmp.Or(part[1], "1"), 64)
		ms += count * unitMs[part[2]]
	}
	return ms
}
