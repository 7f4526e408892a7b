package tidegate

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxInFlight   = 64
	maxCallBytes  = 500_000
	maxReplyBytes = 64 << 20
)

var (
	errOverload = fmt.Errorf("%w: the client has more calls than it can make in time", ErrUnavailable)
	// After these two, the call was certainly not carried out.
	errNotSent  = errors.New("no connection")
	errRejected = errors.New("HTTP 401")
)

type reply struct {
	Answers []answer
	Catalog *catalog
	Detail  string // of an error
	from    *endpoint
}

type remote struct {
	Options
	endpoints []*endpoint
	transport *http.Transport
	quiet     callQueue
	busy      callQueue
	busyKeys  busyKeys
	batches   batches
	catalog   atomic.Pointer[catalog]
	rejection atomic.Pointer[Problem]   // the last status 401
	failedAt  atomic.Pointer[time.Time] // of the last failure, other than that of a probe
	crowdedAt atomic.Pointer[time.Time] // of the last call that has waited for its turn
	lag       lagMeter
	pending   pendingSettlements
	warnedAt  sync.Map // by message
}

func newRemote(options Options) *remote {
	r := &remote{Options: options}
	r.busyKeys.open = map[string]int{}
	r.batches = batches{remote: r, open: map[batchKind]*batch{}}
	r.failedAt.Store(&time.Time{})
	r.crowdedAt.Store(&time.Time{})
	// A Transport follows no redirect. This one uses no proxy, and only HTTP/1.1. It repeats a POST only if it has
	// written none of it, unless there is an Idempotency-Key header: never add one.
	r.transport = &http.Transport{
		DialContext:         dial,
		TLSClientConfig:     options.TLS.Clone(),
		TLSHandshakeTimeout: 10 * time.Second,
		MaxIdleConnsPerHost: 2 * maxInFlight,
		IdleConnTimeout:     30 * time.Second,
	}
	if options.TLS != nil {
		// An http.Server adds "h2" to a configuration that it shares.
		r.transport.TLSClientConfig.NextProtos = nil
	}
	for _, url := range options.URLs {
		r.endpoints = append(r.endpoints, r.newEndpoint(strings.TrimRight(url, "/")))
	}
	return r
}

// dial opens a connection that ends with a reset. After an ordinary close, the kernel would go on sending a call that
// has timed out, and the service could carry it out long after newer calls.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: 10 * time.Second}
	connection, err := dialer.DialContext(ctx, network, address)
	if tcp, ok := connection.(*net.TCPConn); ok {
		// The connection is usable even if this fails.
		_ = tcp.SetLinger(0)
	}
	return connection, err
}

// warn logs a message once a minute at most.
func (r *remote) warn(message string) {
	last, wasLogged := r.warnedAt.LoadOrStore(message, time.Now())
	if !wasLogged || time.Since(last.(time.Time)) > time.Minute && r.warnedAt.CompareAndSwap(message, last, time.Now()) {
		r.Logger.Warn(message)
	}
}

// warnOnce logs a message once in the life of the client.
func (r *remote) warnOnce(message string) {
	if _, wasLogged := r.warnedAt.LoadOrStore(message, time.Now()); !wasLogged {
		r.Logger.Warn(message)
	}
}

// reservation reads the answer to a call of a batch that has ended.
func (r *remote) reservation(sent *batch, index int) (*Reservation, error) {
	if sent.err != nil {
		return nil, sent.err
	}
	var granted result
	answer, err := sent.reply.read(index, &granted)
	if err != nil {
		return nil, err
	}
	reservation := &Reservation{Decision: granted.decision(), rest: duration(granted.RestMs)}
	reservation.step = step{granted.StepUnits, granted.StepUs / 1_000}
	reservation.room = granted.Room
	reservation.Headers, reservation.Denial = answer.Headers, answer.Denial
	reservation.start = time.Now().Add(reservation.Delay)
	if ttlMs := granted.TTLMs; ttlMs > 0 {
		reservation.pause = duration(min(ttlMs, cmp.Or(granted.PermitTTLMs, ttlMs)) / extensionsPerTTL)
		reservation.holder = &held{
			settleBody: settleBody{hold: granted.hold}, remote: r, granter: answer.from, until: time.Now().Add(duration(ttlMs)),
		}
	}
	return reservation, nil
}

