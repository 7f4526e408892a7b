package tidegate

// Concurrent checks with the real service, over a network that delays each request by a second. The fake clock makes
// the batches the same in each run. The first call is always sent alone, because nothing is in flight yet.

import (
	"context"
	"crypto/rand"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"tidegate/internal/assert"
)

func TestEachCheckGetsItsOwnAnswerAndOnlyAnOpenBatchWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := newSlowClient(t)

		// The first call goes alone, the next 32 fill a batch, and the last 7 wait a millisecond for more.
		together(40, func(index int) {
			request, start := requestWithNewKey(), time.Now()
			decision := checkOK(t, client, request)

			wantLatency := time.Second
			if isInOpenBatch := index > maxBatchCalls; isInOpenBatch {
				wantLatency += time.Millisecond
			}
			assert.Equal(t, "Key", decision.Key, request.Key)
			assert.Equal(t, "Source", decision.Source, sourceService)
			assert.Equal(t, "latency", time.Since(start), wantLatency)
		})

		network.assertSortedBatchSizes(t, 1, 7, 32)
	})
}

func TestAMistakeOrATimeoutAffectsOnlyItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := newSlowClient(t)

		valid := func() {
			decision := checkOK(t, client, requestWithNewKey())
			assert.Equal(t, "Source", decision.Source, sourceService)
		}
		impatient := func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
			defer cancel()
			decision, err := client.Check(ctx, requestWithNewKey())
			assert.Equal(t, "error", err, context.DeadlineExceeded)
			assert.Equal(t, "Source after a timeout", decision.Source, "")
		}
		assertMistake := func(request Request) {
			decision, err := client.Check(t.Context(), request)
			_, isProblem := errors.AsType[*Problem](err)
			assert.True(t, "error is a Problem", isProblem)
			assert.Equal(t, "Source after a mistake", decision.Source, "")
		}
		unknownPlan := func() { assertMistake(Request{Policy: "api", Key: rand.Text(), Plan: "misspelt"}) }
		notJSON := func() {
			assertMistake(Request{Policy: "api", Key: rand.Text(), Limits: []Limit{{"limit": func() {}}}})
		}

		callers := []func(){valid, valid, impatient, unknownPlan, notJSON, valid}
		together(len(callers), func(index int) { callers[index]() })

		// The call that cannot be encoded is not sent.
		network.assertSortedBatchSizes(t, 1, 4)
	})
}

func TestALostBatchIsNotSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const capacity = 10 // of the plan "pro"
		const lostCalls = 7
		client, network := newSlowClient(t)
		request := Request{Policy: "api", Key: rand.Text(), Plan: "pro"}

		network.losesResponses = true
		together(lostCalls, func(int) {
			decision := checkOK(t, client, request)
			assert.Equal(t, "Source", decision.Source, "fallback")
		})

		network.losesResponses = false
		decision := checkOK(t, client, request)
		assert.Equal(t, "Remaining", decision.Remaining, capacity-lostCalls-1)
		// The lost calls went as 1 and 6, and the last check alone.
		network.assertSortedBatchSizes(t, 1, 1, 6)
	})
}

func TestMiddlewareCallsAreBatchedByPolicyUnlessTheyNeedPermits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := newSlowClient(t)
		policies := []string{"jobs", "api", "queue"} // only "jobs" has permits

		together(3*len(policies), func(index int) {
			request := Request{Policy: policies[index%len(policies)], Key: rand.Text()}
			_, err := client.decide(t.Context(), decisionCall{method: methodGuard, requests: []Request{request}})
			assert.NoError(t, err)
		})

		const eachJob, firstOfAPI, restOfAPI, allOfQueue = 1, 1, 2, 3
		network.assertSortedBatchSizes(t, eachJob, eachJob, eachJob, firstOfAPI, restOfAPI, allOfQueue)
	})
}
