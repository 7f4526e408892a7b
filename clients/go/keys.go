package tidegate

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"time"
)

// Usage has the true counts of a key.
type Usage struct {
	Policy, Key, Plan string
	Source            string // "store", "local" or "gossip"
	Blocked           bool
	BlockedUntil      time.Time // zero if the key is not blocked, or blocked for good
	Limits            []LimitUsage
}

// LimitUsage is the count of one limit.
type LimitUsage struct {
	Name, Unit             string
	Limit, Remaining       int64
	Granted                int64     // the part of Limit that comes from grants
	Used                   int64     // spent by checks and settlements
	Held                   int64     // by open reservations, so it may come back
	Previous               int64     // the total of the period before, with keepPrevious
	PeriodStart, PeriodEnd time.Time // of a fixed or calendar window
	AvailableAt            time.Time // if Used has reached the limit: when it has room for one unit again
	ResetAt                time.Time // if Used is above 0: when the whole limit is available again
}

// Usage returns the counts of each request's key. It ignores their costs.
func (c *Client) Usage(ctx context.Context, requests ...Request) (all []Usage, err error) {
	for chunk := range slices.Chunk(requests, maxList) {
		var list body
		for _, request := range chunk {
			list.Requests = append(list.Requests, keyBody(request))
		}
		usages, err := fetch[[]Usage](ctx, c, "usage", list)
		if err != nil {
			return nil, err
		}
		all = append(all, usages...)
	}
	return all, nil
}

// Refund returns the cost of a request that was allowed. During an outage, Local changes the client's own count
// instead, as it does for [Client.Reset].
func (c *Client) Refund(ctx context.Context, request Request) (Decision, error) {
	refund := requestBody(request)
	refund.ID = text(request.ID)
	result, err := fetch[result](ctx, c, "refund", refund)
	if isOutage(err) {
		if decision, ok := c.fallback.change(c.remote.catalog.Load(), "refund", request, true); ok {
			return decision, nil
		}
	}
	return result.decision(), err
}

// Reset clears the counts of a key, releases its permits and ends its block. It ignores the cost.
func (c *Client) Reset(ctx context.Context, request Request) error {
	return c.ResetWith(ctx, request, ResetOptions{})
}

// ResetWith is like [Client.Reset], with options. With a Limit, it fails during an outage.
func (c *Client) ResetWith(ctx context.Context, request Request, options ResetOptions) error {
	reset := keyBody(request)
	reset.ResetOptions = options
	c.warnOfPattern(request.Key)
	_, err := fetch[any](ctx, c, "reset", reset)
	if options.Limit != "" {
		return err
	}
	// Also after an answer, or the count of one outage would come back in the next.
	if request.Cost = nil; err == nil || isOutage(err) {
		if _, ok := c.fallback.change(c.remote.catalog.Load(), "reset", request, err != nil); ok {
			return nil
		}
	}
	return err
}

// ResetOptions choose the counts that [Client.ResetWith] clears.
type ResetOptions struct {
	Limit    string `json:"limit,omitempty"`    // the id of the only limit to clear; a block then stays
	Previous bool   `json:"previous,omitempty"` // also the total that keepPrevious keeps
}

// Unblock ends the block of a key, and keeps its counts. It fails if an override blocks the key.
func (c *Client) Unblock(ctx context.Context, request Request) error {
	c.warnOfPattern(request.Key)
	_, err := fetch[any](ctx, c, "unblock", keyBody(request))
	return err
}

func isOutage(err error) bool { return errors.Is(err, ErrUnavailable) && !errors.Is(err, errOverload) }

// Block denies a key on all nodes for some time. It ignores the cost.
func (c *Client) Block(ctx context.Context, request Request, length time.Duration) error {
	block := keyBody(request)
	block.Duration = durationText(max(length, 0))
	c.warnOfPattern(request.Key)
	_, err := fetch[any](ctx, c, "block", block)
	return err
}

// fetch makes a call without the fallback.
func fetch[T any](ctx context.Context, c *Client, method string, body body) (result T, err error) {
	if err := ctx.Err(); err != nil {
		return result, err
	}
	return detach(ctx, func() (result T, err error) {
		_, err = c.remote.call(call{method, body}, nil, &result)
		return result, err
	}, nil)
}

var keyPattern = regexp.MustCompile(`\*|^(\d+\.){3}\d+/\d+$`)

func (c *Client) warnOfPattern(key string) {
	if keyPattern.MatchString(key) {
		c.remote.warn(`Reset and Block do not support "*" patterns or IP ranges, so only the key with exactly ` +
			"that name was changed. To reset many keys, include a version number in them and increase it. " +
			"To block many, use an override.")
	}
}
