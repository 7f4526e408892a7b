package tidegate

// Calls that wait for a turn, on the fake clock of synctest.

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
)

// silentClient returns a client whose service has answered once, and now accepts no connection.
func silentClient(t *testing.T) *Client {
	client, _ := New(Options{URLs: []string{"http://a"}, Logger: slog.New(slog.DiscardHandler)})
	client.remote.transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
		<-t.Context().Done()
		return nil, io.EOF
	}
	client.remote.endpoints[0].breaker.Execute(func() (reply, error) { return reply{}, nil })
	return client
}

func expectSource(t *testing.T, client *Client, want string) {
	if decision, err := client.Check(t.Context(), Request{Policy: "api", Key: "ada"}); decision.Source != want {
		t.Errorf("got the source %q and the error %v, want %q", decision.Source, err, want)
	}
}

// In a flood, the calls ahead may all end as overload, without an answer or a failure.
func TestALateCallIsADenialIfNoCallHasFailed(t *testing.T) {
	for _, wait := range []time.Duration{200 * time.Millisecond, 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			client := silentClient(t)
			for range maxInFlight {
				client.remote.takeTurn(client.remote.quiet)
			}
			var log strings.Builder
			client.remote.Logger = slog.New(slog.NewTextHandler(&log, nil))
			time.AfterFunc(wait, func() { <-client.remote.quiet.turns })
			expectSource(t, client, "overload")
			if !strings.Contains(log.String(), "too busy") {
				t.Errorf("the log lacks the reason: %q", log.String())
			}
		})
	}
}

func TestALateCallBehindAFailedCallIsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := silentClient(t)
		for range maxInFlight - 1 {
			client.remote.takeTurn(client.remote.quiet)
		}
		var ahead sync.WaitGroup
		defer ahead.Wait()
		ahead.Go(func() { expectSource(t, client, "fail-open") })
		time.Sleep(time.Millisecond)
		expectSource(t, client, "fail-open")
	})
}

// A busy service accepts new connections late, so the first calls of a burst may wait longest.
func TestATimeoutInABurstIsADenialIfOthersAreAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := silentClient(t)
		time.AfterFunc(time.Millisecond, func() {
			for range maxInFlight {
				client.remote.takeTurn(client.remote.quiet)
			}
		})
		time.AfterFunc(2*time.Millisecond, func() {
			<-client.remote.quiet.turns
			client.remote.endpoints[0].answeredAt.Store(new(time.Now()))
		})
		expectSource(t, client, "overload")
	})
}
