package tidegate

import (
	"errors"
	"fmt"
	"net/http"
)

// ErrUnavailable means that the service has not answered. Check, Peek, Reserve, Schedule and Settle never return it.
var ErrUnavailable = errors.New("tidegate: the service is unavailable")

// ErrDenied is the error of [Reservation.Run] for a denial.
var ErrDenied = errors.New("tidegate: denied")

// ErrClosed is the error of [Client.Schedule] for a job that has not started before [Client.Close].
var ErrClosed = errors.New("tidegate: the client is closed, so the job has not started")

// errOverload leads to a denial under every failure mode. Otherwise a flood could switch its own limit off.
var errOverload = fmt.Errorf("%w: the client has more calls than it can make in time", ErrUnavailable)

// A lostAnswerError is an [ErrUnavailable] of a call that an endpoint may have received, and may still carry out.
type lostAnswerError struct {
	error
	receiver *endpoint
}

func (e lostAnswerError) Unwrap() error { return e.error }

// A Problem has the problem details of RFC 9457. As an error it is a mistake, such as an unknown policy, a wrong
// argument or a missing permission.
type Problem struct {
	Type             string   `json:"type"`
	Title            string   `json:"title"`
	Status           int      `json:"status"`
	Detail           string   `json:"detail"`
	ViolatedPolicies []string `json:"violated-policies,omitempty"`
}

func (p *Problem) Error() string { return "tidegate: " + p.Detail }

// invalidf returns the Problem for an invalid argument or option.
func invalidf(format string, args ...any) error {
	return &Problem{Status: http.StatusBadRequest, Detail: fmt.Sprintf(format, args...)}
}

// isOutage reports whether the service has failed, as opposed to this client being overloaded.
func isOutage(err error) bool { return errors.Is(err, ErrUnavailable) && !errors.Is(err, errOverload) }
