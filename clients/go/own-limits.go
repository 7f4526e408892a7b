package tidegate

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
		w.isAdHoc = true
		if w.Limit = cmp.Or(w.Limit, w.Capacity); w.Algorithm == "leaky-bucket" {
			w.Limit = w.Queue + 1
		}
		w.WindowMs = readDuration(w.Window) + readDuration(w.TTL) + readDuration(w.Per)
		amount, period, _ := strings.Cut(plain.Replace(strings.ToLower(w.Refill+w.Rate)), "/")
		if units, _ := strconv.ParseFloat(amount, 64); units > 0 {
			w.WindowMs = readDuration(period) * float64(w.Limit) / units
		}
		if w.Limit < 0 || w.WindowMs <= 0 || w.Algorithm == "burst" {
			return ofPolicy
		}
		periodMs := cmp.Or(readDuration(period), w.WindowMs)
		if w.Name = cmp.Or(w.Name, w.Unit+"/"+formatPeriod(w.limit, w.Per, periodMs)); !w.Soft {
			limits = append(limits, w.limit)
		}
	}
	return limits
}

// formatPeriod returns the period as the service writes it in the id of a limit.
func formatPeriod(l limit, per any, ms float64) string {
	if l.hasPermits() {
		return l.Algorithm
	}
	if per == "month" || per == "year" {
		return fmt.Sprint(per)
	}
	for _, unit := range []string{"d", "h", "m", "s"} {
		if math.Mod(ms, unitMs[unit]) == 0 {
			return fmt.Sprintf("%.0f%s", ms/unitMs[unit], unit)
		}
	}
	return fmt.Sprintf("%.0fms", ms)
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
