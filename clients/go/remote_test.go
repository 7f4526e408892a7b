package tidegate

// Calls that wait for a turn, on the fake clock of synctest.

import (
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// silentClient returns a client whose service has answered once, and now accepts no connection.
func silentClient(t *testing.T) *Client {
	client, _ := New(Options{URLs: []string{"http://a"}, Logger: slog.New(slog.DiscardHandler)})
	client.remote.transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
		<-t.Context().Done()
		return nil, io.EOF
	}
	client.remote.endpoints[0].circuit.succeeded()
	return client
}

func expectSource(t *testing.T, client *Client, want string) {
	if decision, err := client.Check(t.Context(), Request{Policy: "api", Key: "ada"}); decision.Source != want {
		t.Errorf("got the source %q and the error %v, want %q", decision.Source, err, want)
	}
}

// fill takes all turns, and returns them after the wait.
func fill(client *Client, wait time.Duration) {
	release, _ := client.remote.acquireSlots(make([]outgoingCall, maxInFlight), quietLane)
	time.AfterFunc(wait, release)
}

func TestACallIsShedUnsentAfterFiveSecondsOrIfTheQueueIsFull(t *testing.T) {
	for _, isFull := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			client := silentClient(t)
			if isFull {
				client.remote.quietQueue.bytes.Store(maxQueuedBytes)
			} else {
				fill(client, 5001*time.Millisecond)
			}
			var log strings.Builder
			client.log.Logger = slog.New(slog.NewTextHandler(&log, nil))
			expectSource(t, client, "overload")
			expect(t, "true <nil>", strings.Contains(log.String(), "too busy"), client.remote.endpoints[0].lastAttempt.Load())
		})
	}
}

func TestACallerWhoHasLeftTheQueueIsNotCharged(t *testing.T) {
	expectBatches(t, "[2]", func(t *testing.T, client *Client, _ *distant) {
		fill(client, 40*time.Second)
		together(5, func(index int) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			key, want := rand.Text(), ""
			if index == 2 || index == 4 {
				ctx, want = t.Context(), key
			}
			decision, _ := client.Check(ctx, Request{Policy: "api", Key: key})
			expect(t, want, decision.Key)
		})
	})
}

func TestABatchOfOneKeyIsServedAndDelaysNoOtherKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, _ := New(Options{URLs: []string{os.Getenv("TIDEGATE_URL")}, Timeout: 1500 * time.Millisecond})
		client.remote.transport.RegisterProtocol("http", &distant{})
		hot, started := rand.Text(), time.Now()
		together(250, func(index int) {
			if index < 249 {
				decision, _ := client.Check(t.Context(), Request{Policy: "api", Key: hot})
				expect(t, "local", decision.Source)
			} else {
				decision, _ := client.Check(t.Context(), Request{Policy: "api", Key: rand.Text()})
				expect(t, "true 1.001s", decision.Allowed, time.Since(started))
			}
		})
	})
}

func TestANewCallGoesBeforeABatchOfDistinctKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, _ := New(Options{URLs: []string{os.Getenv("TIDEGATE_URL")}, Timeout: 1500 * time.Millisecond})
		client.remote.transport.RegisterProtocol("http", &distant{})
		started := time.Now()
		together(250, func(index int) {
			if index == 0 {
				time.Sleep(500 * time.Millisecond)
				defer func() { expect(t, "2s", time.Since(started)) }()
			}
			decision, _ := client.Check(t.Context(), Request{Policy: "api", Key: rand.Text()})
			expect(t, "local", decision.Source)
		})
	})
}

func TestTheOldestCallGoesFirstIfItIsLateOrBehindAFailure(t *testing.T) {
	for wait, hasFailed := range map[time.Duration]bool{time.Second: true, 6 * time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			r, all, order := silentClient(t).remote, make([]outgoingCall, maxInFlight), []int{}
			release, _ := r.acquireSlots(all, quietLane)
			time.AfterFunc(wait, func() {
				if hasFailed {
					r.failedAt.setNow()
				}
				release()
			})
			together(2, func(index int) {
				release, _ := r.acquireSlots(all, quietLane)
				defer release()
				order = append(order, index)
			})
			expect(t, "[0 1]", order)
		})
	}
}

func TestALateCallBehindAFailedCallIsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := silentClient(t)
		for range maxInFlight - 1 {
			client.remote.acquireSlots(nil, quietLane)
		}
		var ahead sync.WaitGroup
		defer ahead.Wait()
		ahead.Go(func() { expectSource(t, client, "fail-open") })
		time.Sleep(time.Millisecond)
		expectSource(t, client, "fail-open")
	})
}

// A busy service accepts new connections late, so the first calls of a burst may wait longest.
func TestInABurstTheTimeoutBeginsWithTheLastAnswer(t *testing.T) {
	for lane, want := range map[lane]string{quietLane: "false 450ms", busyLane: "true 450ms"} {
		synctest.Test(t, func(t *testing.T) {
			r, started := silentClient(t).remote, time.Now()
			r.endpoints[0].lastAttempt.Store(&attempt{})
			time.AfterFunc(200*time.Millisecond, func() {
				r.crowdedAt.setNow()
				r.endpoints[0].answeredAt.setNow()
			})
			_, err := r.send(nil, lane)
			expect(t, want, err == errOverload, time.Since(started))
		})
	}
}

func TestAStallDoesNotLetTheRestOfABatchPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := silentClient(t)
		r := client.remote
		time.AfterFunc(100*time.Millisecond, func() { r.endpoints[0].answeredAt.setNow() })
		time.AfterFunc(350*time.Millisecond, func() { r.failedAt.setNow() })
		fill(client, 351*time.Millisecond)
		expectSource(t, client, "overload")
		expectSource(t, client, "fail-open")
	})
}
