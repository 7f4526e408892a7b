package tidegate

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"time"
	"unicode/utf16"
)

const (
	maxUnits = 999_999_999_999_999
	maxList  = 256
)

// Never is the RetryAfter of a denial if no wait helps.
const Never = time.Duration(math.MaxInt64)

// ErrUnavailable means that the service has not answered. Check, Peek, Reserve, Schedule and Settle never return it.
var ErrUnavailable = errors.New("tidegate: the service is unavailable")

// ErrDenied is the error of [Reservation.Run] for a denial.
var ErrDenied = errors.New("tidegate: denied")

// ErrClosed is the error of [Client.Schedule] for a job that has not started before [Client.Close].
var ErrClosed = errors.New("tidegate: the client is closed, so the job has not started")

// A Request asks for units of a policy for one key. A list has one ID and one TTL: set them in any of its requests.
type Request struct {
	Policy string
	Key    string
	Cost   Cost // nil is Units(1)
	Plan   string
	Limits []Limit       // in place of a plan
	ID     string        // a repetition with the same ID is charged once
	TTL    time.Duration // of a reservation: the time after which it expires, unless it is extended
}

// A Limit has the fields of a limit in tidegate.yaml: Limit{"algorithm": "fixed-window", "limit": 5, "window": "1m"}.
type Limit map[string]any

// A Cost is [Units] or [ByUnit].
type Cost interface {
	// amount returns the cost for a limit with this unit, and whether the cost names it.
	amount(unit string) (int64, bool)
}

// Units is the same cost for every limit.
type Units int64

// ByUnit is a cost for each unit, such as ByUnit{"tokens": 1200}. A limit without a unit counts one request.
type ByUnit map[string]int64

func (u Units) amount(string) (int64, bool) { return int64(u), true }

func (b ByUnit) amount(unit string) (int64, bool) {
	if unit == "" {
		return 1, false
	}
	amount, ok := b[unit]
	return amount, ok
}

// copyOf returns a cost that a call can still read after its caller has left.
func copyOf(cost Cost) Cost {
	if amounts, ok := cost.(ByUnit); ok {
		return maps.Clone(amounts)
	}
	return cost
}

// A Decision allows or denies a request. Its numbers belong to the most restrictive limit.
type Decision struct {
	Allowed       bool
	Policy        string
	Key           string
	Source        string // during an outage "fail-open", "fail-closed" or "fallback"
	LimitName     string
	Limit         int64
	Remaining     int64
	RetryAfter    time.Duration     // the wait after a denial, or Never
	ResetAfter    time.Duration     // until the limit is unused again; 0 if the service has not answered
	NextUnitAfter time.Duration     // only if an allowed request leaves nothing of a sliding window or log
	Delay         time.Duration     // the wait of an allowed request in the queue of a leaky bucket
	OnlyHeld      bool              // the denial ends when a reservation is settled, so RetryAfter is only a hint
	Soft          bool              // allowed above a soft limit
	NearLimit     bool              // a limit is used up to the policy's nearLimit
	Shadow        bool              // allowed only by shadow mode
	Headers       map[string]string // for the response
	Denial        *Problem          // the body of the response; nil if the request is allowed
	Crossed       []Crossing        // the thresholds that this request has reached
	Parts         []*Decision       // for a list: one for each request. After a denial, the others may be nil
	Limits        []LimitStatus     // only from Peek
	Plan          string            // only from Peek
	Override      string            // only from Peek, with the permission read: its key or pattern
	Estimated     bool              // only from Peek: the numbers lack units that nodes have allowed on credit
}

// A Crossing is a threshold that a key has reached.
type Crossing struct {
	Policy, Key, LimitName string
	Threshold              float64 // a share of the limit, such as 0.8
	Limit, Used            int64
	PeriodStart, PeriodEnd time.Time // to drop repeated events
}

// LimitStatus is the state of one limit.
type LimitStatus struct {
	Name, Unit       string
	Limit, Remaining int64
	ResetAfter       time.Duration
}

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

func mistake(format string, values ...any) error {
	return &Problem{Status: http.StatusBadRequest, Detail: fmt.Sprintf(format, values...)}
}

func validateRequests(requests []Request) error {
	if len(requests) == 0 || len(requests) > maxList {
		return mistake("requests must be 1 to %d, got %d", maxList, len(requests))
	}
	for _, request := range requests {
		if err := request.validate(); err != nil {
			return err
		}
	}
	return nil
}

func (r Request) validate() error {
	if length := len(utf16.Encode([]rune(r.Key))); length == 0 || length > 65_536 {
		return mistake("key must have 1 to 65536 characters, got %d", length)
	}
	return validateCost("cost", r.Cost)
}

func validateCost(name string, cost Cost) error {
	amounts, _ := cost.(ByUnit)
	if units, ok := cost.(Units); ok {
		amounts = ByUnit{"": int64(units)}
	}
	for _, amount := range amounts {
		if amount < 0 || amount > maxUnits {
			return mistake("%s must be from 0 to %d, got %d", name, int64(maxUnits), amount)
		}
	}
	return nil
}

func milliseconds(length time.Duration) float64 { return length.Seconds() * 1000 }

// duration converts milliseconds. The result is Never if they exceed its 292 years.
func duration(ms float64) time.Duration {
	if ms >= float64(Never.Milliseconds()) {
		return Never
	}
	return time.Duration(math.Ceil(ms)) * time.Millisecond
}
