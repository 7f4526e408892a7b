package tidegate

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"
	"unicode/utf8"
)

type call struct {
	Method string `json:"method"`
	Body   any    `json:"body"`
}

func (c call) encode() ([]byte, error) {
	encoded, err := json.Marshal(c)
	if err != nil {
		return nil, mistake("limits must have plain values: %v", err)
	}
	if len(encoded) > maxCallBytes {
		return nil, mistake("a call must have at most %d bytes in JSON, got %d", maxCallBytes, len(encoded))
	}
	return encoded, nil
}

// body has one request or a list. It shares no map with the caller, who may leave before it is sent.
type body struct {
	Policy   string  `json:"policy,omitempty"`
	Key      *text   `json:"key,omitempty"`
	Cost     Cost    `json:"cost,omitempty"`
	Plan     string  `json:"plan,omitempty"`
	Limits   []Limit `json:"limits,omitempty"`
	Requests []body  `json:"requests,omitempty"`
	ID       text    `json:"id,omitempty"`
	TTL      string  `json:"ttl,omitempty"`
	Duration string  `json:"duration,omitempty"`
	Waiter   *waiter `json:"waiter,omitempty"`
	ResetOptions
}

func keyBody(request Request) body {
	own := body{Policy: request.Policy, Key: new(text(request.Key)), Plan: request.Plan}
	for _, limit := range request.Limits {
		own.Limits = append(own.Limits, maps.Clone(limit))
	}
	return own
}

func requestBody(request Request) body {
	own := keyBody(request)
	own.Cost = copyOf(request.Cost)
	return own
}

func decisionBody(method string, requests []Request, hint *waiter) (own body) {
	for _, request := range requests {
		own.Requests = append(own.Requests, requestBody(request))
	}
	if len(requests) == 1 {
		own = own.Requests[0]
	}
	own.Waiter = hint
	for _, request := range requests {
		if request.ID != "" && method != "peek" {
			own.ID = text(request.ID)
		}
		if request.TTL != 0 && method != "peek" {
			own.TTL = durationText(request.TTL)
		}
	}
	return own
}

func durationText(length time.Duration) string { return fmt.Sprintf("%dms", length.Milliseconds()) }

// text keeps the bytes that are not UTF-8 as lone surrogates (PEP 383). encoding/json would make them all equal.
type text string

func (t text) MarshalJSON() ([]byte, error) {
	quoted := []byte{'"'}
	for at, char := range t {
		if char == utf8.RuneError && !strings.HasPrefix(string(t[at:]), "\uFFFD") {
			quoted = fmt.Appendf(quoted, `\udc%02x`, t[at])
		} else if char < ' ' || char == '"' || char == '\\' {
			quoted = fmt.Appendf(quoted, `\u%04x`, char)
		} else {
			quoted = utf8.AppendRune(quoted, char)
		}
	}
	return append(quoted, '"'), nil
}

type answer struct {
	Result          json.RawMessage
	Headers         map[string]string
	Denial, Problem *Problem
	from            *endpoint
}

// result is a decision or a reservation.
type result struct {
	Decision
	hold
	RetryAfterMs         *float64
	ResetAfterMs         float64
	NextUnitAfterMs      float64
	RestMs               float64
	StepUnits, StepUs    float64
	DelayMs, PermitTTLMs float64
	Room                 []room
	Parts                []*result
	Limits               []struct {
		LimitStatus
		ResetAfterMs float64
	}
}

func (r result) decision() Decision {
	r.Delay, r.RetryAfter = duration(r.DelayMs), Never
	if r.RetryAfterMs != nil {
		r.RetryAfter = duration(*r.RetryAfterMs)
	}
	r.ResetAfter, r.NextUnitAfter = duration(r.ResetAfterMs), duration(r.NextUnitAfterMs)
	for _, status := range r.Limits {
		status.ResetAfter = duration(status.ResetAfterMs)
		r.Decision.Limits = append(r.Decision.Limits, status.LimitStatus)
	}
	for _, part := range r.Parts {
		var own *Decision
		if part != nil {
			own = new(part.decision())
		}
		r.Decision.Parts = append(r.Decision.Parts, own)
	}
	return r.Decision
}
