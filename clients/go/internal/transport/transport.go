// Package transport posts JSON over HTTP/1.1, without redirects or a proxy. It never sends a request twice, because
// the service would charge its calls twice.
package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

const (
	connectTimeout = 10 * time.Second
	idleTimeout    = 30 * time.Second
)

// ErrNotSent means that no byte of a request can have reached the service, so it is safe to send it elsewhere.
var ErrNotSent = errors.New("no connection")

// Config configures a [Transport].
type Config struct {
	Token        string      // a bearer token; optional
	TLS          *tls.Config // optional
	MaxIdleConns int         // for each host
}

// A Transport keeps a pool of connections. It is safe for concurrent use.
type Transport struct {
	*http.Transport
	token string
}

// New returns a transport. It connects at the first request.
func New(config Config) *Transport {
	tlsConfig := config.TLS.Clone()
	if tlsConfig != nil {
		// An http.Server adds "h2" to a configuration that it shares.
		tlsConfig.NextProtos = nil
	}
	return &Transport{
		token: config.Token,
		Transport: &http.Transport{
			DialContext:         dial,
			TLSClientConfig:     tlsConfig,
			TLSHandshakeTimeout: connectTimeout,
			MaxIdleConnsPerHost: config.MaxIdleConns,
			IdleConnTimeout:     idleTimeout,
		},
	}
}

// Post sends a request. If it gets a pooled connection that the service has closed, it tries another. The caller must
// close the body of the response.
func (t *Transport) Post(ctx context.Context, url string, body []byte) (*http.Response, error) {
	var conn connectionWatch
	request, err := http.NewRequestWithContext(conn.attach(ctx), http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("%w: %v", ErrNotSent, err)
	}
	// Never add an Idempotency-Key header: net/http would then repeat a POST that it has already written.
	request.Header.Set("Content-Type", "application/json")
	if t.token != "" {
		request.Header.Set("Authorization", "Bearer "+t.token)
	}

	response, err := t.RoundTrip(request)
	state := conn.state.Load()
	switch {
	case err == nil || state == connUsable:
		return response, err
	case state == connStale && ctx.Err() == nil:
		return t.Post(ctx, url, body)
	default:
		return nil, fmt.Errorf("%w: %v", ErrNotSent, err)
	}
}

// The states of a connectionWatch.
const (
	connNone   int32 = iota // the request has no connection
	connStale               // the service had closed it, so nothing was written
	connUsable              // the request may have been written to it
)

// A connectionWatch records which kind of connection net/http has given to a request.
type connectionWatch struct{ state atomic.Int32 }

func (w *connectionWatch) attach(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GetConn: w.reset, GotConn: w.inspect})
}

// reset runs before each attempt of net/http to find a connection.
func (w *connectionWatch) reset(string) { w.state.Store(connNone) }

// inspect closes a stale connection before anything is written to it, so that another one may take the request.
func (w *connectionWatch) inspect(info httptrace.GotConnInfo) {
	conn := info.Conn
	if tlsConn, ok := conn.(*tls.Conn); ok {
		conn = tlsConn.NetConn()
	}

	if info.Reused && isStale(conn) {
		w.state.Store(connStale)
		_ = conn.Close()
		return
	}
	w.state.Store(connUsable)
}

// dial opens a connection that ends with a reset. After an ordinary close, the kernel would go on sending a call that
// has timed out, and the service could carry it out long after newer calls.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: connectTimeout}
	conn, err := dialer.DialContext(ctx, network, address)
	if tcp, ok := conn.(*net.TCPConn); ok {
		// The connection is usable even if this fails.
		_ = tcp.SetLinger(0)
	}
	return conn, err
}