// call stores the result of a call in result.
func (r *remote) call(one call, granter *endpoint, result any) (answer, error) {
	encoded, err := one.encode()
	if err != nil {
		return answer{}, err
	}
	reply, err := r.send([]outgoing{{context.Background(), encoded}}, granter, false)
	if err != nil {
		return answer{}, err
	}
	return reply.read(0, result)
}

// read stores the result of the call with this index in result.
func (r reply) read(index int, result any) (answer, error) {
	own := r.Answers[index]
	own.from = r.from
	switch {
	case own.Problem != nil && own.Problem.Status < http.StatusInternalServerError:
		return own, own.Problem
	case own.Problem != nil:
		return own, fmt.Errorf("%w: %s", ErrUnavailable, own.Problem.Detail)
	case own.Result != nil && json.Unmarshal(own.Result, result) != nil:
		return own, fmt.Errorf("%w: the response is not from Tidegate", ErrUnavailable)
	}
	return own, nil
}

// send waits for a turn, and posts the calls. A settlement or an extension tries its granter first, and waits for no
// turn, because a flood would then keep permits from returning.
func (r *remote) send(calls []outgoing, granter *endpoint, isBusy bool) (reply, error) {
	endpoints, queuedAt := r.endpoints, time.Now()
	if granter != nil {
		at := slices.Index(endpoints, granter)
		endpoints = slices.Concat(endpoints[at:at+1], endpoints[:at], endpoints[at+1:])
	} else if release := r.takeTurns(calls, isBusy); release != nil {
		defer release()
	} else {
		return reply{}, errOverload
	}
	// A caller who has left a long queue is not charged.
	var encoded [][]byte
	var dropped []int
	for at, call := range calls {
		if call.ctx.Err() != nil && time.Since(queuedAt) > r.Timeout/2 {
			dropped = append(dropped, at)
		} else {
			encoded = append(encoded, call.encoded)
		}
	}
	if dropped != nil && encoded == nil {
		return reply{}, context.Canceled
	}
	result, err := r.tryEndpoints(endpoints, encoded, queuedAt, isBusy)
	if err != nil {
		return reply{}, err
	}
	for _, at := range dropped {
		result.Answers = slices.Insert(result.Answers, at, answer{})
	}
	return result, nil
}

// tryEndpoints posts the calls to the first endpoint that is available.
func (r *remote) tryEndpoints(endpoints []*endpoint, calls [][]byte, queuedAt time.Time, isBusy bool) (reply, error) {
	giveUpAt := queuedAt.Add(max(maxQueueTime, r.Timeout))
	if time.Now().After(giveUpAt) {
		return reply{}, errOverload
	}

	body := r.encodeBatch(calls)
	longest := max(r.Timeout, time.Second)
	// The meter comes first: in a flood, the wait for its mutex is long, and would count as the service's time.
	lag, lagAt := r.lag.read(longest), time.Now()
	started, isBehindFailure := r.silentSince(queuedAt)
	wasAnsweredInBurst := func(e *endpoint) bool {
		return r.crowdedAt.Load().After(queuedAt) && e.answeredAt.Load().After(queuedAt)
	}

	for _, e := range endpoints {
		// Neither a flood that has made the service fail, nor the rest of a batch in a stall, may pass.
		if (isBusy || time.Since(started) >= r.Timeout) && isBehindFailure && wasAnsweredInBurst(e) {
			return reply{}, errOverload
		}
		if !r.allowCall(e) {
			continue
		}
		isProbe := e.circuit.isOpen()

		deadline := started.Add(r.Timeout)
		if e.last.Load() == nil {
			deadline = started.Add(longest)
		}
		if time.Now().After(deadline) && r.failedAt.Load().After(started) {
			break
		}

		wasMoved := false
		// A late call gets more time once if this process was too busy. In a burst, it gets more for as long as that
		// lasts, or other calls are answered.
		moreTime := func() (time.Duration, error) {
			before, span, isInBurst := lag, time.Since(lagAt), r.crowdedAt.Load().After(queuedAt)
			lag, lagAt = r.lag.read(longest), time.Now()
			more := r.Timeout - time.Since(*e.answeredAt.Load())
			if wasTooBusy(lag-before, span) {
				more = r.Timeout
			} else if more <= 0 || !isInBurst {
				return 0, context.DeadlineExceeded
			}
			if lagAt.After(giveUpAt) || wasMoved && !isInBurst {
				return 0, errOverload
			}
			wasMoved = true
			return more, nil
		}

		sentAt := time.Now()
		ctx, stop := withMovingDeadline(deadline, moreTime)
		result, err := r.post(ctx, e, body, len(calls))
		timeoutCause := context.Cause(ctx)
		stop()

		// Overload is no failure of the endpoint, so the circuit does not count it.
		if err != nil && timeoutCause == errOverload {
			return reply{}, errOverload
		}
		if err != nil && timeoutCause != nil && isBusy && wasAnsweredInBurst(e) {
			r.failedAt.Store(new(time.Now()))
			return reply{}, errOverload
		}

		if err != nil && !isProbe {
			r.failedAt.Store(new(time.Now()))
		}
		r.recordResult(e, sentAt, err)
		if err == nil {
			return result, nil
		}

		wasSent := !errors.Is(err, errNotSent) && !errors.Is(err, errRejected)
		if wasSent && len(calls) > 0 {
			break
		}
	}
	return reply{}, r.outage()
}

