package tidegate

import (
	"testing"
	"testing/synctest"
	"time"
)

func localCheck(l limit) (*fallback, func(key string) *Reservation) {
	known := &catalog{Limits: map[string]map[string][]limit{"api": {"": {l}}}}
	f := newFallback(Options{OnServiceFailure: Local})
	return f, func(key string) *Reservation {
		decision, _ := f.decide(known, "check", []Request{{Policy: "api", Key: key}}, false)
		return decision
	}
}

func TestAFixedWindowOfTheFallbackEndsOnTime(t *testing.T) {
	for start, want := range map[string]string{"": "true 1s", "first-request": "true 1m0s"} {
		synctest.Test(t, func(t *testing.T) {
			_, check := localCheck(limit{Algorithm: "fixed-window", Limit: 1, WindowMs: 60_000, Start: start})
			time.Sleep(59 * time.Second)
			expect(t, want, check("ada").Allowed, check("ada").RetryAfter)
			time.Sleep(check("ada").RetryAfter)
			expect(t, "true false", check("ada").Allowed, check("ada").Allowed)
		})
	}
}

func TestAFullFallbackKeepsItsCountsUntilTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, check := localCheck(limit{Limit: 1, WindowMs: 60_000})
		check("ada")
		used := &bucket{used: 1, perWindow: 1, windowMs: 1000, at: time.Now()}
		for name := range uint64(maxOwnBuckets - 1) {
			f.buckets.own[name] = used
		}
		expect(t, "true false 262144", check("new").Allowed, check("new").Allowed, len(f.buckets.own))
		time.Sleep(time.Second)
		expect(t, "false 1", check("ada").Allowed, len(f.buckets.own))
	})
}
