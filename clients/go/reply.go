package tidegate

// This file decodes the response of POST /v1/batch. clients/README.md specifies it. Its body, the reply, has an answer
// for each call:
//
//	{"answers": [{"result": {"allowed": true, ...}}, {"problem": {"status": 404, ...}}]}

import (
	"bytes"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"tidegate/internal/limit"
	"tidegate/internal/millis"
	"tidegate/internal/transport"
)

const (
	notFromTidegate = "the response is not from Tidegate"
	maxReplyBytes   = 64 << 20
	// A Content-Length may be wrong, so a larger body gets its memory only as it arrives.
	maxPreallocatedBytes = 1 << 20
)

var errUnauthorized = errors.New("HTTP 401")

var singlePass = jsonv2.JoinOptions(json.DefaultOptionsV1(), json.ReportErrorsWithLegacySemantics(false))

// With these problems, the service has rejected a batch before it took any units.
var rejections = []string{"urn:problem-type:tidegate:overloaded", "urn:problem-type:tidegate:stopping"}

// A reply is the body of a response, with an answer for each call of the request.
type reply struct {
	Answers      []answer
	Catalog      *catalog // nil if the client has the current one
	Type, Detail string   // of an error that concerns the whole request

	from *endpoint // its sender
}

// An answer has the result of one call, or a problem.
type answer struct {
	Result  json.RawMessage
	Problem *Problem
	Headers map[string]string // for the caller's HTTP response
	Denial  *Problem          // the body of that response, if the result is a denial

	// By request, if the catalog and the decision do not show them: the limits of its key, and the numbers of the others.
	Overrides []struct{ Limits []limit.Spec }
	Counts    [][]limitCount

	from *endpoint // the sender of its reply
}

// overrideOf returns nil if a request has the limits of the catalog.
func (a answer) overrideOf(index int) []limit.Spec {
	if index < len(a.Overrides) {
		return a.Overrides[index].Limits
	}
	return nil
}

// A limitCount has the numbers of one limit. In JSON, it is a tuple.
type limitCount struct {
	name             string
	limit, remaining int64
	resetAfterMs     float64
}

func (c *limitCount) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, &[...]any{&c.name, &c.limit, &c.remaining, &c.resetAfterMs})
}

// countsOf returns the numbers of all limits of a request.
func (a answer) countsOf(index int, d *Decision) []limitCount {
	counts := []limitCount{{d.LimitName, d.Limit, d.Remaining, millis.Of(d.ResetAfter)}}
	if index < len(a.Counts) {
		return append(counts, a.Counts[index]...)
	}
	return counts
}

// readReply returns a reply with an answer for each call, or an error.
func readReply(response *http.Response, callCount int) (reply, error) {
	// The status takes precedence over a broken body, but the body may explain the status. So read first, and judge
	// afterwards. A body without a detail leaves this default in place.
	received := reply{Detail: notFromTidegate}
	if callCount > 0 {
		received.Answers = make([]answer, 0, callCount)
	}
	content, readErr := readBody(response)
	parseErr := unmarshal(content, &received)
	isComplete := parseErr == nil && received.Answers != nil && len(received.Answers) == callCount

	switch {
	case response.StatusCode == http.StatusUnauthorized:
		return reply{}, fmt.Errorf("%w: %s", errUnauthorized, received.Detail)
	case slices.Contains(rejections, received.Type):
		return reply{}, fmt.Errorf("%w: %s", transport.ErrNotSent, received.Detail)
	case readErr != nil:
		return reply{}, readErr
	case response.StatusCode != http.StatusOK || !isComplete:
		return reply{}, fmt.Errorf("HTTP %d: %s", response.StatusCode, received.Detail)
	}
	return received, nil
}

// readBody reads at most maxReplyBytes. Unlike [io.ReadAll], it allocates once if the length is known.
func readBody(response *http.Response) ([]byte, error) {
	var body bytes.Buffer
	body.Grow(int(min(max(response.ContentLength, 0), maxPreallocatedBytes)) + bytes.MinRead)
	_, err := body.ReadFrom(io.LimitReader(response.Body, maxReplyBytes))
	return body.Bytes(), err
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
	if a.Result != nil && unmarshal(a.Result, result) != nil {
		return a, fmt.Errorf("%w: %s", ErrUnavailable, notFromTidegate)
	}
	return a, nil
}

// unmarshal is like [json.Unmarshal], but reads the data once. That function first validates it in a separate pass.
func unmarshal(data []byte, value any) error { return jsonv2.Unmarshal(data, value, singlePass) }
