package tidegate_test

// The behaviour that clients/cases.yaml cannot express. test/outside/clients/go.test.ts starts the service.
// Its policy "api" allows 3 requests, "llm" 1,000 tokens, and "jobs" has one permit.

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"testing"
	"time"

	"tidegate"
	"tidegate/internal/assert"
	"tidegate/internal/testservice"
)

// The service names its store as the source of its decisions, and here that is its local memory.
const sourceService = "local"

func TestTheExampleOfScheduleChargesTheActualCost(t *testing.T) {
	client, ctx := testservice.Start(t).Client, t.Context()
	callModel := func() int64 { return 300 }

	// docs/start/go.md quotes the body of this function.
	err := func() error {
		user := tidegate.Request{Policy: "llm", Key: "user:42", Cost: tidegate.ByUnit{"tokens": 800}}
		team := tidegate.Request{Policy: "llm", Key: "team:7", Cost: user.Cost}
		turn, err := client.Schedule(ctx, time.Minute, user, team)
		if err != nil {
			return err
		}
		return turn.Run(ctx, func() error {
			_, err := turn.Settle(tidegate.Settlement{Used: tidegate.ByUnit{"tokens": callModel()}})
			return err
		})
	}()
	assert.NoError(t, err)

	decision, _ := client.Check(ctx, tidegate.Request{Policy: "llm", Key: "user:42", Cost: tidegate.Units(0)})
	assert.Equal(t, "tokens left of 1,000", decision.Remaining, 700)
}

func TestUsageTakesAnyNumberOfKeys(t *testing.T) {
	client := testservice.Start(t).Client
	var requests []tidegate.Request
	for i := range 600 { // one call takes at most 256
		requests = append(requests, tidegate.Request{Policy: "api", Key: fmt.Sprint("customer:", i)})
	}

	usages, err := client.Usage(t.Context(), requests...)

	assert.NoError(t, err)
	assert.Equal(t, "last key", usages[599].Key, "customer:599")
}

func TestAMistakeIsAProblem(t *testing.T) {
	client := testservice.Start(t).Client

	_, err := client.Check(t.Context(), tidegate.Request{Policy: "misspelt", Key: "ada"})

	problem, ok := errors.AsType[*tidegate.Problem](err)
	if !ok {
		t.Fatalf("error = %v, want a Problem", err)
	}
	assert.Equal(t, "Status", problem.Status, http.StatusNotFound)
}

func TestPingReportsAnOutage(t *testing.T) {
	service := testservice.Start(t)
	assert.NoError(t, service.Client.Ping(t.Context()))

	service.Close()
	assert.ErrorIs(t, service.Client.Ping(t.Context()), tidegate.ErrUnavailable)
}

func TestBinaryKeysStayDifferent(t *testing.T) {
	client := testservice.Start(t).Client

	// A lossy encoding would merge invalid bytes with each other, or with their replacements.
	keys := []string{"\xff", "\xfe", "\uFFFD", `\udcff`, "\xc3", "é"}

	// The policy has one permit for each key, so the second of two merged keys would be denied.
	var reservations []*tidegate.Reservation
	for _, key := range keys {
		reservation, err := client.Reserve(t.Context(), tidegate.Request{Policy: "jobs", Key: key})
		if err != nil {
			t.Fatal(err)
		}
		assert.True(t, fmt.Sprintf("%q allowed", key), reservation.Allowed)
		assert.Equal(t, "Source", reservation.Source, sourceService)
		reservations = append(reservations, reservation)
	}

	for _, reservation := range reservations {
		receipt, _ := reservation.Settle(tidegate.Settlement{})
		assert.True(t, "Settled", receipt.Settled)
	}
}

func TestACallerThatLeavesIsNoFailureAndKeepsNoPermit(t *testing.T) {
	const callers = 7 // enough to open the circuit, if they counted as failures
	service := testservice.Start(t)
	request := tidegate.Request{Policy: "jobs", Key: rand.Text()}

	for range callers {
		ctx, cancel := context.WithCancel(t.Context())
		service.BeforeNextAnswer(cancel)
		_, err := service.Client.Reserve(ctx, request)
		assert.Equal(t, "error", err, context.Canceled)
		service.AwaitSettlement(t)
	}

	decision, _ := service.Client.Peek(t.Context(), request)
	assert.True(t, "Allowed", decision.Allowed)
	assert.Equal(t, "Source", decision.Source, sourceService)
}

func TestATimeoutInABusyProcessIsADenial(t *testing.T) {
	service := testservice.Start(t)
	client, _ := tidegate.New(tidegate.Options{URLs: []string{service.URL}})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	service.BeforeNextAnswer(func() { <-ctx.Done() })
	overloadProcess(t)

	decision, _ := client.Check(ctx, tidegate.Request{Policy: "api", Key: rand.Text()})
	assert.False(t, "Allowed", decision.Allowed)
	assert.Equal(t, "Source", decision.Source, "overload")
}

// net/http repeats some requests if a connection that it has reused breaks.
func TestALostAnswerOnAReusedConnectionIsChargedOnce(t *testing.T) {
	service := testservice.Start(t)
	request := tidegate.Request{Policy: "api", Key: rand.Text()}
	assert.NoError(t, service.Client.Ping(t.Context()))

	service.LoseNextAnswer()
	lost, _ := service.Client.Check(t.Context(), request)
	assert.Equal(t, "Source", lost.Source, "fallback")

	next, _ := service.Client.Check(t.Context(), request)
	assert.Equal(t, "units left of 3", next.Remaining, 1)
}

// overloadProcess lets eight goroutines spin on one processor until the test ends.
func overloadProcess(t *testing.T) {
	processors := runtime.GOMAXPROCS(1)
	t.Cleanup(func() { runtime.GOMAXPROCS(processors) })

	ctx := t.Context()
	for range 8 {
		go func() {
			for ctx.Err() == nil {
			}
		}()
	}
}
