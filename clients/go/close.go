package tidegate

import (
	"context"
	"time"
)

const closePoll = 10 * time.Millisecond

// Close ends the jobs that wait with [ErrClosed], and waits for those in [Reservation.Run] until ctx ends. Then it
// releases the permits of the rest, sends pending settlements a last time, stops the probes of an outage, and closes
// the idle connections. Call it before the process ends.
func (c *Client) Close(ctx context.Context) {
	c.close()
	for c.hasJobs(ctx) {
		time.Sleep(closePoll)
	}
	for reservation := range c.running.Range {
		c.remote.warn("Jobs were still running when Close timed out, so their permits were released. Allow more time.")
		_, _ = reservation.(*Reservation).Settle(Settlement{})
	}
	c.remote.pending.send(true)
	c.remote.stopProbes()
	c.remote.transport.CloseIdleConnections()
}

// hasJobs ignores ctx for jobs that wait: they only return their reservations, which the Timeout of the client bounds.
func (c *Client) hasJobs(ctx context.Context) bool {
	if c.waiting.Load() > 0 {
		return true
	}
	for range c.running.Range {
		return ctx.Err() == nil
	}
	return false
}
