package tidegate

// This file tells an outage of the service from an overload of the client.
//
// In an outage, a policy may allow every request. If a flood of calls could cause the same, it would switch its own
// limit off. So a request that is late because of a burst ends with errOverload, which is a denial. A request is in a
// burst if any call has had to wait for a slot since it arrived.
//
// There is a rule for each stage of a request:
//   - in the queue: hasQueuedTooLong, and timeoutStart for the time that it has left;
//   - before it is sent: mustDenyBeforeSending;
//   - at its deadline: extendDeadline;
//   - after a timeout: mayHaveCausedOutage.

import (
	"context"
	"time"
)

// A call that has queued for longer than this, and than its timeout, ends with errOverload.
const maxQueueTime = 5 * time.Second

func (r *remote) hasQueuedTooLong(queuedAt time.Time) bool {
	return time.Since(queuedAt) > max(maxQueueTime, r.timeout)
}

// timeoutStart returns when the timeout of a call begins. Normally that is now, because the timeout bounds only the
// silence of the service, and not the wait in the queue.
//
// The exception is a call that has queued in an outage: another call has failed meanwhile, and no reply has come since.
// Its timeout has begun with that silence, so that the calls of a queue do not time out one after another.
func (r *remote) timeoutStart(queuedAt time.Time) (start time.Time, hasQueuedInOutage bool) {
	silentSince := queuedAt
	if repliedAt := r.repliedAt(); repliedAt.After(silentSince) {
		silentSince = repliedAt
	}

	if r.failedAt.get().Before(silentSince) {
		return time.Now(), false
	}
	return silentSince, true
}

// repliedAt returns when any endpoint last replied, or the zero time if none has.
func (r *remote) repliedAt() (latest time.Time) {
	for _, e := range r.endpoints {
		if repliedAt := e.repliedAt.get(); repliedAt.After(latest) {
			latest = repliedAt
		}
	}
	return latest
}

// isUrgent reports whether a queued call should go before newer ones: its timeout is running, or it must be denied.
func (r *remote) isUrgent(queuedAt time.Time) bool {
	_, hasQueuedInOutage := r.timeoutStart(queuedAt)
	return hasQueuedInOutage || r.hasQueuedTooLong(queuedAt)
}

// mustDenyBeforeSending reports whether a request that has queued in an outage ends with errOverload at once.
func (x *exchange) mustDenyBeforeSending(e *endpoint, silentSince time.Time) bool {
	// Otherwise, the whole queue of a burst would fail open as soon as the service stalls for one timeout.
	isTimeUp := time.Since(silentSince) >= x.remote.timeout
	return x.mayHaveCausedOutage(e) || (isTimeUp && x.wasUpDuringBurst(e))
}

// extendDeadline is called at a deadline. It returns how much longer to wait, or the reason to give up.
//
// A request gets more time once if this process was too busy. In a burst, it gets more for as long as the process stays
// busy, or other calls get replies.
func (x *exchange) extendDeadline(e *endpoint, extensions int) (time.Duration, error) {
	r := x.remote
	isInBurst := x.isInBurst()
	wasBusy := x.lag.WasBusy()
	x.lag = r.lag.Start(x.longestTimeout())
	timeLeftSinceReply := r.timeout - time.Since(e.repliedAt.get())

	var extra time.Duration
	switch {
	case wasBusy:
		extra = r.timeout
	case isInBurst && timeLeftSinceReply > 0:
		extra = timeLeftSinceReply
	default:
		return 0, context.DeadlineExceeded
	}

	if r.hasQueuedTooLong(x.queuedAt) || (extensions > 0 && !isInBurst) {
		return 0, errOverload
	}
	return extra, nil
}

// mayHaveCausedOutage reports whether the request belongs to a flood of one key that began while the endpoint was up.
func (x *exchange) mayHaveCausedOutage(e *endpoint) bool {
	return x.class == hotKeyTraffic && x.wasUpDuringBurst(e)
}

// wasUpDuringBurst reports whether the request is in a burst, and the endpoint has replied since it arrived.
func (x *exchange) wasUpDuringBurst(e *endpoint) bool {
	return x.isInBurst() && e.repliedAt.get().After(x.queuedAt)
}

func (x *exchange) isInBurst() bool { return x.remote.congestedAt.get().After(x.queuedAt) }
