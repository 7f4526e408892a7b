// Formats a decision as HTTP header fields. The standard is still an Internet-Draft, so callers can choose its
// version. Nothing here depends on a clock or a framework. With 5 of 100 units left, the newest version is:
//
//   RateLimit-Policy: "api";q=100;w=60
//   RateLimit: "api";r=5;t=30

import { isPermits } from "../../../algorithms/dispatch.ts";
import type { Decision } from "../../../decisions/decision.ts";
import type { LimitDescription, PolicyDescription } from "../../../limiter.ts";
import { MAX_WAIT_MS } from "../../../options/duration.ts";
import { optionError } from "../../../options/options.ts";
import { memoize } from "../../../platform/memoize.ts";
import { resetSeconds, secondsUntilMore, wholeSeconds } from "./reset-time.ts";
import { structuredInteger, structuredString } from "./structured-fields.ts";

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

  return version === "draft-11"
    ? writeDraft11(decision, description)
    : writeOlderFormat(decision, description, version);
}

/** Returns only the fields that tell a denied client when to retry, or not to retry. */
export function retryHeaders(decision: Decision, description: PolicyDescription): RateLimitHeaders {
  return decision.allowed ? {} : withoutQuota(writeDraft11(decision, description));
}

/**
 * Follows draft-ietf-httpapi-ratelimit-headers-11, §3 and §4, in the syntax of RFC 9651. Times are in whole seconds,
 * rounded up.
 * - `q` is the limit and `w` its window, at least 1. Rounding up understates the rate, so a client that follows the
 *   header never exceeds the real limit, however short the window. Permits have no window and are counted in
 *   "concurrent-requests". Soft limits are sent too, with a mark, because clients should keep to them.
 * - `r` is the number of units left. `t` is the time until there are more, at least 1: until a bucket's next unit or a
 *   window's end. `t` is absent if the whole limit is left, and for permits, which return when their holders finish.
 * - `Retry-After` is the time until this request would be allowed. In a denial, `t` is the same.
 * - Clients take both as the time to retry. So a denial has neither if no wait helps, and at most MAX_WAIT_MS in each.
 *
 * Shadow policies send no headers, because they deny nothing. A key without a limit has no quota to send; a blocked key
 * has a quota of 0.
 */
function writeDraft11(decision: Decision, description: PolicyDescription): RateLimitHeaders {
  if (description.shadow) return {};

  const quota = quotaFields(decision, description);
  const { allowed, retryAfterMs } = decision;
  if (allowed) return quota;
  if (retryAfterMs === null) return { ...quota, ...NO_RETRY };

  const retryAfter = String(wholeSeconds(Math.min(retryAfterMs, MAX_WAIT_MS)));
  const headers = { ...quota, "Retry-After": retryAfter };
  return retryAfterMs > MAX_WAIT_MS ? { ...headers, ...NO_RETRY } : headers;
}

const NO_RETRY = { "X-Should-Retry": "false" } as const;

/** Returns RateLimit-Policy with all limits, and RateLimit for the one that the decision describes. */
function quotaFields(decision: Decision, description: PolicyDescription): RateLimitHeaders {
  const { policyField, limits } = preformat(description);
  const deciding = limits.find(({ limit }) => limit.name === decision.limitName);
  const start = deciding?.itemStart ?? itemStartOf(decision.limitName);
  const seconds = secondsUntilMore(decision, deciding?.limit);

  // A block has a limit of 0, and is not among the limits of the policy. So it needs an item of its own.
  const isOrdinaryLimit = decision.limit > 0 || deciding !== undefined;
  const policies = isOrdinaryLimit ? policyField : withBlockItem(policyField, decision.limitName);
  if (policies === "") return {};

  return { "RateLimit-Policy": policies, RateLimit: limitItem(start, decision.remaining, seconds) };
}

function withBlockItem(policyField: string, name: string): string {
  const item = `${structuredString(name)};q=0`;
  return policyField === "" ? item : `${policyField}, ${item}`;
}

