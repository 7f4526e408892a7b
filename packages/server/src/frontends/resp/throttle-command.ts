// CL.THROTTLE, with the arguments, replies and error messages of redis-cell 0.5.0 (github.com/brandur/redis-cell).

import type { Decision, Limit } from "tidegate";
import { MAX_UNITS, validateLimit } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { ProblemError } from "../../base/problem.ts";
import { CALLS, type CallParts, CHECK_NOW } from "../../calls/calls.ts";
import type { RespCommand } from "./command.ts";
import { failure } from "./replies.ts";

const USAGE = "Usage: cl.throttle <key> <max_burst> <count per period> <period> [<quantity>]";
/** Redis allows an empty key, and the limiter does not. No other key decodes to this string. */
const EMPTY_KEY = "\udc00";

/** @param policy the policy that all calls count under. Without it, the command is off. */
export function createThrottleCommand(
  { limiter, access }: CallParts,
  policy: string | undefined,
): RespCommand {
  if (policy === undefined)
    return () =>
      failure("ERR CL.THROTTLE is off; set resp.throttlePolicy in the configuration of Tidegate.");
  // Most calls repeat the limit of the call before, which then need not be parsed and compiled again.
  let last = { capacity: 0, count: 0, seconds: 0, limits: [] as readonly Limit[] };
  return (parts, client) => {
    if (parts.length < 5 || parts.length > 6) return cellError(USAGE);
    const wrong = parts.find((part, index) => index >= 2 && !isInteger(part));
    if (wrong !== undefined) return cellError(`Couldn't parse as integer: ${wrong}`);
    const key = parts[1] || EMPTY_KEY;
    const capacity = Number(parts[2]) + 1;
    const count = Number(parts[3]);
    const seconds = Number(parts[4]);
    const quantity = Number(parts[5] ?? 1);
    if (count === 0 || seconds === 0) return cellError("Zero rates are not supported");
    const call = quantity < 0 ? CALLS.refund : CALLS.check;
    const caller = client.identify();
    // No permission `choose`: the setting resp.throttlePolicy allows own limits for this policy.
    access.require(caller, call.permission, policy);
    const cost = Math.min(Math.abs(quantity), MAX_UNITS);
    if (capacity !== last.capacity || count !== last.count || seconds !== last.seconds)
      last = { capacity, count, seconds, limits: buildBucket(policy, capacity, count, seconds) };
    const request = { policy, key, cost, limits: last.limits };
    const reply = (decision: Decision) => throttleReply(decision, count / seconds);
    const decision = call === CALLS.check && CHECK_NOW.run(limiter, request, caller);
    return decision ? reply(decision) : call.run(limiter, request, caller).then(reply);
  };
}

/** It has a name, so that a key keeps one count whatever its period is, as in redis-cell. */
function buildBucket(
  name: string,
  capacity: number,
  count: number,
  seconds: number,
): readonly Limit[] {
  try {
    // Callers write a limit of 0 as a max_burst of -1. No bucket is that small.
    if (capacity === 0)
      return validateLimit({ algorithm: "fixed-window", name, limit: 0, window: `${seconds}s` });
    return validateLimit({
      algorithm: "token-bucket",
      name,
      capacity,
      refill: `${count}/${seconds}s`,
    });
  } catch (error) {
    throw new ProblemError(
      "invalid-request",
      `max_burst, count and period must describe a token bucket: ${messageOf(error)}`,
    );
  }
}

function throttleReply(
  { allowed, limit, remaining, retryAfterMs, resetAfterMs }: Decision,
  perSecond: number,
): string {
  // redis-cell drops fractions of a millisecond, and a decision rounds them up. That shows only at high rates.
  const excessMs = perSecond > 1_000 ? 1 : 0;
  const retry =
    allowed || retryAfterMs === null ? -1 : Math.ceil((retryAfterMs - excessMs) / 1_000);
  const reset = Math.ceil((resetAfterMs - excessMs) / 1_000);
  return `*5\r\n:${allowed ? 0 : 1}\r\n:${limit}\r\n:${remaining}\r\n:${retry}\r\n:${reset}\r\n`;
}

function isInteger(text: string): boolean {
  return /^[+-]?\d{1,19}$/.test(text);
}

function cellError(message: string): string {
  return failure(`Cell error: Store error: ${message}`);
}
