package tidegate

import (
	"math"
	"time"
)

// Never is the RetryAfter of a denial if no wait helps.
const Never = time.Duration(math.MaxInt64)

// A Decision allows or denies a request. Its numbers belong to the most restrictive limit.
type Decision struct {
	Allowed       bool
	Policy        string
	Key           string
	Source        string // during an outage "fallback", "cache", "fail-open" or "fail-closed"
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
