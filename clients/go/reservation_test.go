package tidegate_test

// Reservations with the real service. Its policy "jobs" has one permit for each key, and "llm" counts tokens.

import (
	"context"
	"crypto/rand"
	"io"
	"testing"
	"time"

	"tidegate"
	"tidegate/internal/assert"
	"tidegate/internal/testservice"
)

func newJobRequest() tidegate.Request { return tidegate.Request{Policy: "jobs", Key: rand.Text()} }

func mustReserve(t *testing.T, ctx context.Context, client *tidegate.Client, r tidegate.Request) *tidegate.Reservation {
	t.Helper()
	reservation, err := client.Reserve(ctx, r)
	if err != nil {
		t.Fatal(err)
	}
	return reservation
}

func TestRunSettlesAndReturnsTheErrorOfItsWork(t *testing.T) {
	service, ctx := testservice.Start(t), t.Context()
	request := newJobRequest()

	// The second job starts only if the first has released the permit.
	for _, workErr := range []error{nil, io.EOF} {
		turn, _ := service.Client.Schedule(ctx, time.Minute, request)
		err := turn.Run(ctx, func() error { return workErr })
		assert.Equal(t, "error", err, workErr)
		service.AwaitSettlement(t)
	}
}

func TestRunRunsNothingAfterADenial(t *testing.T) {
	service, ctx := testservice.Start(t), t.Context()
	request := newJobRequest()
	mustReserve(t, ctx, service.Client, request) // takes the only permit
	denial, _ := service.Client.Schedule(ctx, 0, request)

	err := denial.Run(ctx, func() error { panic("the work has run") })
	assert.ErrorIs(t, err, tidegate.ErrDenied)
}

func TestRunSettlesAfterAPanic(t *testing.T) {
	service, ctx := testservice.Start(t), t.Context()
	reservation := mustReserve(t, ctx, service.Client, newJobRequest())

	recovered := panicOf(func() { reservation.Run(ctx, func() error { panic("failed") }) })
	assert.Equal(t, "panic", recovered, "failed")
	service.AwaitSettlement(t)
}

func TestAJobThatLeavesItsQueueHoldsUpNobody(t *testing.T) {
	service, ctx := testservice.Start(t), t.Context()
	request := newJobRequest()
	first := mustReserve(t, ctx, service.Client, request)

	// A job is denied, and leaves before it gets that answer.
	leaving, leave := context.WithCancel(ctx)
	service.BeforeNextAnswer(leave)
	_, err := service.Client.Schedule(leaving, tidegate.Never, request)
	assert.Equal(t, "error", err, context.Canceled)

	first.Settle(tidegate.Settlement{})
	next, _ := service.Client.Schedule(ctx, time.Minute, request)
	assert.True(t, "next job allowed", next.Allowed)
}

func TestALateSettlementIsLogged(t *testing.T) {
	service, ctx := testservice.Start(t), t.Context()
	request := newJobRequest()
	reservation := mustReserve(t, ctx, service.Client, request)
	assert.NoError(t, service.Client.Reset(ctx, request)) // the service forgets the reservation

	reservation.Settle(tidegate.Settlement{})
	assert.Contains(t, "log", service.Log.String(), "no longer has a reservation")
}

func TestALostSettlementIsLogged(t *testing.T) {
	service, ctx := testservice.Start(t), t.Context()
	reservation := mustReserve(t, ctx, service.Client, newJobRequest())
	service.Close()

	receipt, _ := reservation.Settle(tidegate.Settlement{})
	assert.True(t, "Pending", receipt.Pending)

	service.Client.Close(ctx)
	assert.Contains(t, "log", service.Log.String(), "A settlement was lost")
}

func TestTheSettlementOfACallerWhoHasLeftIsCharged(t *testing.T) {
	const callers, tokensEach = 20, 30
	client := testservice.Start(t).Client
	request := tidegate.Request{Policy: "llm", Key: rand.Text(), Cost: tidegate.ByUnit{"tokens": 1}}

	for range callers {
		ctx, leave := context.WithCancel(t.Context())
		reservation := mustReserve(t, ctx, client, request)
		reservation.Run(ctx, func() error {
			leave()
			_, err := reservation.Settle(tidegate.Settlement{Used: tidegate.ByUnit{"tokens": tokensEach}})
			return err
		})
	}

	usages, _ := client.Usage(t.Context(), request)
	assert.Equal(t, "Used", usages[0].Limits[0].Used, callers*tokensEach)
}

func TestAWrongSettlementThatIsSentAgainStillReleasesItsPermit(t *testing.T) {
	service, ctx := testservice.Start(t), t.Context()
	request := newJobRequest()
	reservation := mustReserve(t, ctx, service.Client, request)
	twoCostsForOneRequest := tidegate.Settlement{UsedEach: []tidegate.Cost{tidegate.Units(1), tidegate.Units(1)}}

	service.LoseNextAnswer()
	receipt, _ := reservation.Settle(twoCostsForOneRequest)
	assert.True(t, "Pending", receipt.Pending)

	service.Client.Close(ctx) // sends the settlement again
	decision, _ := service.Client.Peek(ctx, request)
	assert.True(t, "permit is free", decision.Allowed)
}
