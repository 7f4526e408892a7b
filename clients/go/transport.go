package tidegate

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

const (
	connectTimeout = 10 * time.Second
	idleTimeout    = 30 * time.Second
	maxReplyBytes  = 64 << 20
)

var (
	errNotSent      = errors.New("no connection")
	errUnauthorized = errors.New("HTTP 401")
)

// wasNotCarriedOut reports whether an error of postBatch proves that the calls had no effect.
func wasNotCarriedOut(err error) bool {
	return errors.Is(err, errNotSent) || errors.Is(err, errUnauthorized)
}

// A transport posts batches over HTTP/1.1, without redirects or a proxy. It never sends a batch twice, because that
// would charge its calls twice.
type transport struct {
	*http.Transport
	token string
}

func newTransport(options Options) *transport {
	tlsConfig := options.TLS.Clone()
	if tlsConfig != nil {
		// An http.Server adds "h2" to a configuration that it shares.
		tlsConfig.NextProtos = nil
	}
	return &transport{
		token: options.Token,
		Transport: &http.Transport{
			DialContext:         dial,
			TLSClientConfig:     tlsConfig,
			TLSHandshakeTimeout: connectTimeout,
			MaxIdleConnsPerHost: 2 * maxInFlight, // for both lanes
			IdleConnTimeout:     idleTimeout,
		},
	}
}

// postBatch returns a reply with an answer for each call, or an error.
func (t *transport) postBatch(ctx context.Context, baseURL string, body []byte, callCount int) (reply, error) {
	response, err := t.post(ctx, baseURL+"/v1/batch", body)
	if err != nil {
		return reply{}, err
	}
	defer response.Body.Close()

	// The body of an error replaces this detail, if it has one.
	received := reply{Detail: notFromTidegate}
	content, readErr := io.ReadAll(io.LimitReader(response.Body, maxReplyBytes))
	parseErr := json.Unmarshal(content, &received)
	isComplete := parseErr == nil && received.Answers != nil && len(received.Answers) == callCount

	switch {
	case response.StatusCode == http.StatusUnauthorized:
		return reply{}, fmt.Errorf("%w: %s", errUnauthorized, received.Detail)
	case readErr != nil:
		return reply{}, readErr
	case response.StatusCode != http.StatusOK || !isComplete:
		return reply{}, fmt.Errorf("HTTP %d: %s", response.StatusCode, received.Detail)
	}
	return received, nil
}

// post returns errNotSent if no byte of the request can have reached the service.
func (t *transport) post(ctx context.Context, url string, body []byte) (*http.Response, error) {
	var conn connectionWatch
	request, err := http.NewRequestWithContext(conn.attach(ctx), http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("%w: %v", errNotSent, err)
	}
	// Never add an Idempotency-Key header: net/http would then repeat a POST that it has already written.
	request.Header.Set("Content-Type", "application/json")
	if t.token != "" {
		request.Header.Set("Authorization", "Bearer "+t.token)
	}

	response, err := t.RoundTrip(request)
	switch {
	case err == nil || conn.isUsable.Load():
		return response, err
	case conn.wasStale.Load() && ctx.Err() == nil:
		return t.post(ctx, url, body)
	default:
		return nil, fmt.Errorf("%w: %v", errNotSent, err)
	}
}

// A connectionWatch records which kind of connection a request has got, if any.
type connectionWatch struct {
	isUsable atomic.Bool
	wasStale atomic.Bool
}

func (w *connectionWatch) attach(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GetConn: w.reset, GotConn: w.inspect})
}

// reset runs before each attempt of net/http to find a connection.
func (w *connectionWatch) reset(string) {
	w.isUsable.Store(false)
	w.wasStale.Store(false)
}

// inspect closes a stale connection before anything is written to it, so that another one may take the request.
func (w *connectionWatch) inspect(info httptrace.GotConnInfo) {
	conn := info.Conn
	if tlsConn, ok := conn.(*tls.Conn); ok {
		conn = tlsConn.NetConn()
	}

	if info.Reused && isStale(conn) {
		w.wasStale.Store(true)
		_ = conn.Close()
		return
	}
	w.isUsable.Store(true)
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
