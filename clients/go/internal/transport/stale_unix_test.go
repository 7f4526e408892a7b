//go:build unix

package transport

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"tidegate/internal/assert"
)

// A frozenConnection acts as in a process that was frozen while the server closed the connection. net/http notices a
// closed connection through a pending Read. Here that Read stays blocked until the next request has been written, so
// net/http believes that it can reuse the connection.
type frozenConnection struct {
	*net.TCPConn
	ended  chan struct{} // closed when the other end has closed the connection
	thawed chan struct{} // closed by the first write after that
}

func (c frozenConnection) Read(buffer []byte) (int, error) {
	count, err := c.TCPConn.Read(buffer)
	if err == io.EOF {
		close(c.ended)
		<-c.thawed
	}
	return count, err
}

func (c frozenConnection) Write(part []byte) (int, error) {
	select {
	case <-c.ended:
		defer close(c.thawed) // unblocks Read once this write is done
	default:
	}
	return c.TCPConn.Write(part)
}

// assertPost sends a request, and checks that its reply arrives.
func assertPost(t *testing.T, transport *Transport, url string) {
	t.Helper()
	response, err := transport.Post(t.Context(), url, []byte("{}"))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	assert.NoError(t, err)
	assert.Equal(t, "body", string(body), "reply")
}

func TestACallAvoidsAConnectionThatWasClosedWhileTheProcessWasFrozen(t *testing.T) {
	var calls atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		calls.Add(1)
		io.WriteString(w, "reply")
	}))
	defer server.Close()

	transport := New(Config{})
	opened := make(chan frozenConnection, 2)
	transport.DialContext = func(_ context.Context, network, address string) (net.Conn, error) {
		conn, _ := net.Dial(network, address)
		frozen := frozenConnection{TCPConn: conn.(*net.TCPConn), ended: make(chan struct{}), thawed: make(chan struct{})}
		opened <- frozen
		return frozen, nil
	}

	assertPost(t, transport, server.URL)

	// The freeze: the server closes the idle connection, and net/http does not learn of it.
	first := <-opened
	server.CloseClientConnections()
	<-first.ended

	// The second call must succeed, and reach the server exactly once.
	assertPost(t, transport, server.URL)
	assert.Equal(t, "calls", calls.Load(), 2)
}
