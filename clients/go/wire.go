package tidegate

// This file encodes the request of POST /v1/batch, which carries a list of calls. clients/README.md specifies it.

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"
	"unicode/utf8"
)

const maxCallBytes = 500_000

// A method is an operation of the service.
type method string

const (
	methodCheck   method = "check"
	methodPeek    method = "peek"
	methodReserve method = "reserve"
	methodGuard   method = "guard" // a reserve if the key's limits have permits, and otherwise a check
	methodSettle  method = "settle"
	methodExtend  method = "extend"
	methodUsage   method = "usage"
	methodRefund  method = "refund"
	methodReset   method = "reset"
	methodBlock   method = "block"
	methodUnblock method = "unblock"
	methodReport  method = "report"
)

// encodeBatch joins encoded calls. The reply will have a catalog unless known is the current one.
func encodeBatch(calls [][]byte, timeout time.Duration, known *catalog) []byte {
	var version losslessString
	if known != nil {
		version = losslessString(known.Version)
	}
	return fmt.Appendf(nil, `{"ready":true,"timeoutMs":%d,"catalogVersion":%s,"calls":[%s]}`,
		timeout.Milliseconds(), version.quoted(), bytes.Join(calls, []byte(",")))
}

// encodeCall returns one item of the list of calls.
func encodeCall[Body any](m method, body Body) ([]byte, error) {
	encoded, err := json.Marshal(&struct {
		Method method `json:"method"`
		Body   Body   `json:"body"`
	}{Method: m, Body: body})
	if err != nil {
		return nil, invalidf("limits must have plain values: %v", err)
	}
	if len(encoded) > maxCallBytes {
		return nil, invalidf("a call must have at most %d bytes in JSON, got %d", maxCallBytes, len(encoded))
	}
	return encoded, nil
}

// A callBody has the arguments of a call. It shares no map with the caller, who may leave before it is encoded.
type callBody struct {
	// Either one request or a list.
	Policy     string          `json:"policy,omitempty"`
	Key        *losslessString `json:"key,omitempty"`
	Cost       Cost            `json:"cost,omitempty"`
	Plan       string          `json:"plan,omitempty"`
	Limits     []Limit         `json:"limits,omitempty"`
	BillingDay string          `json:"billingDay,omitempty"`
	Requests   []callBody      `json:"requests,omitempty"`

	// The options of particular methods.
	ID           losslessString `json:"id,omitempty"`           // check, reserve, guard and refund
	NewID        string         `json:"newId,omitempty"`        // reserve
	TTL          string         `json:"ttl,omitempty"`          // reserve
	Duration     string         `json:"duration,omitempty"`     // block
	Waiter       *waiterHint    `json:"waiter,omitempty"`       // reserve
	AwaitsPermit bool           `json:"awaitsPermit,omitempty"` // reserve
	IsReset      bool           `json:"reset,omitempty"`        // a sum of report
	ResetOptions                // reset
}

// keyBody returns a request without its cost.
func keyBody(request Request) callBody {
	body := callBody{Policy: request.Policy, Key: new(losslessString(request.Key)), Plan: request.Plan}
	body.BillingDay = request.BillingDay
	for _, limit := range request.Limits {
		body.Limits = append(body.Limits, maps.Clone(limit))
	}
	return body
}

// requestBody returns a request with its cost.
func requestBody(request Request) callBody {
	body := keyBody(request)
	body.Cost = cloneCost(request.Cost)
	return body
}

// body returns a single request as it is, and several as a list.
func (call decisionCall) body() callBody {
	var body callBody
	if len(call.requests) == 1 {
		body = requestBody(call.requests[0])
	} else {
		for _, request := range call.requests {
			body.Requests = append(body.Requests, requestBody(request))
		}
	}
	body.Waiter, body.NewID, body.AwaitsPermit = call.hint, call.newID, call.awaitsPermit
	if call.method == methodPeek {
		return body
	}

	id, ttl := call.idAndTTL()
	body.ID = losslessString(id)
	if ttl != 0 {
		body.TTL = formatDuration(ttl)
	}
	return body
}

// idAndTTL returns those of a call. A list has one of each, which any of its requests may set.
func (call decisionCall) idAndTTL() (id string, ttl time.Duration) {
	for _, request := range call.requests {
		id, ttl = cmp.Or(request.ID, id), cmp.Or(request.TTL, ttl)
	}
	return id, ttl
}

func formatDuration(d time.Duration) string { return fmt.Sprintf("%dms", d.Milliseconds()) }

// A losslessString encodes bytes that are not UTF-8 as lone surrogates (PEP 383). encoding/json would replace them all
// by U+FFFD, and so merge different keys.
type losslessString string

func (s losslessString) MarshalJSON() ([]byte, error) { return s.quoted(), nil }

func (s losslessString) quoted() []byte {
	out := []byte{'"'}
	for i, r := range s {
		isInvalidByte := r == utf8.RuneError && !strings.HasPrefix(string(s[i:]), "\uFFFD")
		switch {
		case isInvalidByte:
			out = fmt.Appendf(out, `\udc%02x`, s[i])
		case r < ' ' || r == '"' || r == '\\':
			out = fmt.Appendf(out, `\u%04x`, r)
		default:
			out = utf8.AppendRune(out, r)
		}
	}
	return append(out, '"')
}