/** The older formats describe one limit. Their reset is in seconds from now, and equals Retry-After in a denial. */
function writeOlderFormat(
  decision: Decision,
  description: PolicyDescription,
  version: HeaderVersion | "legacy",
): RateLimitHeaders {
  const draft11 = writeDraft11(decision, description);
  const retry = withoutQuota(draft11);

  // These formats require a reset, at which clients would retry. So they are left out if no wait helps.
  if (draft11.RateLimit === undefined || decision.retryAfterMs === null) return retry;

  const limit = String(decision.limit);
  const remaining = String(decision.remaining);
  const reset = retry["Retry-After"] ?? String(resetSeconds(decision, description));
  const separateFields = (prefix: string) => ({
    [`${prefix}-Limit`]: limit,
    [`${prefix}-Remaining`]: remaining,
    [`${prefix}-Reset`]: reset,
  });
  if (version === "legacy") return { ...separateFields("X-RateLimit"), ...retry };

  const deciding = description.limits.find(({ name }) => name === decision.limitName);
  const hasWindow = deciding !== undefined && !isPermits(deciding);
  const policy = hasWindow ? { "RateLimit-Policy": `${limit};w=${windowSeconds(deciding)}` } : {};
  const quota =
    version === "draft-6"
      ? separateFields("RateLimit")
      : { RateLimit: `limit=${limit}, remaining=${remaining}, reset=${reset}` };
  return { ...policy, ...quota, ...retry };
}

function withoutQuota(headers: RateLimitHeaders): RateLimitHeaders {
  const { RateLimit: _limit, "RateLimit-Policy": _policy, ...retry } = headers;
  return retry;
}

/** The parts of the headers that do not depend on a decision. */
interface Preformatted {
  /** RateLimit-Policy; "" for a key without a limit. */
  readonly policyField: string;
  readonly limits: readonly { readonly limit: LimitDescription; readonly itemStart: string }[];
}

// A limiter returns the same frozen description of a policy every time, so it is formatted only once.
const preformat = /* @__PURE__ */ memoize(
  ({ limits }: PolicyDescription): Preformatted => ({
    policyField: limits.map(policyItem).join(", "),
    limits: limits.map((limit) => ({ limit, itemStart: itemStartOf(limit.name) })),
  }),
);

/** Returns the constant start of an item of RateLimit, such as `"api";r=`. */
function itemStartOf(name: string): string {
  return `${structuredString(name)};r=`;
}

/** Preformatted `;t=0` to `;t=60`. A lookup is faster than formatting. */
const TIME_PARAMETERS = /* @__PURE__ */ Array.from({ length: 61 }, (_, seconds) => `;t=${seconds}`);

function limitItem(start: string, remaining: number, seconds: number | undefined): string {
  const item = start + structuredInteger(remaining);
  if (seconds === undefined) return item;
  return item + (TIME_PARAMETERS[seconds] ?? `;t=${structuredInteger(seconds)}`);
}

function policyItem(limit: LimitDescription): string {
  const item = `${structuredString(limit.name)};q=${structuredInteger(limit.limit)}`;
  const unit = isPermits(limit)
    ? ';qu="concurrent-requests"'
    : `;w=${structuredInteger(windowSeconds(limit))}`;
  // §3.1 allows private parameters. Clients ignore those that they do not support.
  return item + unit + (limit.soft ? ";tidegate-soft" : "");
}

const DAY_SECONDS = 86_400;

function windowSeconds({ algorithm, windowMs }: LimitDescription): number {
  const seconds = wholeSeconds(windowMs);
  if (algorithm !== "calendar-window") return seconds;

  // A description has the shortest length of a month or a year. Send the longest, because that understates the rate.
  const days = seconds / DAY_SECONDS;
  if (days === 28) return 31 * DAY_SECONDS;
  if (days === 365) return 366 * DAY_SECONDS;
  return days * DAY_SECONDS;
}
