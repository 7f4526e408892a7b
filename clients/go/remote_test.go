package tidegate

// Calls that queue for a slot, on the fake clock of synctest. A call that fails because of an outage is allowed, and
// one that fails because of overload is denied. overload.go has the rules.

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tidegate/internal/assert"
	"tidegate/internal/callqueue"
)

// newSilentClient returns a client whose service has answered once, and now accepts no connection.
func newSilentClient(t *testing.T) *Client {
	client := newTestClient(t, defaultTimeout, "http://a")
	client.remote.transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
		<-t.Context().Done()
		return nil, io.EOF
	}
	client.remote.endpoints[0].circuit.RecordSuccess()
	return client
}

// newNearlyTimedOutClient returns a client whose round trip to the real service takes two thirds of its timeout.
func newNearlyTimedOutClient(t *testing.T) *Client {
	client := newTestClient(t, 1500*time.Millisecond, serviceURL())
	client.remote.transport.RegisterProtocol("http", &slowNetwork{})
	return client
}

// These record what other calls would have done at this instant: got a reply, failed, or waited for a slot.
func simulateReply(client *Client)   { client.remote.endpoints[0].repliedAt.setNow() }
func simulateFailure(client *Client) { client.remote.failedAt.setNow() }
func simulateBurst(client *Client)   { client.remote.congestedAt.setNow() }

// simulateEarlierCall keeps the next call from getting the longer timeout of a first call.
func simulateEarlierCall(client *Client) { client.remote.endpoints[0].lastAttempt.Store(&attempt{}) }

// takeSlots waits for slots of the queue for normal traffic.
func takeSlots(client *Client, count int) (release func()) {
	release, _ = client.remote.acquireSlots(make([]outgoingCall, count), normalTraffic)
	return release
}

// blockQueueFor takes all slots, and releases them after d.
func blockQueueFor(client *Client, d time.Duration) {
	time.AfterFunc(d, takeSlots(client, callqueue.MaxInFlight))
}

// fillQueue adds a waiter that takes all the memory of the queue, and that stays for a second.
func fillQueue(client *Client) {
	blockQueueFor(client, time.Second)
	go client.remote.normalQueue.Acquire(1, callqueue.MaxBytes)
	synctest.Wait()
}

func TestAnOverloadedQueueDeniesACallWithoutSendingIt(t *testing.T) {
	tests := []struct {
		name     string
		overload func(*Client)
	}{
		{name: "after five seconds", overload: func(c *Client) { blockQueueFor(c, 5001*time.Millisecond) }},
		{name: "if the queue is full", overload: fillQueue},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := newSilentClient(t)
				var log strings.Builder
				client.log.Logger = slog.New(slog.NewTextHandler(&log, nil))
				test.overload(client)

				assertCheckSource(t, client, sourceOverload)
				assert.Contains(t, "log", log.String(), "too busy")
				assert.True(t, "endpoint is untried", client.remote.endpoints[0].isNew())
				time.Sleep(time.Second) // synctest requires that all goroutines end
			})
		})
	}
}

func TestACallerWhoHasLeftTheQueueIsNotCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, network := newSlowClient(t)
		blockQueueFor(client, 40*time.Second)

		patient := func() {
			request := requestWithNewKey()
			decision := checkOK(t, client, request)
			assert.Equal(t, "Key", decision.Key, request.Key)
		}
		impatient := func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			decision, _ := client.Check(ctx, requestWithNewKey())
			assert.Equal(t, "Key of a caller who has left", decision.Key, "")
		}
		callers := []func(){impatient, impatient, patient, impatient, patient}
		together(len(callers), func(index int) { callers[index]() })

		// Only the two patient calls are sent.
		network.assertSortedBatchSizes(t, 2)
	})
}

// queueSize is almost four times the calls that may be in flight, so they take several round trips.
const queueSize = 249

