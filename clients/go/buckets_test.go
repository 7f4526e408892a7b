package tidegate

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"
)

func localCheck(l limit) (*fallback, func(key string) *Reservation) {
	known := &catalog{Limits: map[string]map[string][]limit{"api": {"": {l}}}}
	f := newFallback(Options{OnServiceFailure: Local})
	return f, func(key string) *Reservation {
		decision, _ := f.decide(known, "check", []Request{{Policy: "api", Key: key}}, ErrUnavailable)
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
		used := &bucket{used: 1, unitsPerWindow: 1, windowMs: 1000, updatedAt: time.Now()}
		for name := range uint64(maxBuckets - 1) {
			f.buckets.private[name] = used
		}
		expect(t, "true false 262144", check("new").Allowed, check("new").Allowed, len(f.buckets.private))
		time.Sleep(time.Second)
		expect(t, "false 1", check("ada").Allowed, len(f.buckets.private))
	})
}

// fillTable adds buckets to a table until it is full. They are in use for the given time.
func fillTable(table map[uint64]*bucket, ms float64) {
	used := &bucket{used: 1, unitsPerWindow: 1, windowMs: ms, updatedAt: time.Now()}
	for name := uint64(0); len(table) < maxBuckets; name++ {
		table[name] = used
	}
}

func TestASharedBucketFollowsTheIDOfItsLimit(t *testing.T) {
	f := newFallback(Options{})
	fillTable(f.buckets.private, dayMs)
	allows := func(limits ...limit) bool {
		decision, _ := localRequest{policy: "api", key: "ada", limits: limits, clients: 1}.take(f.buckets, methodCheck)
		return decision.Allowed
	}
	day, second := limit{ID: "/1d", Limit: 2, WindowMs: dayMs}, limit{ID: "/1s", Limit: 9, WindowMs: 1000}
	expect(t, "true true false true", allows(day, second), allows(second, day), allows(day), allows(second))
}

func TestEverNewLimitsOfRequestsTakeBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, check := localCheck(limit{Limit: 1, WindowMs: 60_000})
		known := &catalog{Limits: map[string]map[string][]limit{"api": {"": {}}}}
		waitFor := func(name string) time.Duration {
			request := Request{Policy: "api", Key: "ada"}
			_ = json.Unmarshal([]byte(`[{"name":"`+name+`","capacity":2,"refill":"1/h"}]`), &request.Limits)
			decision, _ := f.decide(known, "check", []Request{request}, ErrUnavailable)
			return decision.RetryAfter.Round(time.Second)
		}
		fillTable(f.buckets.private, dayMs)
		waitFor("old")
		fillTable(f.buckets.sharedAdHoc, 1000)
		expect(t, "1s 0s true 262144", waitFor("new"), waitFor("old"), check("ada").Allowed, len(f.buckets.sharedAdHoc))
		time.Sleep(time.Second)
		expect(t, "0s 59m59s 2", waitFor("new"), waitFor("old"), len(f.buckets.sharedAdHoc))
	})
}
