package tidegate

// Fake networks between a client and its service, for tests on the fake clock of synctest.

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"tidegate/internal/assert"
)

// serveOverPipes connects a client to serve, through a new connection in memory for each request. serve gets the
// JSON of each call in turn, and returns its result, such as `{"allowed":true}`.
func serveOverPipes(client *Client, serve func(call []byte) string) {
	handle := func(conn net.Conn) {
		defer conn.Close()
		request, err := http.ReadRequest(bufio.NewReader(conn))
		if err != nil {
			return
		}
		body, _ := io.ReadAll(request.Body)
		var batch struct{ Calls []json.RawMessage }
		_ = json.Unmarshal(body, &batch)

		var answers []string
		for _, call := range batch.Calls {
			answers = append(answers, `{"result":`+serve(call)+`}`)
		}
		fmt.Fprintf(conn, "HTTP/1.0 200 OK\r\n\r\n"+`{"answers":[%s]}`, strings.Join(answers, ","))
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

// assertSortedBatchSizes compares the sizes of all requests so far, in ascending order.
func (n *slowNetwork) assertSortedBatchSizes(t *testing.T, want ...int) {
	t.Helper()
	assert.EqualSlices(t, "batch sizes", slices.Sorted(slices.Values(n.batchSizes)), want)
}
