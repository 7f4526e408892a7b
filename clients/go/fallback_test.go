package tidegate

// The counts in the process during an outage, and the bounds on their memory.
//
// A key normally has a private bucket. Once there are bucket.MaxBuckets of those, new keys count in shared buckets.
// The shared buckets of ad hoc limits, which requests bring with them, have the same bound. A sweep drops unused ones.

import (
	"log/slog"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"tidegate/internal/assert"
	"tidegate/internal/bucket"
	"tidegate/internal/limit"
	"tidegate/internal/logging"
	"tidegate/internal/millis"
)

var oncePerMinute = limit.Spec{Limit: 1, WindowMs: 60_000}

// A localPolicy is the policy "api" in a fallback with the mode Local.
type localPolicy struct {
	*fallback
	catalog *catalog
}

func newLocalPolicy(limits ...limit.Spec) localPolicy {
	// No timer of this reporter runs, so its units stay in the backlog.
	owed := &reporter{log: &logging.Logger{Logger: slog.New(slog.DiscardHandler)}}
	owed.isRetryPlanned.Store(true)
	return localPolicy{
		fallback: newFallback(Options{OnServiceFailure: Local}, owed),
		catalog:  &catalog{Limits: map[string]limitsByPlan{"api": {"": limits}}},
	}
}

// check decides a request as during an outage. Ad hoc limits replace those of the policy.
func (p localPolicy) check(key string, adHoc ...Limit) Decision {
	requests := []Request{{Policy: "api", Key: key, Limits: adHoc}}
	reservation, _ := p.decide(p.catalog, decisionCall{method: methodCheck, requests: requests}, ErrUnavailable)
	return reservation.Decision
}

// occupy creates a bucket of another policy, which a sweep cannot drop for the given time.
func occupy(store *bucket.Store, key string, l limit.Spec, inUse time.Duration) {
	l.WindowMs = millis.Of(inUse)
	b := store.GetOrCreate("other", key, l)
	b.Refill(l, 1)
	b.Used = 1
}

// fillPrivate adds keys until no private bucket is left.
func fillPrivate(store *bucket.Store, inUse time.Duration) {
	for i := 0; privateCount(store) < bucket.MaxBuckets; i++ {
		occupy(store, strconv.Itoa(i), limit.Spec{}, inUse)
	}
}

// fillSharedAdHoc adds ad hoc limits until no shared bucket is left for them. Call fillPrivate first.
func fillSharedAdHoc(store *bucket.Store, inUse time.Duration) {
	for i := 0; sharedAdHocCount(store) < bucket.MaxBuckets; i++ {
		occupy(store, "key", limit.Spec{ID: strconv.Itoa(i), IsAdHoc: true}, inUse)
	}
}

func privateCount(store *bucket.Store) int {
	count, _ := store.Len()
	return count
}

func sharedAdHocCount(store *bucket.Store) int {
	_, count := store.Len()
	return count
}

func TestAFixedWindowOfTheFallbackEndsOnTime(t *testing.T) {
	tests := []struct {
		name     string
		start    string
		wantWait time.Duration
	}{
		{name: "at the next full minute", start: "", wantWait: time.Second},
		{name: "a minute after its first request", start: "first-request", wantWait: time.Minute},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				window := limit.Spec{Algorithm: "fixed-window", Limit: 1, WindowMs: 60_000, Start: test.start}
				policy := newLocalPolicy(window)
				time.Sleep(59 * time.Second) // the fake clock starts at a full minute

				assert.True(t, "first check allowed", policy.check("ada").Allowed)
				assert.Equal(t, "RetryAfter", policy.check("ada").RetryAfter, test.wantWait)

				time.Sleep(policy.check("ada").RetryAfter)
				assert.True(t, "first check of the next window allowed", policy.check("ada").Allowed)
				assert.False(t, "second check of the next window allowed", policy.check("ada").Allowed)
			})
		})
	}
}

func TestAFullFallbackKeepsItsCountsUntilTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		policy := newLocalPolicy(oncePerMinute)
		policy.check("ada")
		fillPrivate(policy.buckets, time.Second)

		// A new key counts in a shared bucket.
		assert.True(t, "first check of a new key allowed", policy.check("new").Allowed)
		assert.False(t, "second check of a new key allowed", policy.check("new").Allowed)
		assert.Equal(t, "private buckets", privateCount(policy.buckets), bucket.MaxBuckets)

		// The sweep drops all buckets but that of "ada", which is in use for a minute.
		time.Sleep(time.Second)
		assert.False(t, "old key allowed", policy.check("ada").Allowed)
		assert.Equal(t, "private buckets after the sweep", privateCount(policy.buckets), 1)
	})
}

