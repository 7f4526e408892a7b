package tidegate

// Concurrent checks with the real service, a second away. The fake clock makes the batches the same in each run. The
// first call is always sent alone, because nothing is in flight yet.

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
			decision := mustCheck(t, client, request)

			wantLatency := time.Second
			if isInOpenBatch := index > maxBatchCalls; isInOpenBatch {
				wantLatency += time.Millisecond
			}
			assert.Equal(t, "Key", decision.Key, request.Key)
			assert.Equal(t, "Source", decision.Source, sourceService)
			assert.Equal(t, "latency", time.Since(start), wantLatency)
		})

		network.assertBatchSizes(t, 1, 7, 32)
	})
}

func TestAMistakeOrATimeoutAffectsOnlyItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := newSlowClient(t)

		valid := func() {
			decision := mustCheck(t, client, requestWithNewKey())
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
		network.assertBatchSizes(t, 1, 4)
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
			decision := mustCheck(t, client, request)
			assert.Equal(t, "Source", decision.Source, sourceOutage)
		})

		network.losesResponses = false
		decision := mustCheck(t, client, request)
		assert.Equal(t, "Remaining", decision.Remaining, capacity-lostCalls-1)
		// The lost calls went as 1 and 6, and the last check alone.
		network.assertBatchSizes(t, 1, 1, 6)
	})
}

func TestAMiddlewareSharesARequestWithinAPolicyWithoutPermits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := newSlowClient(t)
		policies := []string{"jobs", "api", "queue"} // only "jobs" has permits

		together(3*len(policies), func(index int) {
			request := Request{Policy: policies[index%len(policies)], Key: rand.Text()}
			_, err := client.decide(t.Context(), decisionCall{method: methodGuard, requests: []Request{request}})
			assert.NoError(t, err)
		})

		// The three calls of "jobs" need permits, so they go alone, as does the first call of "api".
		network.assertBatchSizes(t, 1, 1, 1, 1, 2, 3)
	})
}
