package tidegate

// Concurrent calls with the real service, over a network that delays each request by a second. The fake clock makes
// the batches the same in each run. The first call is always sent alone, because nothing is in flight yet.

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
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

func newJob() Request { return Request{Policy: "jobs", Key: rand.Text()} }

// reserveAll makes the calls of a middleware at the same instant.
func reserveAll(t *testing.T, client *Client, requests ...Request) []*Reservation {
	reservations := make([]*Reservation, len(requests))
	together(len(requests), func(index int) {
		var err error
		reservations[index], err = client.guard(t.Context(), requests[index])
		assert.NoError(t, err)
	})
	return reservations
}

func assertPermitIsFree(t *testing.T, client *Client, request Request) {
	t.Helper()
	decision, _ := client.Peek(t.Context(), request)
	assert.Equal(t, "Source", decision.Source, sourceService)
	assert.True(t, "permit is free", decision.Allowed)
}

func TestMiddlewareCallsAreBatchedByPolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := newSlowClient(t)
		var requests []Request
		for _, policy := range slices.Repeat([]string{"jobs", "api", "queue"}, 3) {
			requests = append(requests, Request{Policy: policy, Key: rand.Text()})
		}

		reserveAll(t, client, requests...)

		const firstOfJobs, restOfJobs, allOfAPI, allOfQueue = 1, 2, 3, 3
		network.assertSortedBatchSizes(t, firstOfJobs, restOfJobs, allOfAPI, allOfQueue)
	})
}

func TestOnlyARequestThatLacksAPermitWaitsForOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := newSlowClient(t)
		busy := newJob()
		reserveAll(t, client, busy)
		network.batchSizes = nil

		reservations := reserveAll(t, client, newJob(), busy, newJob(), newJob())

		assert.True(t, "final denial", !reservations[1].Allowed && !reservations[1].isProvisional)
		assert.True(t, "others allowed", reservations[2].Allowed && reservations[3].Allowed)
		const first, secondTry, rest = 1, 1, 3
		network.assertSortedBatchSizes(t, first, secondTry, rest)
	})
}

func TestSettlementsAreBatchedAndAMistakeAffectsOnlyItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count, wrong = 32, 5
		client, network := newSlowClient(t)
		requests := make([]Request, count)
		for index := range requests {
			requests[index] = newJob()
		}

		reservations := reserveAll(t, client, requests...)
		together(count, func(index int) {
			var settlement Settlement
			if index == wrong {
				settlement.UsedEach = []Cost{Units(1), Units(1)}
			}
			receipt, err := reservations[index].Settle(settlement)
			assert.Equal(t, "Settled", receipt.Settled, index != wrong)
			assert.Equal(t, "has failed", err != nil, index == wrong)
		})

		network.assertSortedBatchSizes(t, 1, 1, count-1, count-1)
	})
}

func TestTheSettlementsOfListsGoAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := newSlowClient(t)

		together(3, func(int) {
			reservation, _ := client.Reserve(t.Context(), newJob(), newJob())
			receipt, _ := reservation.Settle(Settlement{})
			assert.True(t, "Settled", receipt.Settled)
		})

		network.assertSortedBatchSizes(t, 1, 1, 1, 1, 1, 1)
	})
}

func TestThePermitsOfALostBatchAreReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := newSlowClient(t)
		requests := []Request{newJob(), newJob(), newJob()}

		network.losesResponses = true
		reserveAll(t, client, requests...)
		network.losesResponses = false
		time.Sleep(time.Minute) // the settlements are sent in the background

		for _, request := range requests {
			assertPermitIsFree(t, client, request)
		}
	})
}

func TestACallerWhoLeavesABatchReleasesItsPermit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, _ := newSlowClient(t)
		requests := []Request{newJob(), newJob(), newJob()}

		together(len(requests), func(index int) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
			defer cancel()
			_, err := client.guard(ctx, requests[index])
			assert.Equal(t, "error", err, context.DeadlineExceeded)
		})
		time.Sleep(time.Minute)

		for _, request := range requests {
			assertPermitIsFree(t, client, request)
		}
	})
}