func (r *remote) encodeBatch(calls [][]byte) []byte {
	version, _ := text(cmp.Or(r.catalog.Load(), &catalog{}).Version).MarshalJSON()
	return fmt.Appendf(nil, `{"ready":true,"timeoutMs":%d,"catalogVersion":%s,"calls":[%s]}`,
		r.Timeout.Milliseconds(), version, bytes.Join(calls, []byte(",")))
}

func (r *remote) outage() error {
	// Without policies, the fallback would allow everybody for ever.
	if rejection := r.rejection.Load(); rejection != nil && r.catalog.Load() == nil {
		return rejection
	}
	err := ErrUnavailable
	for _, e := range r.endpoints {
		if last := e.last.Load(); last != nil && *last != nil {
			err = fmt.Errorf("%w; %s: %v", err, e.url, *last)
		}
	}
	return err
}

func (r *remote) roundTrip(ctx context.Context, url string, body []byte) (*http.Response, error) {
	var isConnected, wasStale atomic.Bool
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { isConnected.Store(false); wasStale.Store(false) },
		GotConn: func(got httptrace.GotConnInfo) {
			if secure, ok := got.Conn.(*tls.Conn); ok {
				got.Conn = secure.NetConn()
			}
			// Once it is closed, no byte of the call is written to it, so another connection may take the call.
			if got.Reused && isStale(got.Conn) {
				wasStale.Store(true)
				_ = got.Conn.Close()
			} else {
				isConnected.Store(true)
			}
		},
	})
	request, err := http.NewRequestWithContext(traced, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("%w: %v", errNotSent, err)
	}
	request.Header.Set("Content-Type", "application/json")
	if r.Token != "" {
		request.Header.Set("Authorization", "Bearer "+r.Token)
	}
	response, err := r.transport.RoundTrip(request)
	switch {
	case err == nil || isConnected.Load():
		return response, err
	case wasStale.Load() && ctx.Err() == nil:
		return r.roundTrip(ctx, url, body)
	}
	return nil, fmt.Errorf("%w: %v", errNotSent, err)
}

func (r *remote) post(ctx context.Context, e *endpoint, body []byte, count int) (reply, error) {
	response, err := r.roundTrip(ctx, e.url+"/v1/batch", body)
	if err != nil {
		return reply{}, err
	}
	defer response.Body.Close()
	result := reply{from: e, Detail: "the response is not from Tidegate"}
	content, readErr := io.ReadAll(io.LimitReader(response.Body, maxReplyBytes))
	err = json.Unmarshal(content, &result)
	switch status := response.StatusCode; {
	case status == http.StatusUnauthorized:
		err = fmt.Errorf("%w: %s", errRejected, result.Detail)
		detail := fmt.Sprintf("the service at %s rejects the client (%v)", e.url, err)
		r.rejection.Store(&Problem{Status: status, Detail: detail})
		return reply{}, err
	case readErr != nil:
		return reply{}, readErr
	case status != http.StatusOK || err != nil || result.Answers == nil || len(result.Answers) != count:
		return reply{}, fmt.Errorf("HTTP %d: %s", status, result.Detail)
	}
	if result.Catalog != nil {
		r.catalog.Store(result.Catalog)
	}
	e.answeredAt.Store(new(time.Now()))
	return result, nil
}
