// Calculates the times in rate limit headers: when may a client send more?
//
// A decision describes the most restrictive limit of its policy. Its `resetAfterMs` is the time until that whole limit
// is available again. But a client needs only the next unit, and with most algorithms that comes much earlier.

import { isPermits } from "../../../algorithms/dispatch.ts";
import type { Decision } from "../../../decisions/decision.ts";
import type { LimitDescription, PolicyDescription } from "../../../limiter.ts";
import { MAX_WAIT_MS } from "../../../options/duration.ts";

/**
 * Returns the reset for the older header formats and for Envoy's protocol. Usually that is the time until the whole
 * limit is back. After a denial, or if nothing is left, clients wait for the reset, so it is the time to call again.
 */
export function resetSeconds(decision: Decision, { limits }: PolicyDescription): number {
  if (!decision.allowed) return wholeSeconds(decision.retryAfterMs ?? MAX_WAIT_MS);

  const untilFull = Math.ceil(decision.resetAfterMs / 1_000);
  if (decision.remaining > 0) return untilFull;

  // Nothing is left. Clients should return when there is a unit and a retry can pass, but no later than the full reset.
  const deciding = limits.find(({ name }) => name === decision.limitName);
  const untilMore = secondsUntilMore(decision, deciding) ?? untilFull;
  const untilRetry = wholeSeconds(decision.retryAfterMs ?? 0);
  return Math.min(Math.max(untilMore, untilRetry), untilFull);
}

/**
 * Returns the whole seconds until the limit has more room, or undefined if it is unused or no time can be given.
 * @param deciding the limit that the decision describes, if the policy lists it. It does not list a block.
 */
export function secondsUntilMore(
  decision: Decision,
  deciding: LimitDescription | undefined,
): number | undefined {
  const { limit, remaining, resetAfterMs, retryAfterMs } = decision;
  const isUnused = remaining > 0 && remaining >= limit;
  if (isUnused || resetAfterMs <= 0 || retryAfterMs === null) return undefined;

  // The permits of a concurrency limit return when their holders finish, which nobody can predict.
  if (deciding !== undefined && isPermits(deciding)) return undefined;

  if (retryAfterMs > 0) return wholeSeconds(Math.min(retryAfterMs, MAX_WAIT_MS));
  return wholeSeconds(deciding === undefined ? resetAfterMs : nextUnitMs(deciding, decision));
}

/** Returns the time until the limit has one more unit, or an upper bound if the decision does not determine it. */
function nextUnitMs(deciding: LimitDescription, decision: Decision): number {
  const { limit, remaining, resetAfterMs, nextUnitAfterMs } = decision;
  if (nextUnitAfterMs !== undefined) return nextUnitAfterMs;

  const used = limit - remaining;
  switch (deciding.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      // All `used` units are back after resetAfterMs, one by one, so the first comes `used - 1` steps earlier.
      return resetAfterMs - ((used - 1) * deciding.windowMs) / limit;
    default:
      // All units of a fixed window return at its end. Of a sliding one, we know only when the last ones do.
      return resetAfterMs;
  }
}

/** Rounds up, to at least 1. */
export function wholeSeconds(milliseconds: number): number {
  return Math.max(1, Math.ceil(milliseconds / 1_000));
}
