// Formats a decision as HTTP header fields. The standard is still an Internet-Draft, so callers can choose its
// version. Nothing here depends on a clock or a framework.

import { isPermits } from "../../../algorithms/dispatch.ts";
import type { Decision } from "../../../decisions/decision.ts";
import { TidegateError } from "../../../errors.ts";
import type { LimitDescription, PolicyDescription } from "../../../limiter.ts";
import { MAX_WAIT_MS } from "../../../options/duration.ts";
import { optionError } from "../../../options/options.ts";
import { memoize } from "../../../platform/memoize.ts";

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
    : writeOlder(decision, description, version);
}

/** Returns only the fields that tell a denied client when to retry, or not to retry. */
export function retryHeaders(decision: Decision, description: PolicyDescription): RateLimitHeaders {
  return decision.allowed ? {} : withoutQuota(writeDraft11(decision, description));
}

function withoutQuota({ RateLimit: _, "RateLimit-Policy": __, ...retry }: RateLimitHeaders) {
  return retry;
}

/**
 * The older formats describe one limit. Their reset is in seconds from now, and equals Retry-After in a denial. They
 * are left out if no wait helps: they require a reset, and clients would retry then.
 */
function writeOlder(
  decision: Decision,
  description: PolicyDescription,
  version: HeaderVersion | "legacy",
): RateLimitHeaders {
  const draft11 = writeDraft11(decision, description);
  const retry = withoutQuota(draft11);
  if (draft11.RateLimit === undefined || decision.retryAfterMs === null) return retry;
  const limit = String(decision.limit);
  const remaining = String(decision.remaining);
  const reset = retry["Retry-After"] ?? String(resetSeconds(decision, description));
  const three = (prefix: string) => ({
    [`${prefix}-Limit`]: limit,
    [`${prefix}-Remaining`]: remaining,
    [`${prefix}-Reset`]: reset,
  });
  if (version === "legacy") return { ...three("X-RateLimit"), ...retry };
  const bound = description.limits.find(({ name }) => name === decision.limitName);
  const hasWindow = bound !== undefined && !isPermits(bound);
  return {
    ...(hasWindow ? { "RateLimit-Policy": `${limit};w=${windowSeconds(bound)}` } : {}),
    ...(version === "draft-6"
      ? three("RateLimit")
      : { RateLimit: `limit=${limit}, remaining=${remaining}, reset=${reset}` }),
    ...retry,
  };
}

/**
 * Returns the reset of the older formats and of Envoy's protocol. After a denial, or if nothing is left, clients wait
 * for it, so it is then the time to call again.
 */
export function resetSeconds(decision: Decision, { limits }: PolicyDescription): number {
  if (!decision.allowed) return wholeSeconds(decision.retryAfterMs ?? MAX_WAIT_MS);
  const unused = Math.ceil(decision.resetAfterMs / 1_000);
  if (decision.remaining > 0) return unused;
  const bound = limits.find(({ name }) => name === decision.limitName);
  const more = secondsUntilMore(decision, bound) ?? unused;
  return Math.min(Math.max(more, wholeSeconds(decision.retryAfterMs ?? 0)), unused);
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
  const { field, limits } = prepare(description);
  const bound = limits.find(({ limit }) => limit.name === decision.limitName);
  const start = bound?.itemStart ?? itemStartOf(decision.limitName);
  const seconds = secondsUntilMore(decision, bound?.limit);
  const policies =
    decision.limit > 0 || bound !== undefined
      ? field
      : `${field}${field && ", "}${structuredString(decision.limitName)};q=0`;
  const quota =
    policies === ""
      ? {}
      : { "RateLimit-Policy": policies, RateLimit: limitItem(start, decision.remaining, seconds) };
  const { allowed, retryAfterMs } = decision;
  if (allowed) return quota;
  if (retryAfterMs === null) return { ...quota, ...NO_RETRY };
  return {
    ...quota,
    "Retry-After": String(wholeSeconds(Math.min(retryAfterMs, MAX_WAIT_MS))),
    ...(retryAfterMs > MAX_WAIT_MS && NO_RETRY),
  };
}

const NO_RETRY = { "X-Should-Retry": "false" } as const;

function itemStartOf(name: string): string {
  return `${structuredString(name)};r=`;
}

/** Preformatted `;t=0` to `;t=60`. A lookup is faster than formatting. */
const TIMES = /* @__PURE__ */ Array.from({ length: 61 }, (_, seconds) => `;t=${seconds}`);