func TestAFloodOfOneKeyIsServedAndDelaysNoOtherKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, start := newNearlyTimedOutClient(t), time.Now()
		hotRequest := requestWithNewKey()
		var flood sync.WaitGroup
		for range queueSize {
			flood.Go(func() {
				assert.Equal(t, "Source for the hot key", checkOK(t, client, hotRequest).Source, sourceService)
			})
			synctest.Wait()
		}

		decision := checkOK(t, client, requestWithNewKey())

		assert.True(t, "other key allowed", decision.Allowed)
		// It waits for its batch to gather, and for one round trip.
		assert.Equal(t, "latency of the other key", time.Since(start), time.Millisecond+time.Second)
		flood.Wait()
	})
}

func TestANewCallGoesBeforeAQueueOfDistinctKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, start := newNearlyTimedOutClient(t), time.Now()
		check := func() {
			decision := checkOK(t, client, requestWithNewKey())
			assert.Equal(t, "Source", decision.Source, sourceService)
		}

		var latecomer sync.WaitGroup
		latecomer.Go(func() {
			time.Sleep(500 * time.Millisecond)
			check()
			// It gets a slot after the first round trip, and then needs one itself.
			assert.Equal(t, "end of the new call", time.Since(start), 2*time.Second)
		})
		together(queueSize, func(int) { check() })
		latecomer.Wait()
	})
}

func TestTheOldestCallGoesFirst(t *testing.T) {
	tests := []struct {
		name       string
		blockedFor time.Duration
		hasFailed  bool // another call fails just before the queue moves
	}{
		{name: "if another call has failed meanwhile", blockedFor: time.Second, hasFailed: true},
		{name: "if it has queued for over five seconds", blockedFor: 6 * time.Second},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := newSilentClient(t)
				unblock := takeSlots(client, callqueue.MaxInFlight)
				time.AfterFunc(test.blockedFor, func() {
					if test.hasFailed {
						simulateFailure(client)
					}
					unblock()
				})

				var order []int
				together(2, func(index int) {
					release := takeSlots(client, callqueue.MaxInFlight)
					order = append(order, index)
					release()
				})

				assert.EqualSlices(t, "order", order, []int{0, 1})
			})
		})
	}
}

func TestALateCallBehindAFailedCallIsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newSilentClient(t)
		takeSlots(client, callqueue.MaxInFlight-1) // so the second call must queue behind the first

		var ahead sync.WaitGroup
		ahead.Go(func() { assertCheckSource(t, client, sourceOutage) })
		time.Sleep(time.Millisecond)
		assertCheckSource(t, client, sourceOutage)
		ahead.Wait()
	})
}

// A busy service accepts new connections late, so the first calls of a burst may wait longest.
func TestInABurstTheTimeoutBeginsWithTheLastAnswer(t *testing.T) {
	const lastAnswer = 200 * time.Millisecond
	tests := []struct {
		name         string
		class        trafficClass
		wantOverload bool
	}{
		{name: "a normal call ends as an outage", class: normalTraffic, wantOverload: false},
		{name: "a call of a hot key ends as overload", class: hotKeyTraffic, wantOverload: true},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, start := newSilentClient(t), time.Now()
				simulateEarlierCall(client)
				time.AfterFunc(lastAnswer, func() {
					simulateBurst(client)
					simulateReply(client)
				})

				_, err := client.remote.send(nil, test.class)

				assert.Equal(t, "is overload", err == errOverload, test.wantOverload)
				assert.Equal(t, "latency", time.Since(start), lastAnswer+defaultTimeout)
			})
		})
	}
}

func TestTheQueueOfABurstIsDeniedWhenTheServiceStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lastAnswer = 100 * time.Millisecond
		const failure = lastAnswer + defaultTimeout
		client := newSilentClient(t)
		time.AfterFunc(lastAnswer, func() { simulateReply(client) })
		time.AfterFunc(failure, func() { simulateFailure(client) })
		blockQueueFor(client, failure+time.Millisecond)

		// The first check has queued since before the last answer. The second arrives during the outage.
		assertCheckSource(t, client, sourceOverload)
		assertCheckSource(t, client, sourceOutage)
	})
}