func TestASharedBucketFollowsTheIDOfItsLimit(t *testing.T) {
	store := bucket.NewStore()
	fillPrivate(store, 24*time.Hour)
	isAllowed := func(limits ...limit.Spec) bool {
		request := localRequest{policy: "api", key: "ada", limits: limits, clients: 1}
		decision, _ := request.take(store, decisionCall{method: methodCheck})
		return decision.Allowed
	}
	twoPerDay := limit.Spec{ID: "/1d", Limit: 2, WindowMs: 86_400_000}
	ninePerSecond := limit.Spec{ID: "/1s", Limit: 9, WindowMs: 1000}

	assert.True(t, "allowed under both", isAllowed(twoPerDay, ninePerSecond))
	assert.True(t, "allowed under both in reverse", isAllowed(ninePerSecond, twoPerDay))
	assert.False(t, "allowed a third time today", isAllowed(twoPerDay))
	assert.True(t, "allowed a third time this second", isAllowed(ninePerSecond))
}

func TestAdHocLimitsTakeBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		policy := newLocalPolicy(oncePerMinute)
		// waitUnder checks under an ad hoc limit with two units. It returns 0 if that is allowed.
		waitUnder := func(limitName string) time.Duration {
			decision := policy.check("ada", Limit{"name": limitName, "capacity": 2, "refill": "1/h"})
			return decision.RetryAfter.Round(time.Second)
		}
		fillPrivate(policy.buckets, 24*time.Hour)
		waitUnder("old") // takes the first of its two units
		fillSharedAdHoc(policy.buckets, time.Second)

		// A limit without a bucket is denied for a second. The others still count.
		assert.Equal(t, "wait under a new limit", waitUnder("new"), time.Second)
		assert.Equal(t, "wait under the old limit", waitUnder("old"), 0)
		assert.True(t, "allowed under the catalog's limit", policy.check("ada").Allowed)
		assert.Equal(t, "buckets", sharedAdHocCount(policy.buckets), bucket.MaxBuckets)

		// After a second, the sweep makes room. Only the buckets of "old" and "new" remain.
		time.Sleep(time.Second)
		assert.Equal(t, "wait under a new limit after the sweep", waitUnder("new"), 0)
		assert.Equal(t, "wait under the exhausted old limit", waitUnder("old"), time.Hour-time.Second)
		assert.Equal(t, "buckets after the sweep", sharedAdHocCount(policy.buckets), 2)
	})
}

// answer lets the service show the rest of the policy's first limit for a key.
func (p localPolicy) answer(key string, remaining int64, resetAfter time.Duration) {
	l := p.catalog.Limits["api"][""][0]
	decision := unlimited("api", key, "local").underLimit(l.Name, l.Limit, remaining)
	decision.ResetAfter = resetAfter
	p.answers.observe(p.catalog, observation{requests: []Request{{Policy: "api", Key: key}}, decision: &decision})
}

func TestAQuotaFromTheLastAnswerLastsUntilItsPeriodEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		policy := newLocalPolicy(limit.Spec{Algorithm: "calendar-window", Limit: 1000, WindowMs: millis.Of(31 * day)})
		policy.answer("ada", 1, 10*day)

		time.Sleep(9 * day)
		assert.True(t, "last unit allowed", policy.check("ada").Allowed)
		assert.Equal(t, "wait", policy.check("ada").RetryAfter, day)

		time.Sleep(day)
		assert.Equal(t, "rest in the next period", policy.check("ada").Remaining, 999)
	})
}

func TestANearlyUsedQuotaOutlastsAFloodOfNewKeys(t *testing.T) {
	policy := newLocalPolicy(limit.Spec{Algorithm: "calendar-window", Limit: 1000, WindowMs: 86_400_000})
	policy.answer("ada", 10, time.Hour)
	for i := range 3 * maxKeys {
		policy.answer(strconv.Itoa(i), 999, time.Hour)
	}

	assert.Equal(t, "keys", len(policy.answers.byKey), maxKeys)
	assert.Equal(t, "rest", policy.check("ada").Remaining, 9)
}
