// Formats a decision as HTTP header fields. The standard is still an Internet-Draft, so callers can choose its
// version. Nothing here depends on a clock or a framework. With 5 of 100 units left, the newest version is:
//
//   RateLimit-Policy: "api";q=100;w=60
//   RateLimit: "api";r=5;t=30

import { isPermits } from "../../../algorithms/dispatch.ts";
import type { Decision } from "../../../decisions/decision.ts";
import type { PolicyDescription } from "../../../limiter.ts";
import { MAX_WAIT_MS } from "../../../options/duration.ts";
import { optionError } from "../../../options/options.ts";
import { draft11Fields, isUnlimited, windowSeconds } from "./draft-11-fields.ts";
import { resetSeconds, wholeSeconds } from "./reset-time.ts";

/** Version of draft-ietf-httpapi-ratelimit-headers to follow. */
export type HeaderVersion = "draft-6" | "draft-7" | "draft-11";

/** All versions, the newest last. */
export const HEADER_VERSIONS: readonly HeaderVersion[] = ["draft-6", "draft-7", "draft-11"];

/**
 * Header fields by name. `Retry-After` is present only on denials for which a retry can succeed. The limits are absent
 * for keys without a limit and for shadow policies.
 */
export interface RateLimitHeaders {
  readonly "RateLimit-Policy"?: string;
  readonly RateLimit?: string;
  readonly "Retry-After"?: string;
  /** On denials for which no wait of up to 20 days helps. The clients of OpenAI and Anthropic obey it. */
  readonly "X-Should-Retry"?: "false";
  /** Only in draft 6. */
  readonly "RateLimit-Limit"?: string;
  readonly "RateLimit-Remaining"?: string;
  readonly "RateLimit-Reset"?: string;
  /** Only in the format "legacy". */
  readonly "X-RateLimit-Limit"?: string;
  readonly "X-RateLimit-Remaining"?: string;
  readonly "X-RateLimit-Reset"?: string;
}

/**
 * Formats the header fields for a decision: all limits of its policy, the most restrictive one, and the time to retry.
 * @param description result of `limiter.describe(decision.policy, key)`, with the key of the request.
 * @param version of the draft; default "draft-11". "legacy" writes `X-RateLimit-*` instead.
 * @throws TidegateError INVALID_OPTION without a description.
 * @example
 * const headers = rateLimitHeaders(decision, limiter.describe("api", "user:42"));
 */
export function rateLimitHeaders(
  decision: Decision,
  description: PolicyDescription,
  version: HeaderVersion | "legacy" = "draft-11",
): RateLimitHeaders {
  if (description?.limits === undefined) {
    const remedy =
      "write rateLimitHeaders(decision, limiter.describe(decision.policy, decision.key))";
    throw optionError("description", "the result of limiter.describe()", description, remedy);
  }

  // A policy in shadow mode denies nothing, so clients are not told about it.
  if (description.shadow) return {};

  const quota =
    version === "draft-11"
      ? draft11Fields(decision, description)
      : olderFields(decision, description, version);
  return decision.allowed ? quota : { ...quota, ...retryFields(decision) };
}

/** Returns only the fields that tell a denied client when to retry, or not to retry. */
export function retryHeaders(decision: Decision, description: PolicyDescription): RateLimitHeaders {
  return decision.allowed || description.shadow ? {} : retryFields(decision);
}

/** Retry-After is the time until the denied request would be allowed, in whole seconds, but at most MAX_WAIT_MS. */
function retryFields({ retryAfterMs }: Decision): RateLimitHeaders {
  const noWaitHelps = retryAfterMs === null;
  if (noWaitHelps) return { "X-Should-Retry": "false" };

  const retryAfter = { "Retry-After": retryAfterSeconds(retryAfterMs) };
  return retryAfterMs > MAX_WAIT_MS ? { ...retryAfter, "X-Should-Retry": "false" } : retryAfter;
}

function retryAfterSeconds(retryAfterMs: number): string {
  return String(wholeSeconds(Math.min(retryAfterMs, MAX_WAIT_MS)));
}

/** The older formats describe one limit. Their reset is in seconds from now, and equals Retry-After in a denial. */
function olderFields(
  decision: Decision,
  description: PolicyDescription,
  version: Exclude<HeaderVersion, "draft-11"> | "legacy",
): RateLimitHeaders {
  // These formats require a reset, at which clients would retry. So they are left out if no wait helps.
  const { allowed, retryAfterMs } = decision;
  if (isUnlimited(decision, description) || retryAfterMs === null) return {};

  const limit = String(decision.limit);
  const remaining = String(decision.remaining);
  const reset = allowed
    ? String(resetSeconds(decision, description))
    : retryAfterSeconds(retryAfterMs);
  if (version === "legacy") {
    return {
      "X-RateLimit-Limit": limit,
      "X-RateLimit-Remaining": remaining,
      "X-RateLimit-Reset": reset,
    };
  }

  const deciding = description.limits.find(({ name }) => name === decision.limitName);
  const hasWindow = deciding !== undefined && !isPermits(deciding);
  const policy = hasWindow ? { "RateLimit-Policy": `${limit};w=${windowSeconds(deciding)}` } : {};
  const quota =
    version === "draft-6"
      ? { "RateLimit-Limit": limit, "RateLimit-Remaining": remaining, "RateLimit-Reset": reset }
      : { RateLimit: `limit=${limit}, remaining=${remaining}, reset=${reset}` };
  return { ...policy, ...quota };
}
