package tidegate_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"tidegate"
	"tidegate/internal/testservice"
)

func TestRunSettlesAndReturnsTheErrorOfItsWork(t *testing.T) {
	service, ctx := testservice.Start(t), t.Context()
	for _, err := range []error{nil, io.EOF} {
		turn, _ := service.Client.Schedule(ctx, time.Minute, tidegate.Request{Policy: "jobs", Key: t.Name()})
		testservice.Equal(t, turn.Run(ctx, func() error { return err }), err)
		service.AwaitSettlement(t)
	}
}

func TestRunReleasesAfterAPanicAndRunsNothingAfterADenial(t *testing.T) {
	service, ctx := testservice.Start(t), t.Context()
	request := tidegate.Request{Policy: "jobs", Key: rand.Text()}
	first, _ := service.Client.Reserve(ctx, request)
	second, _ := service.Client.Schedule(ctx, 0, request)
	testservice.Equal(t, errors.Is(second.Run(ctx, nil), tidegate.ErrDenied), true)
	defer func() {
		testservice.Equal(t, recover(), "failed")
		service.AwaitSettlement(t)
	}()
	first.Run(ctx, func() error { panic("failed") })
}

func TestAJobThatLeavesItsLineHoldsUpNobody(t *testing.T) {
	service, ctx := testservice.Start(t), t.Context()
	request := tidegate.Request{Policy: "jobs", Key: rand.Text()}
	first, _ := service.Client.Reserve(ctx, request)
	short, cancel := context.WithCancel(ctx)
	service.BeforeNextAnswer(cancel)
	_, err := service.Client.Schedule(short, tidegate.Never, request)
	testservice.Equal(t, err, context.Canceled)
	first.Settle(tidegate.Settlement{})
	next, _ := service.Client.Schedule(ctx, time.Minute, request)
	testservice.Equal(t, next.Allowed, true)
}

func TestALateOrLostSettlementIsLogged(t *testing.T) {
	service, ctx := testservice.Start(t), t.Context()
	request := tidegate.Request{Policy: "jobs", Key: rand.Text()}
	late, _ := service.Client.Reserve(ctx, request)
	testservice.Equal(t, service.Client.Reset(ctx, request), nil)
	late.Settle(tidegate.Settlement{})
	testservice.Equal(t, strings.Contains(service.Log.String(), "no longer has a reservation"), true)
	lost, _ := service.Client.Reserve(ctx, request)
	service.Close()
	receipt, _ := lost.Settle(tidegate.Settlement{})
	testservice.Equal(t, receipt.Pending, true)
	service.Client.Close(ctx)
	testservice.Equal(t, strings.Contains(service.Log.String(), "A settlement was lost"), true)
}

func TestUsageTakesAnyNumberOfKeys(t *testing.T) {
	var requests []tidegate.Request
	for at := range 600 {
		requests = append(requests, tidegate.Request{Policy: "api", Key: fmt.Sprint("customer:", at)})
	}
	all, err := testservice.Start(t).Client.Usage(t.Context(), requests...)
	testservice.Equal(t, err, nil)
	testservice.Equal(t, all[599].Key, "customer:599")
}

func TestOwnLimitsAndAnOwnDenial(t *testing.T) {
	limit := testservice.Start(t).Client.Middleware(tidegate.MiddlewareOptions{
		Policy: "api",
		Key:    func(*http.Request) string { return t.Name() },
		Limits: func(*http.Request) []tidegate.Limit {
			return []tidegate.Limit{{"name": "credits", "algorithm": "sliding-log", "limit": 1, "window": "1d"}}
		},
		Denied: func(w http.ResponseWriter, r *http.Request) {
			decision, _ := tidegate.FromContext(r.Context())
			http.Error(w, "Buy "+decision.LimitName, http.StatusPaymentRequired)
		},
	})
	testservice.Equal(t, status(t.Context(), limit, "/"), http.StatusNotFound)
	recorder := httptest.NewRecorder()
	limit(nil).ServeHTTP(recorder, httptest.NewRequest("GET", "/", nil))
	testservice.Equal(t, fmt.Sprint(recorder.Code, " ", recorder.Body), "402 Buy credits\n")
	testservice.Equal(t, recorder.Header().Get("Retry-After") != "", true)
}

func TestWithoutTheService(t *testing.T) {
	client, _ := tidegate.New(tidegate.Options{URLs: []string{"http://127.0.0.1:1"}, OnServiceFailure: tidegate.Allow})
	testservice.Equal(t, status(t.Context(), client.Middleware(tidegate.MiddlewareOptions{Policy: "api"}), "/"), 404)
	client, _ = tidegate.New(tidegate.Options{URLs: []string{"http://127.0.0.1:1"}, OnServiceFailure: tidegate.Deny})
	testservice.Equal(t, status(t.Context(), client.Middleware(tidegate.MiddlewareOptions{Policy: "api"}), "/"), 503)
}

func TestTheSettlementOfACallerWhoHasLeftIsCharged(t *testing.T) {
	client := testservice.Start(t).Client
	request := tidegate.Request{Policy: "llm", Key: rand.Text(), Cost: tidegate.ByUnit{"tokens": 1}}
	for range 20 {
		ctx, leave := context.WithCancel(t.Context())
		turn, _ := client.Reserve(ctx, request)
		turn.Run(ctx, func() error {
			leave()
			_, err := turn.Settle(tidegate.Settlement{Used: tidegate.ByUnit{"tokens": 30}})
			return err
		})
	}
	usages, _ := client.Usage(t.Context(), request)
	testservice.Equal(t, usages[0].Limits[0].Used, 600)
}

func TestAWrongSettlementThatIsSentAgainStillReleasesItsPermit(t *testing.T) {
	service, ctx := testservice.Start(t), t.Context()
	request := tidegate.Request{Policy: "jobs", Key: rand.Text()}
	reservation, _ := service.Client.Reserve(ctx, request)
	service.BeforeNextAnswer(func() { panic(http.ErrAbortHandler) })
	receipt, _ := reservation.Settle(tidegate.Settlement{UsedEach: []tidegate.Cost{tidegate.Units(1), tidegate.Units(1)}})
	testservice.Equal(t, receipt.Pending, true)
	service.Client.Close(ctx)
	decision, _ := service.Client.Check(ctx, request)
	testservice.Equal(t, decision.Allowed, true)
}
