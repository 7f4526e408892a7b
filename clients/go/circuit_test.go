package tidegate

// The probes of an open circuit, mostly on the fake clock of synctest.
//
// A serverless process is frozen between requests. Its timers stand still then, while the wall clock goes on. A circuit
// notices that by the wall clock, and lets a call take the place of the overdue probe.

import (
	"io"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tidegate/internal/assert"
)

// A flakyNetwork is a transport on which the host "flaky" fails until isUp is set. It counts the requests
// to that host. All other hosts answer.
type flakyNetwork struct {
	isUp          atomic.Bool
	calls, probes atomic.Int64
	frozenHours   atomic.Int64 // the total of all freezes; wallClock adds it to the fake clock
}

func (f *flakyNetwork) RoundTrip(request *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(request.Body)
	isProbe := strings.Contains(string(body), `"calls":[]`)

	if request.URL.Host == "flaky" {
		if isProbe {
			f.probes.Add(1)
		} else {
			f.calls.Add(1)
		}
		if !f.isUp.Load() {
			return nil, io.EOF
		}
	}

	answers := `{"answers":[{"result":{"source":"local"}}]}`
	if isProbe {
		answers = `{"answers":[]}`
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(answers))}, nil
}

// clientInOutage returns a client whose first endpoint has an open circuit.
func clientInOutage(t *testing.T, otherURLs ...string) (*Client, *flakyNetwork) {
	client := newTestClient(t, time.Minute, append([]string{"http://flaky"}, otherURLs...)...)
	network := &flakyNetwork{}
	client.remote.transport.RegisterProtocol("http", network)
	client.remote.endpoints[0].circuit.WallClock = network.wallClock

	// The circuit opens if the first call fails.
	client.Check(t.Context(), Request{Policy: "api", Key: "ada"})
	network.calls.Store(0)
	return client, network
}

// freeze moves the wall clock on by an hour. It then lets a background probe run, which must not hide the freeze from
// the next call.
func (f *flakyNetwork) freeze() {
	f.frozenHours.Add(1)
	time.Sleep(time.Second)
	synctest.Wait()
}

func (f *flakyNetwork) wallClock() time.Time {
	return time.Now().Add(time.Duration(f.frozenHours.Load()) * time.Hour)
}

func TestProbesReplaceTheCallsUntilOneIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := clientInOutage(t)

		// There is a probe every second.
		for range 5 {
			time.Sleep(1500 * time.Millisecond)
			assertCheckSource(t, client, sourceOutage)
		}
		assert.Equal(t, "calls", network.calls.Load(), 0)
		assert.Equal(t, "probes in 7.5 seconds", network.probes.Load(), 7)

		network.isUp.Store(true)
		time.Sleep(time.Minute)
		assert.Equal(t, "probes until the recovery", network.probes.Load(), 8)
		assertCheckSource(t, client, sourceService)
	})
}

func TestCloseEndsTheProbesButALaterCallStillFindsTheService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := clientInOutage(t)
		client.Close(t.Context())
		network.isUp.Store(true)

		time.Sleep(time.Minute)
		assert.Equal(t, "probes", network.probes.Load(), 0)
		assertCheckSource(t, client, sourceService)
	})
}

func TestDroppingTheClientEndsTheProbes(t *testing.T) {
	client, _ := clientInOutage(t)
	breaker := client.remote.endpoints[0].circuit

	// The client is unreachable from here on. Its cleanup runs some time after a collection, so collect until it has.
	deadline := time.Now().Add(time.Minute)
	for breaker.NeedsProbes() {
		if time.Now().After(deadline) {
			t.Fatal("the probes go on")
		}
		runtime.GC()
	}
}

func TestAfterAFreezeOneCallIsTheProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := clientInOutage(t)

		// The first call replaces the probe and fails, so the second is not sent.
		network.freeze()
		assertCheckSource(t, client, sourceOutage)
		assertCheckSource(t, client, sourceOutage)
		assert.Equal(t, "calls", network.calls.Load(), 1)

		// The first call closes the circuit, so the second is sent too.
		network.freeze()
		network.isUp.Store(true)
		assertCheckSource(t, client, sourceService)
		assertCheckSource(t, client, sourceService)
	})
}

func TestACallAfterAFreezePrefersAHealthyEndpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := clientInOutage(t, "http://healthy")
		network.freeze()

		assertCheckSource(t, client, sourceService)
		assert.Equal(t, "calls to the flaky host", network.calls.Load(), 0)
	})
}
