// The body of a denial: a problem document (RFC 9457). It never contains the key, which may be secret or personal, nor
// the address of the store.

import { MAX_WAIT_MS } from "../options/duration.ts";
import { type Decision, isBlocked, isCounted } from "./decision.ts";

export const PROBLEM_MEDIA_TYPE = "application/problem+json";

/** Header fields of a response with a problem document. */
export const PROBLEM_HEADERS = { "Content-Type": PROBLEM_MEDIA_TYPE, "Cache-Control": "no-store" };

/** A denial because a limit is exceeded, as registered by draft-ietf-httpapi-ratelimit-headers-11 §5.1. */
export interface QuotaExceededProblem {
  readonly type: "https://iana.org/assignments/http-problem-types#quota-exceeded";
  readonly title: string;
  readonly status: 429;
  readonly detail: string;
  /** Names of the exceeded limits, as in `RateLimit-Policy`. */
  readonly "violated-policies": readonly string[];
}

/** A denial because the store did not answer or is overloaded, as registered by §5.2 of the draft. */
export interface ReducedCapacityProblem {
  readonly type: "https://iana.org/assignments/http-problem-types#temporary-reduced-capacity";
  readonly title: string;
  readonly status: 503;
  readonly detail: string;
}

/**
 * Describes a denial: an exceeded quota, or reduced capacity if nothing was counted and a retry may succeed.
 * @example
 * const problem = denialProblem(decision);
 * const response = Response.json(problem, { status: problem.status });
 */
export function denialProblem(decision: Decision): QuotaExceededProblem | ReducedCapacityProblem {
  const { retryAfterMs } = decision;
  if (isDeniedForCapacity(decision)) {
    return {
      type: "https://iana.org/assignments/http-problem-types#temporary-reduced-capacity",
      title: "Request cannot be satisfied due to temporary server capacity constraints",
      status: 503,
      detail: `The rate limiter is temporarily unavailable. ${retryAdvice(retryAfterMs)}`,
    };
  }

  return {
    type: "https://iana.org/assignments/http-problem-types#quota-exceeded",
    title: "Request cannot be satisfied as assigned quota has been exceeded",
    status: 429,
    detail: `${describeReason(decision)} ${retryAdvice(retryAfterMs)}`,
    "violated-policies": [decision.limitName],
  };
}

/** Whether the limiter denied the request because its store failed or was overloaded, and not because of a limit. */
function isDeniedForCapacity(decision: Decision): boolean {
  // A list of policies can be denied with the source "fail-open": the store failed for one policy, which allowed the
  // request, and a limit of another policy has denied it.
  const isFromLimit = isCounted(decision) || decision.source === "fail-open";
  if (isFromLimit) return false;

  // A 503 invites a retry. If no wait helps, the request exceeds its limit even with a healthy store.
  return decision.retryAfterMs !== null;
}

/** From this wait on, "Too many requests" would mislead: the caller has not been too fast, but has used a quota. */
const MIN_QUOTA_WAIT_MS = 2 * 3_600_000;

function describeReason(decision: Decision): string {
  if (isBlocked(decision)) return "Your requests are blocked.";
  if (decision.retryAfterMs === null) return "This request is larger than the rate limit allows.";
  return decision.retryAfterMs >= MIN_QUOTA_WAIT_MS ? "Quota exceeded." : "Too many requests.";
}

const SECONDS_BY_UNIT = [
  ["days", 86_400],
  ["hours", 3_600],
  ["minutes", 60],
  ["seconds", 1],
] as const;

/** Returns a sentence such as "Try again in 37 seconds." A long wait is rounded up to minutes, hours or days. */
export function retryAdvice(retryAfterMs: number | null): string {
  if (retryAfterMs === null) return "Retrying will not help.";

  // Retry-After names MAX_WAIT_MS at most, and one response must not name two waits.
  if (retryAfterMs > MAX_WAIT_MS) return `Try again in more than ${formatWait(MAX_WAIT_MS)}.`;
  return `Try again in ${formatWait(retryAfterMs)}.`;
}

/** Uses the largest unit that fits twice, because "90 seconds" is more exact than "2 minutes". */
function formatWait(waitMs: number): string {
  const seconds = Math.ceil(waitMs / 1_000);
  for (const [unit, unitSeconds] of SECONDS_BY_UNIT) {
    if (seconds >= 2 * unitSeconds) return `${Math.ceil(seconds / unitSeconds)} ${unit}`;
  }
  return "1 second";
}