function limitItem(start: string, remaining: number, seconds: number | undefined): string {
  const item = start + structuredInteger(remaining);
  return seconds === undefined
    ? item
    : item + (TIMES[seconds] ?? `;t=${structuredInteger(seconds)}`);
}

/** The parts of the headers that do not depend on a decision. */
interface Prepared {
  /** RateLimit-Policy; "" for a key without a limit. */
  readonly field: string;
  readonly limits: readonly { readonly limit: LimitDescription; readonly itemStart: string }[];
}

// A limiter returns the same frozen description of a policy every time, so it is prepared once.
const prepare = /* @__PURE__ */ memoize(
  ({ limits }: PolicyDescription): Prepared => ({
    field: limits.map(policyItem).join(", "),
    limits: limits.map((limit) => ({ limit, itemStart: itemStartOf(limit.name) })),
  }),
);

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
  // Months and years are described by their shortest length. The longest is sent, because it understates the rate.
  const days = seconds / DAY_SECONDS;
  return (days === 28 ? 31 : days === 365 ? 366 : days) * DAY_SECONDS;
}

/** Returns the whole seconds until the most restrictive limit has room again, or undefined if that is unknown. */
function secondsUntilMore(
  decision: Decision,
  bound: LimitDescription | undefined,
): number | undefined {
  const { limit, remaining, resetAfterMs, retryAfterMs } = decision;
  const unused = remaining > 0 && remaining >= limit;
  if (unused || resetAfterMs <= 0 || retryAfterMs === null) return undefined;
  if (bound !== undefined && isPermits(bound)) return undefined;
  if (retryAfterMs > 0) return wholeSeconds(Math.min(retryAfterMs, MAX_WAIT_MS));
  return wholeSeconds(bound === undefined ? resetAfterMs : untilMoreMs(bound, decision));
}

/** Returns the milliseconds until the limit has one more unit; the longest, if the decision leaves several possible. */
function untilMoreMs(bound: LimitDescription, decision: Decision): number {
  const { limit, remaining, resetAfterMs, nextUnitAfterMs } = decision;
  if (nextUnitAfterMs !== undefined) return nextUnitAfterMs;
  const used = limit - remaining;
  switch (bound.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      // All `used` units are back after resetAfterMs, one by one, so the first comes `used - 1` steps earlier.
      return resetAfterMs - ((used - 1) * bound.windowMs) / limit;
    case "sliding-window":
      return untilMoreOfCountersMs(bound, decision, used);
    default:
      // The end of the window. For a log, only the time when its last entry expires is available.
      return resetAfterMs;
  }
}

/**
 * For the two counters of a sliding window. Units of the previous window return until this window ends; units of this
 * window return during the next. The decision does not show which counter `used` comes from, so the slower case is
 * assumed.
 */
function untilMoreOfCountersMs(
  { windowMs }: LimitDescription,
  { remaining, resetAfterMs }: Decision,
  used: number,
): number {
  // The key may be in debt, which `used` does not show.
  if (remaining === 0) return resetAfterMs;
  const endsMs = resetAfterMs - windowMs;
  return endsMs > 0 ? endsMs + windowMs / used : resetAfterMs / used;
}

function wholeSeconds(milliseconds: number): number {
  return Math.max(1, Math.ceil(milliseconds / 1_000));
}

const INTEGER_MAX = 999_999_999_999_999;

/** Converts a number to an integer that the fields allow: 0 or more, with up to 15 digits (RFC 9651 §3.3.1). */
function structuredInteger(value: number): number {
  if (!(value > 0)) return 0;
  return Math.min(Math.floor(value), INTEGER_MAX);
}

/** Printable ASCII without quotes and backslashes, as nearly all names are. */
const PLAIN = /^[ !#-[\]-~]*$/;
const PRINTABLE = /^[ -~]*$/;

/**
 * Formats a String of RFC 9651 §3.3.3.
 * @throws TidegateError INVALID_OPTION if the text is not printable ASCII. Names that a limiter has checked always are.
 */
function structuredString(value: string): string {
  if (PLAIN.test(value)) return `"${value}"`;
  if (!PRINTABLE.test(value)) {
    throw new TidegateError(
      "INVALID_OPTION",
      `a limit's name must be printable ASCII to be sent in a header, got ${JSON.stringify(value)}`,
      { field: "name" },
    );
  }
  return `"${value.replace(/["\\]/g, "\\$&")}"`;
}
