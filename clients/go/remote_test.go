package tidegate

// Calls that queue for a slot, on the fake clock of synctest. An outage shows as the source "fail-open", and a decision
// of the service as "local".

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

// takeSlots waits for slots of the queue for normal traffic.
func takeSlots(client *Client, count int) (release func()) {
	release, _ = client.remote.acquireSlots(make([]outgoingCall, count), normalTraffic)
	return release
}

func blockQueueFor(client *Client, d time.Duration) {
	time.AfterFunc(d, takeSlots(client, callqueue.MaxInFlight))
}

// fillQueue adds a waiter that takes all the memory of the queue, and that stays for a second.
func fillQueue(client *Client) {
	blockQueueFor(client, time.Second)
	go client.remote.normalQueue.Acquire(1, callqueue.MaxBytes)
	synctest.Wait()
}

func TestACallIsShedUnsent(t *testing.T) {
	for name, overload := range map[string]func(*Client){
		"after five seconds":   func(c *Client) { blockQueueFor(c, 5001*time.Millisecond) },
		"if the queue is full": fillQueue,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := newSilentClient(t)
				var log strings.Builder
				client.log.Logger = slog.New(slog.NewTextHandler(&log, nil))
				overload(client)

				assertCheckSource(t, client, "overload")
				assert.Contains(t, "log", log.String(), "too busy")
				assert.Equal(t, "endpoint is untried", client.remote.endpoints[0].isNew(), true)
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
			decision, _ := client.Check(t.Context(), request)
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

		network.assertBatchSizes(t, 2)
	})
}

func TestAFloodOfOneKeyIsServedAndDelaysNoOtherKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const floodSize = 249
		client := newNearlyTimedOutClient(t)
		hot, start := requestWithNewKey(), time.Now()

		together(floodSize+1, func(index int) {
			if index < floodSize {
				decision, _ := client.Check(t.Context(), hot)
				assert.Equal(t, "Source for the hot key", decision.Source, "local")
				return
			}
			decision, _ := client.Check(t.Context(), requestWithNewKey())
			assert.Equal(t, "other key allowed", decision.Allowed, true)
			assert.Equal(t, "latency of the other key", time.Since(start), time.Second+time.Millisecond)
		})
	})
}

func TestANewCallGoesBeforeABacklogOfDistinctKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, start := newNearlyTimedOutClient(t), time.Now()
		check := func() {
			decision, _ := client.Check(t.Context(), requestWithNewKey())
			assert.Equal(t, "Source", decision.Source, "local")
		}

		var latecomer sync.WaitGroup
		latecomer.Go(func() {
			time.Sleep(500 * time.Millisecond)
			check()
			// It gets a slot after the first round trip, and then needs one itself.
			assert.Equal(t, "end of the new call", time.Since(start), 2*time.Second)
		})
		together(249, func(int) { check() })
		latecomer.Wait()
	})
}

func TestTheOldestCallGoesFirst(t *testing.T) {
	for name, test := range map[string]struct {
		wait      time.Duration
		hasFailed bool
	}{
		"behind a failure": {wait: time.Second, hasFailed: true},
		"if it is late":    {wait: 6 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := newSilentClient(t)
				unblock := takeSlots(client, callqueue.MaxInFlight)
				time.AfterFunc(test.wait, func() {
					if test.hasFailed {
						client.remote.failedAt.setNow()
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
		takeSlots(client, callqueue.MaxInFlight-1)

		var ahead sync.WaitGroup
		ahead.Go(func() { assertCheckSource(t, client, "fail-open") })
		time.Sleep(time.Millisecond)
		assertCheckSource(t, client, "fail-open")
		ahead.Wait()
	})
}

// A busy service accepts new connections late, so the first calls of a burst may wait longest.
func TestInABurstTheTimeoutBeginsWithTheLastAnswer(t *testing.T) {
	const lastAnswer = 200 * time.Millisecond
	for class, wantOverload := range map[trafficClass]bool{normalTraffic: false, hotKeyTraffic: true} {
		synctest.Test(t, func(t *testing.T) {
			r, start := newSilentClient(t).remote, time.Now()
			r.endpoints[0].lastAttempt.Store(&attempt{}) // a first call would get more time
			time.AfterFunc(lastAnswer, func() {
				r.congestedAt.setNow()
				r.endpoints[0].repliedAt.setNow()
			})

			_, err := r.send(nil, class)
			assert.Equal(t, "is overload", err == errOverload, wantOverload)
			assert.Equal(t, "latency", time.Since(start), lastAnswer+250*time.Millisecond)
		})
	}
}

func TestAStallDoesNotLetTheRestOfABurstPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lastAnswer = 100 * time.Millisecond
		const failure = lastAnswer + defaultTimeout
		client := newSilentClient(t)
		time.AfterFunc(lastAnswer, client.remote.endpoints[0].repliedAt.setNow)
		time.AfterFunc(failure, client.remote.failedAt.setNow)
		blockQueueFor(client, failure+time.Millisecond)

		// The first check has queued since before the last answer. The second arrives during the outage.
		assertCheckSource(t, client, "overload")
		assertCheckSource(t, client, "fail-open")
	})
}
