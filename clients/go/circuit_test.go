package tidegate

// The probes of an open circuit, mostly on the fake clock of synctest.

import (
	"io"
	"log/slog"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// flaky is a transport on which the host "flaky" fails until isUp is set. It counts the requests to that host.
type flaky struct {
	isUp          atomic.Bool
	calls, probes atomic.Int64
}

func (f *flaky) RoundTrip(request *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(request.Body)
	counter, answers := &f.calls, `{"answers":[{"result":{"source":"local"}}]}`
	if strings.Contains(string(body), `"calls":[]`) {
		counter, answers = &f.probes, `{"answers":[]}`
	}

	if request.URL.Host == "flaky" {
		counter.Add(1)
		if !f.isUp.Load() {
			return nil, io.EOF
		}
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(answers))}, nil
}

// clientInOutage returns a client whose first endpoint has an open circuit.
func clientInOutage(t *testing.T, otherURLs ...string) (*Client, *flaky) {
	urls, network := append([]string{"http://flaky"}, otherURLs...), &flaky{}
	client, _ := New(Options{URLs: urls, Timeout: time.Minute, Logger: slog.New(slog.DiscardHandler)})
	client.remote.transport.RegisterProtocol("http", network)

	client.Check(t.Context(), Request{Policy: "api", Key: "ada"})
	network.calls.Store(0)
	return client, network
}

// thaw acts as if the process had been frozen for an hour, and the timer of the probe had then fired first.
func thaw(client *Client) {
	circuit := &client.remote.endpoints[0].circuit
	circuit.overdueAt = circuit.overdueAt.Add(-time.Hour)
	circuit.continueProbing(time.Second)
}

func TestProbesReplaceTheCallsUntilOneIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := clientInOutage(t)
		for range 5 {
			time.Sleep(1500 * time.Millisecond)
			expectSource(t, client, "fail-open")
		}
		expect(t, "0 7", network.calls.Load(), network.probes.Load())

		network.isUp.Store(true)
		time.Sleep(time.Minute)
		expect(t, "8", network.probes.Load())
		expectSource(t, client, "local")
	})
}

func TestCloseEndsTheProbesButALaterCallStillFindsTheService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := clientInOutage(t)
		client.Close(t.Context())
		network.isUp.Store(true)

		time.Sleep(time.Minute)
		expect(t, "0", network.probes.Load())
		expectSource(t, client, "local")
	})
}

func TestDroppingTheClientEndsTheProbes(t *testing.T) {
	client, _ := clientInOutage(t)
	circuit := &client.remote.endpoints[0].circuit

	for started := time.Now(); circuit.continueProbing(probePause); runtime.GC() {
		if time.Since(started) > time.Minute {
			t.Fatal("the probes go on")
		}
	}
}

func TestAfterAFreezeOneCallIsTheProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := clientInOutage(t)
		thaw(client)
		expectSource(t, client, "fail-open")
		expectSource(t, client, "fail-open")
		expect(t, "1", network.calls.Load())

		network.isUp.Store(true)
		thaw(client)
		expectSource(t, client, "local")
		expectSource(t, client, "local")
	})
}

func TestACallAfterAFreezePrefersAHealthyEndpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := clientInOutage(t, "http://healthy")
		thaw(client)
		expectSource(t, client, "local")
		expect(t, "0", network.calls.Load())
	})
}

func TestCallsFromAPastOutageDoNotOpenTheCircuitAgain(t *testing.T) {
	breaker := &circuit{probe: func() {}}
	defer breaker.stop()
	duringOutage := time.Now().Add(-time.Second)
	breaker.failed(duringOutage)
	breaker.succeeded()

	for range maxFailures {
		breaker.failed(duringOutage)
	}
	if breaker.isOpen() {
		t.Fatal("old calls have opened the circuit")
	}

	for range maxFailures {
		breaker.failed(time.Now())
	}
	if !breaker.isOpen() {
		t.Fatal("new failures have not opened the circuit")
	}
}
