package tidegate

import (
	"testing"
	"testing/synctest"
	"time"

	"tidegate/internal/assert"
)

var oncePerMinute = limit{Limit: 1, WindowMs: 60_000}

// A localPolicy is the policy "api" in a fallback with the mode Local.
type localPolicy struct {
	*fallback
	catalog *catalog
}

func newLocalPolicy(limits ...limit) localPolicy {
	return localPolicy{
		fallback: newFallback(Options{OnServiceFailure: Local}),
		catalog:  &catalog{Limits: map[string]limitsByPlan{"api": {"": limits}}},
	}
}

func (p localPolicy) check(key string, adHoc ...Limit) Decision {
	requests := []Request{{Policy: "api", Key: key, Limits: adHoc}}
	reservation, _ := p.decide(p.catalog, methodCheck, requests, ErrUnavailable)
	return reservation.Decision
}

// fillTable adds buckets to a table until it is full. They are in use for the given time.
func fillTable(table bucketTable, inUse time.Duration) {
	used := &bucket{used: 1, unitsPerWindow: 1, windowMs: milliseconds(inUse), updatedAt: time.Now()}
	for id := uint64(0); len(table) < maxBuckets; id++ {
		table[id] = used
	}
}

func TestAFixedWindowOfTheFallbackEndsOnTime(t *testing.T) {
	for start, wantWait := range map[string]time.Duration{"": time.Second, "first-request": time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			policy := newLocalPolicy(limit{Algorithm: "fixed-window", Limit: 1, WindowMs: 60_000, Start: start})

			// The fake clock starts at a full minute.
			time.Sleep(59 * time.Second)
			assert.Equal(t, "first check allowed", policy.check("ada").Allowed, true)
			assert.Equal(t, "RetryAfter", policy.check("ada").RetryAfter, wantWait)

			time.Sleep(policy.check("ada").RetryAfter)
			assert.Equal(t, "first check of the next window allowed", policy.check("ada").Allowed, true)
			assert.Equal(t, "second check of the next window allowed", policy.check("ada").Allowed, false)
		})
	}
}

func TestAFullFallbackKeepsItsCountsUntilTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		policy := newLocalPolicy(oncePerMinute)
		policy.check("ada")
		fillTable(policy.buckets.private, time.Second)

		assert.Equal(t, "first check of a new key allowed", policy.check("new").Allowed, true)
		assert.Equal(t, "second check of a new key allowed", policy.check("new").Allowed, false)
		assert.Equal(t, "private buckets", len(policy.buckets.private), 262_144)

		time.Sleep(time.Second)
		assert.Equal(t, "old key allowed", policy.check("ada").Allowed, false)
		assert.Equal(t, "private buckets after the sweep", len(policy.buckets.private), 1)
	})
}

func TestASharedBucketFollowsTheIDOfItsLimit(t *testing.T) {
	all := newBuckets()
	fillTable(all.private, 24*time.Hour)
	isAllowed := func(limits ...limit) bool {
		decision, _ := localRequest{policy: "api", key: "ada", limits: limits, clients: 1}.take(all, methodCheck)
		return decision.Allowed
	}
	twoPerDay := limit{ID: "/1d", Limit: 2, WindowMs: dayMs}
	ninePerSecond := limit{ID: "/1s", Limit: 9, WindowMs: 1000}

	assert.Equal(t, "allowed under both", isAllowed(twoPerDay, ninePerSecond), true)
	assert.Equal(t, "allowed under both in reverse", isAllowed(ninePerSecond, twoPerDay), true)
	assert.Equal(t, "allowed a third time today", isAllowed(twoPerDay), false)
	assert.Equal(t, "allowed a third time this second", isAllowed(ninePerSecond), true)
}

func TestEverNewLimitsOfRequestsTakeBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		policy := newLocalPolicy(oncePerMinute)
		waitUnder := func(limitName string) time.Duration {
			decision := policy.check("ada", Limit{"name": limitName, "capacity": 2, "refill": "1/h"})
			return decision.RetryAfter.Round(time.Second)
		}
		fillTable(policy.buckets.private, 24*time.Hour)
		waitUnder("old")
		fillTable(policy.buckets.sharedAdHoc, time.Second)

		assert.Equal(t, "wait under a new limit", waitUnder("new"), time.Second)
		assert.Equal(t, "wait under the old limit", waitUnder("old"), 0)
		assert.Equal(t, "allowed under the catalog's limit", policy.check("ada").Allowed, true)
		assert.Equal(t, "buckets", len(policy.buckets.sharedAdHoc), 262_144)

		time.Sleep(time.Second)
		assert.Equal(t, "wait under a new limit after the sweep", waitUnder("new"), 0)
		assert.Equal(t, "wait under the exhausted old limit", waitUnder("old"), time.Hour-time.Second)
		assert.Equal(t, "buckets after the sweep", len(policy.buckets.sharedAdHoc), 2)
	})
}
