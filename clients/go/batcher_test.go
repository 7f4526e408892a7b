package tidegate

// Concurrent checks with the real service. The fake clock of synctest makes the batches the same in each run.

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// distant is a transport that delays each request by a second.
type distant struct {
	mutex   sync.Mutex
	sizes   []int
	isLossy bool
}

func (d *distant) RoundTrip(request *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(request.Body)
	d.mutex.Lock()
	d.sizes = append(d.sizes, bytes.Count(body, []byte(`"method"`)))
	d.mutex.Unlock()
	time.Sleep(time.Second)
	request.Body = io.NopCloser(bytes.NewReader(body))
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err == nil && d.isLossy {
		response.Body.Close()
		return nil, io.EOF
	}
	return response, err
}

func expect(t *testing.T, want string, got ...any) {
	t.Helper()
	if fmt.Sprintln(got...) != want+"\n" {
		t.Errorf("got %v, want %s", got, want)
	}
}

// expectBatches runs a test, and compares the number of calls in each of its requests.
func expectBatches(t *testing.T, want string, run func(*testing.T, *Client, *distant)) {
	synctest.Test(t, func(t *testing.T) {
		url, network := os.Getenv("TIDEGATE_URL"), &distant{}
		client, _ := New(Options{URLs: []string{url, url}, Timeout: time.Minute})
		client.remote.transport.RegisterProtocol("http", network)
		expect(t, "<nil>", client.Ping(t.Context()))
		run(t, client, network)
		expect(t, want, slices.Sorted(slices.Values(network.sizes[1:])))
	})
}

// together starts the calls in order, at the same instant, and waits for them.
func together(count int, call func(index int)) {
	var group sync.WaitGroup
	for index := range count {
		group.Go(func() { call(index) })
		synctest.Wait()
	}
	group.Wait()
}

func TestEachCheckGetsItsOwnAnswerAndOnlyAnOpenBatchWaits(t *testing.T) {
	expectBatches(t, "[1 7 32]", func(t *testing.T, client *Client, _ *distant) {
		together(40, func(index int) {
			key, started, want := rand.Text(), time.Now(), " local 1s"
			if index >= 33 {
				want = " local 1.001s"
			}
			decision, _ := client.Check(t.Context(), Request{Policy: "api", Key: key})
			expect(t, key+want, decision.Key, decision.Source, time.Since(started))
		})
	})
}

func TestAMistakeOrATimeoutAffectsOnlyItsCaller(t *testing.T) {
	expectBatches(t, "[1 4]", func(t *testing.T, client *Client, _ *distant) {
		brief, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		together(6, func(index int) {
			ctx, request, want := t.Context(), Request{Policy: "api", Key: rand.Text()}, "local false false"
			switch index {
			case 2:
				ctx, want = brief, " false true"
			case 3:
				request.Plan, want = "misspelt", " true false"
			case 4:
				request.Limits, want = []Limit{{"limit": func() {}}}, " true false"
			}
			decision, err := client.Check(ctx, request)
			expect(t, want, decision.Source, errors.As(err, new(*Problem)), err == context.DeadlineExceeded)
		})
	})
}

func TestALostBatchIsNotSentAgain(t *testing.T) {
	expectBatches(t, "[1 1 6]", func(t *testing.T, client *Client, network *distant) {
		request := Request{Policy: "api", Key: rand.Text(), Plan: "pro"}
		network.isLossy = true
		together(7, func(int) {
			decision, _ := client.Check(t.Context(), request)
			expect(t, "fail-open", decision.Source)
		})
		network.isLossy = false
		decision, _ := client.Check(t.Context(), request)
		expect(t, "2", decision.Remaining)
	})
}

func TestAMiddlewareSharesARequestWithinAPolicyWithoutPermits(t *testing.T) {
	expectBatches(t, "[1 1 1 1 2 3]", func(t *testing.T, client *Client, _ *distant) {
		together(9, func(index int) {
			request := Request{Policy: []string{"jobs", "api", "queue"}[index%3], Key: rand.Text()}
			_, err := client.decide(t.Context(), "guard", nil, request)
			expect(t, "<nil>", err)
		})
	})
}
