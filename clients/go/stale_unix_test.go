//go:build unix

package tidegate

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

// frozenConnection reports its end only after the next write, as in a process that has just been thawed.
type frozenConnection struct {
	*net.TCPConn
	ended, thawed chan struct{}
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
		defer close(c.thawed)
	default:
	}
	return c.TCPConn.Write(part)
}

func TestACallAvoidsAConnectionThatWasClosedWhileTheProcessWasFrozen(t *testing.T) {
	var calls atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		calls.Add(1)
		io.WriteString(w, `{"answers":[{"result":{"allowed":false,"source":"local"}}]}`)
	}))
	defer server.Close()
	client, _ := New(Options{URLs: []string{server.URL}, Timeout: time.Minute})
	opened := make(chan frozenConnection, 2)
	client.remote.transport.DialContext = func(_ context.Context, network, address string) (net.Conn, error) {
		connection, _ := net.Dial(network, address)
		frozen := frozenConnection{connection.(*net.TCPConn), make(chan struct{}), make(chan struct{})}
		opened <- frozen
		return frozen, nil
	}
	expectSource(t, client, "local")
	server.CloseClientConnections()
	<-(<-opened).ended
	expectSource(t, client, "local")
	if calls.Load() != 2 {
		t.Errorf("got %d calls, want 2", calls.Load())
	}
}
