package tidegate

// The pauses of a waiting job, on the fake clock of synctest.

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestAJobBehindAnOlderOneRestsButNotBeyondMaxWait(t *testing.T) {
	const denial = `{"answers":[{"result":{"allowed":false,"onlyHeld":true,"retryAfterMs":50,"restMs":700}}]}`
	synctest.Test(t, func(t *testing.T) {
		client, _ := New(Options{URLs: []string{"http://a"}})
		start, calls := time.Now(), make(chan time.Duration, 1000)
		client.remote.transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			go func() {
				defer far.Close()
				if request, err := http.ReadRequest(bufio.NewReader(far)); err == nil {
					_, _ = io.Copy(io.Discard, request.Body)
					calls <- time.Since(start)
					_, _ = io.WriteString(far, "HTTP/1.0 200 OK\r\n\r\n"+denial)
				}
			}()
			return near, nil
		}
		if _, err := client.Schedule(t.Context(), time.Second, Request{Policy: "jobs", Key: "ada"}); err != nil {
			t.Fatal(err)
		}
		for _, want := range []time.Duration{0, 700 * time.Millisecond, time.Second} {
			if got := <-calls; got != want {
				t.Errorf("got a call after %v, want %v", got, want)
			}
		}
	})
}
