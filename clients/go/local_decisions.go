package tidegate

// This file builds the decisions of the fallback, with the headers and the bodies that the service would write.

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"
)

const (
	// defaultRetryAfter is the wait after a denial whose end the client cannot compute.
	defaultRetryAfter = time.Second
	problemTypes      = "https://iana.org/assignments/http-problem-types#"

	// minQuotaWait is the shortest wait for which a denial speaks of a quota, and not of too many requests.
	minQuotaWait = 2 * time.Hour
	// maxHeaderWait is the longest wait in Retry-After. A much longer one overflows the timers of JavaScript clients.
	maxHeaderWait = 20 * 24 * time.Hour
)

// unlimited returns a decision that allows a request without counting it.
func unlimited(policy, key, source string) Decision {
	return Decision{Allowed: true, Policy: policy, Key: key, Source: source}.underLimit("unlimited", maxUnits, maxUnits)
}

// underLimit returns the decision with the numbers of a limit.
func (d Decision) underLimit(name string, size, remaining int64) Decision {
	d.LimitName = name
	d.Limit = size
	d.Remaining = remaining
	return d
}

// deniedFor returns the decision as a denial that ends after wait. That is Never if the cost exceeds the limit.
func (d Decision) deniedFor(wait time.Duration) Decision {
	d.Allowed = false
	d.RetryAfter = wait
	d.Denial = &Problem{
		Type:             problemTypes + "quota-exceeded",
		Title:            "Request cannot be satisfied as assigned quota has been exceeded",
		Status:           http.StatusTooManyRequests,
		ViolatedPolicies: []string{d.LimitName},
	}

	if wait == Never {
		d.Headers = map[string]string{"X-Should-Retry": "false"}
		d.Denial.Detail = "This request is larger than the rate limit allows. Retrying will not help."
		return d
	}

	d.Headers = map[string]string{"Retry-After": fmt.Sprint(int64(math.Ceil(min(wait, maxHeaderWait).Seconds())))}
	if wait > maxHeaderWait {
		d.Headers["X-Should-Retry"] = "false"
	}

	reason := "Too many requests. "
	if wait >= minQuotaWait {
		reason = "Quota exceeded. "
	}
	d.Denial.Detail = reason + retryAdvice(wait)
	return d
}

// deniedAsUnavailable returns the decision as a denial that is the fault of the rate limiter, and not of the caller.
func (d Decision) deniedAsUnavailable(source string) Decision {
	d = d.deniedFor(defaultRetryAfter)
	d.Source = source
	d.Remaining = 0
	d.Denial = &Problem{
		Type:   problemTypes + "temporary-reduced-capacity",
		Title:  "Request cannot be satisfied due to temporary server capacity constraints",
		Status: http.StatusServiceUnavailable,
		Detail: "The rate limiter is temporarily unavailable. " + retryAdvice(defaultRetryAfter),
	}
	return d
}

// strictest returns the decision with the longest wait, and among those the one with the fewest remaining units. If
// it is allowed, it gets the longest delay of all.
func strictest(decisions []*Decision) Decision {
	result := *slices.MinFunc(decisions, func(a, b *Decision) int {
		return cmp.Or(cmp.Compare(b.RetryAfter, a.RetryAfter), cmp.Compare(a.Remaining, b.Remaining))
	})
	for _, decision := range decisions {
		if result.Allowed {
			result.Delay = max(result.Delay, decision.Delay)
		}
	}
	return result
}
