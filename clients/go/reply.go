package tidegate

// This file decodes the response of POST /v1/batch. clients/README.md specifies it.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"tidegate/internal/millis"
)

const (
	notFromTidegate = "the response is not from Tidegate"
	maxReplyBytes   = 64 << 20
	// A reservation is extended this often within its ttl, so that one lost extension does no harm.
	extensionsPerTTL = 3
)

var errUnauthorized = errors.New("HTTP 401")

// A reply is the body of a response, with an answer for each call of the request.
type reply struct {
	Answers []answer
	Catalog *catalog // nil if the client has the current one
	Detail  string   // of an error that concerns the whole request

	from *endpoint // its sender
}

// An answer has the result of one call, or a problem.
type answer struct {
	Result  json.RawMessage
	Problem *Problem
	Headers map[string]string // for the caller's HTTP response
	Denial  *Problem          // the body of that response, if the result is a denial

	from *endpoint // the sender of its reply
}

// readReply returns a reply with an answer for each call, or an error.
func readReply(response *http.Response, callCount int) (reply, error) {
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

// read returns the answer to the call with this index, and unmarshals its result into the value that result points to.
func (r reply) read(index int, result any) (answer, error) {
	a := r.Answers[index]
	a.from = r.from

	if a.Problem != nil {
		if a.Problem.Status >= http.StatusInternalServerError {
			return a, fmt.Errorf("%w: %s", ErrUnavailable, a.Problem.Detail)
		}
		return a, a.Problem
	}
	if a.Result != nil && json.Unmarshal(a.Result, result) != nil {
		return a, fmt.Errorf("%w: %s", ErrUnavailable, notFromTidegate)
	}
	return a, nil
}

// A decisionResult is a decision or a reservation in JSON. Fields that need no conversion go straight into Decision.
// Parts and Limits hide its fields of the same names.
type decisionResult struct {
	Decision
	RetryAfterMs    *float64 // nil if no wait helps
	ResetAfterMs    float64
	NextUnitAfterMs float64
	DelayMs         float64
	Parts           []*decisionResult
	Limits          []limitStatusResult

	// Only for a reservation.
	holdRef
	PermitTTLMs float64 // 0 if it has no permits

	// Only for a job of Schedule. See pacing.
	RestMs    float64
	StepUnits float64
	StepUs    float64
	Room      []room
}

type limitStatusResult struct {
	LimitStatus
	ResetAfterMs float64
}

func (r decisionResult) decision() Decision {
	d := r.Decision
	d.Delay = millis.Duration(r.DelayMs)
	d.ResetAfter = millis.Duration(r.ResetAfterMs)
	d.NextUnitAfter = millis.Duration(r.NextUnitAfterMs)
	d.RetryAfter = Never
	if r.RetryAfterMs != nil {
		d.RetryAfter = millis.Duration(*r.RetryAfterMs)
	}

	for _, status := range r.Limits {
		status.ResetAfter = millis.Duration(status.ResetAfterMs)
		d.Limits = append(d.Limits, status.LimitStatus)
	}
	for _, part := range r.Parts {
		if part == nil {
			d.Parts = append(d.Parts, nil)
		} else {
			d.Parts = append(d.Parts, new(part.decision()))
		}
	}
	return d
}

// holdsAnything reports whether the service holds units or permits that must be settled.
func (r decisionResult) holdsAnything() bool { return r.TTLMs > 0 }

// extendInterval follows the ttl of the permits if that is shorter than the ttl of the reservation.
func (r decisionResult) extendInterval() time.Duration {
	shortestTTLMs := min(r.TTLMs, cmp.Or(r.PermitTTLMs, r.TTLMs))
	return millis.Duration(shortestTTLMs / extensionsPerTTL)
}

func (r decisionResult) pacing() pacing {
	return pacing{
		minPause: millis.Duration(r.RestMs),
		pace:     pace{units: r.StepUnits, ms: r.StepUs / 1000},
		room:     r.Room,
	}
}
