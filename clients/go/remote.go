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

	"github.com/sony/gobreaker/v2"
)

const (
	maxInFlight   = 64
	maxFailures   = 5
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

// endpoint is one URL of the service, behind its circuit breaker.
type endpoint struct {
	url        string
	breaker    *gobreaker.CircuitBreaker[reply]
	last       atomic.Pointer[error] // the end of the last call; nil until the first has ended
	answeredAt atomic.Pointer[time.Time]
}

// callQueue has a turn for each call that may be in flight.
type callQueue struct {
	turns  chan struct{}
	taking chan struct{} // a FIFO lock for taking turns
}

func newCallQueue() callQueue {
	return callQueue{make(chan struct{}, maxInFlight), make(chan struct{}, 1)}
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
	r := &remote{Options: options, quiet: newCallQueue(), busy: newCallQueue()}
	r.busyKeys.open = map[string]int{}
	r.batches = batches{remote: r, open: map[batchKind]*batch{}}
	r.failedAt.Store(&time.Time{})
	r.crowdedAt.Store(&time.Time{})
	// A Transport follows no redirect. This one uses no proxy, and only HTTP/1.1. It repeats a POST only if it has
	// written none of it, unless there is an Idempotency-Key header: never add one.
	r.transport = &http.Transport{
		DialContext:         (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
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

func (r *remote) newEndpoint(url string) *endpoint {
	e := &endpoint{url: url}
	e.answeredAt.Store(&time.Time{})
	hasClosed := false // guarded by the breaker
	e.breaker = gobreaker.NewCircuitBreaker[reply](gobreaker.Settings{
		Timeout:    time.Second,
		IsExcluded: func(err error) bool { return errors.Is(err, errOverload) },
		ReadyToTrip: func(counts gobreaker.Counts) bool {
			return counts.ConsecutiveFailures >= maxFailures || !hasClosed && counts.TotalSuccesses == 0
		},
		OnStateChange: func(_ string, from, to gobreaker.State) {
			if from == gobreaker.StateClosed && errors.Is(*e.last.Load(), errRejected) && r.catalog.Load() == nil {
				r.Logger.Warn("The Tidegate service rejects the client. Unless another endpoint answers, every call "+
					"fails. Check the client's Token or certificate.", "url", url, "error", *e.last.Load())
			} else if from == gobreaker.StateClosed {
				r.Logger.Warn("The Tidegate service is unavailable. Unless another endpoint answers, limits are not "+
					"enforced as configured. Check that it is running, and check the client's URLs, Token and Timeout.",
					"url", url, "error", *e.last.Load())
			} else if to == gobreaker.StateClosed {
				hasClosed = true
				r.Logger.Info("The Tidegate service is available again.", "url", url)
			}
		},
	})
	return e
}

// warn logs a message once a minute at most.
func (r *remote) warn(message string) {
	last, wasLogged := r.warnedAt.LoadOrStore(message, time.Now())
	if !wasLogged || time.Since(last.(time.Time)) > time.Minute && r.warnedAt.CompareAndSwap(message, last, time.Now()) {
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
	reply, err := r.send([][]byte{encoded}, granter, false)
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

// send posts the calls to the first endpoint that is available. A settlement or an extension tries its granter first.
func (r *remote) send(calls [][]byte, granter *endpoint, isBusy bool) (reply, error) {
	version, _ := text(cmp.Or(r.catalog.Load(), &catalog{}).Version).MarshalJSON()
	body := fmt.Appendf(nil, `{"ready":true,"timeoutMs":%d,"catalogVersion":%s,"calls":[%s]}`,
		r.Timeout.Milliseconds(), version, bytes.Join(calls, []byte(",")))
	longest := max(r.Timeout, time.Second)
	// The meter comes first: in a flood, the wait for its mutex is long, and would count as the service's time.
	lag := r.lag.read(longest)
	started, hasFailed := time.Now(), false
	// A late call shows no outage if others of its burst were answered meanwhile, or if this process was too busy.
	isOverloaded := func(e *endpoint) bool {
		isInBurst := r.crowdedAt.Load().After(started)
		return isInBurst && e.answeredAt.Load().After(started) || r.lag.read(longest)-lag > time.Since(started)/3
	}
	endpoints := r.endpoints
	if granter != nil {
		// A settlement waits for no turn, because a flood would then keep permits from returning.
		at := slices.Index(endpoints, granter)
		endpoints = slices.Concat(endpoints[at:at+1], endpoints[:at], endpoints[at+1:])
	} else {
		release := r.takeTurns(max(len(calls), 1), isBusy)
		defer release()
	}
	for _, e := range endpoints {
		state, now := e.breaker.State(), time.Now()
		if state == gobreaker.StateOpen {
			continue
		}
		// The call has lost its time in this process. Only the failure of a call ahead of it can show an outage.
		isLate := granter == nil && !hasFailed && now.Sub(started) > r.Timeout/2
		if isLate && (r.failedAt.Load().Before(started) || isOverloaded(e)) {
			return reply{}, errOverload
		}
		deadline := started.Add(r.Timeout)
		if e.last.Load() == nil {
			deadline = started.Add(longest)
		}
		if now.After(deadline) {
			break
		}
		wasSent := false
		result, err := e.breaker.Execute(func() (reply, error) {
			result, err := r.post(e, deadline, body, len(calls))
			if err != nil && time.Until(deadline) <= 0 && isOverloaded(e) {
				return result, errOverload
			}
			e.last.Store(&err)
			if hasFailed = err != nil; hasFailed && state == gobreaker.StateClosed {
				r.failedAt.Store(new(time.Now()))
			}
			wasSent = !errors.Is(err, errNotSent) && !errors.Is(err, errRejected)
			return result, err
		})
		if err == nil || errors.Is(err, errOverload) {
			return result, err
		}
		if wasSent && len(calls) > 0 {
			break
		}
	}
	return reply{}, r.outage()
}

// takeTurns takes one for each call. Without the lock, several batches could each hold a part, and wait for the rest.
func (r *remote) takeTurns(count int, isBusy bool) (release func()) {
	queue := r.quiet
	if isBusy {
		queue = r.busy
	}
	queue.taking <- struct{}{}
	for range count {
		r.takeTurn(queue)
	}
	<-queue.taking
	return func() {
		for range count {
			<-queue.turns
		}
	}
}

// takeTurn needs no timeout: the calls ahead end within their own timeouts.
func (r *remote) takeTurn(queue callQueue) {
	select {
	case queue.turns <- struct{}{}:
	default:
		queue.turns <- struct{}{}
		r.crowdedAt.Store(new(time.Now()))
	}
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

func (r *remote) post(e *endpoint, deadline time.Time, body []byte, count int) (reply, error) {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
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
