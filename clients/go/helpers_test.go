package tidegate

// Helpers for the tests that reach inside the package. Most of them run on the fake clock of synctest.

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tidegate/internal/assert"
)

// newTestClient returns a client that logs nothing.
func newTestClient(t *testing.T, timeout time.Duration, urls ...string) *Client {
	t.Helper()
	client, err := New(Options{URLs: urls, Timeout: timeout, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// serviceURL is that of the real service, which test/outside/clients/go.test.ts starts.
func serviceURL() string { return os.Getenv("TIDEGATE_URL") }

// requestWithNewKey returns a request that the real service allows, because its key is unused.
func requestWithNewKey() Request { return Request{Policy: "api", Key: rand.Text()} }

// mustCheck makes a check that is expected to return a decision. Any goroutine may call it.
func mustCheck(t *testing.T, client *Client, request Request) Decision {
	t.Helper()
	decision, err := client.Check(t.Context(), request)
	assert.NoError(t, err)
	return decision
}

// The sources of a decision.
const (
	sourceService  = "local" // the service counts in its own memory
	sourceOutage   = "fail-open"
	sourceOverload = "overload"
)

// assertCheckSource makes a check, and compares the source of its decision.
func assertCheckSource(t *testing.T, client *Client, want string) {
	t.Helper()
	decision := mustCheck(t, client, Request{Policy: "api", Key: "ada"})
	assert.Equal(t, "Source", decision.Source, want)
}

// together starts the calls in order, at the same instant of the fake clock, and waits for them.
func together(count int, call func(index int)) {
	var group sync.WaitGroup
	for index := range count {
		group.Go(func() { call(index) })
		synctest.Wait()
	}
	group.Wait()
}

// serveOverPipes connects a client to serve, through a new connection in memory for each request. The argument of serve
// is the body of a request, and its result is the JSON of the only answer's result.
func serveOverPipes(client *Client, serve func(body []byte) string) {
	handle := func(conn net.Conn) {
		defer conn.Close()
		request, err := http.ReadRequest(bufio.NewReader(conn))
		if err != nil {
			return
		}
		body, _ := io.ReadAll(request.Body)
		fmt.Fprintf(conn, "HTTP/1.0 200 OK\r\n\r\n"+`{"answers":[{"result":%s}]}`, serve(body))
	}

	client.remote.transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
		clientEnd, serverEnd := net.Pipe()
		go handle(serverEnd)
		return clientEnd, nil
	}
}

// A slowNetwork delays each request by a second, and records the number of calls in it.
type slowNetwork struct {
	losesResponses bool // after the service has carried out the calls

	mu         sync.Mutex
	batchSizes []int
}

// newSlowClient returns a client of the real service. It has a second endpoint, to which it could repeat calls.
func newSlowClient(t *testing.T) (*Client, *slowNetwork) {
	client := newTestClient(t, time.Minute, serviceURL(), serviceURL())
	network := &slowNetwork{}
	client.remote.transport.RegisterProtocol("http", network)

	// Fetch the catalog, and do not count that request.
	assert.NoError(t, client.Ping(t.Context()))
	network.batchSizes = nil
	return client, network
}

func (n *slowNetwork) RoundTrip(request *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(request.Body)
	request.Body = io.NopCloser(bytes.NewReader(body))
	n.mu.Lock()
	n.batchSizes = append(n.batchSizes, bytes.Count(body, []byte(`"method"`)))
	n.mu.Unlock()

	time.Sleep(time.Second)
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err == nil && n.losesResponses {
		response.Body.Close()
		return nil, io.EOF
	}
	return response, err
}

// assertBatchSizes compares the sizes of all requests so far, in ascending order.
func (n *slowNetwork) assertBatchSizes(t *testing.T, want ...int) {
	t.Helper()
	assert.EqualSlices(t, "batch sizes", slices.Sorted(slices.Values(n.batchSizes)), want)
}
