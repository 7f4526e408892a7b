// Writes the two header fields of draft-ietf-httpapi-ratelimit-headers-11, §3 and §4, in the syntax of RFC 9651.
// RateLimit-Policy lists all limits of a policy, and RateLimit shows the state of the most restrictive one:
//
//   RateLimit-Policy: "minute";q=100;w=60, "day";q=5000;w=86400
//   RateLimit: "minute";r=5;t=30
//
// - `q` is the limit and `w` its window, at least 1. Times are in whole seconds. Rounding up understates the rate, so a
//   client that follows the header never exceeds the real limit. Concurrency permits have no window.
// - `r` is the number of units left. `t` is the time until there are more, at least 1; in a denial, it equals
//   Retry-After. It is absent if the whole limit is left, if no wait helps, and for permits.
//
// Soft limits, which deny nothing, are sent with a mark, because clients should keep to them.

import { isPermits } from "../../../algorithms/dispatch.ts";
import type { Decision } from "../../../decisions/decision.ts";
import type { LimitDescription, PolicyDescription } from "../../../limiter.ts";
import { memoize } from "../../../platform/memoize.ts";
import { secondsUntilMore, wholeSeconds } from "./reset-time.ts";
import { structuredInteger, structuredString } from "./structured-fields.ts";

/** Returns both fields, or none for a key without a limit. A blocked key has a quota of 0. */
export function draft11Fields(
  decision: Decision,
  description: PolicyDescription,
): { readonly "RateLimit-Policy"?: string; readonly RateLimit?: string } {
  const { policyField, limits } = preformat(description);
  const { limitName, remaining } = decision;
  const deciding = limits.find(({ limit }) => limit.name === limitName);

  // A blocked key is denied by a limit of 0 that the policy does not list. So that limit needs an item of its own.
  const isBlock = decision.limit <= 0 && deciding === undefined;
  const policies = isBlock ? withBlockItem(policyField, limitName) : policyField;
  if (policies === "") return {};

  const start = deciding?.itemStart ?? formatItemStart(limitName);
  const time = formatTime(secondsUntilMore(decision, deciding?.limit));
  return { "RateLimit-Policy": policies, RateLimit: start + structuredInteger(remaining) + time };
}

/** Whether the key has neither a limit nor a block, and so no quota to send. */
export function isUnlimited(decision: Decision, description: PolicyDescription): boolean {
  return preformat(description).limits.length === 0 && decision.limit > 0;
}

/** The parts of the fields that do not depend on a decision. */
interface Preformatted {
  /** RateLimit-Policy; "" for a key without a limit. */
  readonly policyField: string;
  readonly limits: readonly { readonly limit: LimitDescription; readonly itemStart: string }[];
}

// This runs for every response. A limiter returns the same frozen description each time, so it is formatted only once.
const preformat = /* @__PURE__ */ memoize(
  ({ limits }: PolicyDescription): Preformatted => ({
    policyField: limits.map(formatPolicyItem).join(", "),
    limits: limits.map((limit) => ({ limit, itemStart: formatItemStart(limit.name) })),
  }),
);

/** Returns the start of RateLimit, up to the number of units left: `"minute";r=`. */
function formatItemStart(name: string): string {
  return `${structuredString(name)};r=`;
}

/** `;t=0` to `;t=60`. A lookup is faster than formatting. */
const COMMON_TIMES = /* @__PURE__ */ Array.from({ length: 61 }, (_, seconds) => `;t=${seconds}`);

function formatTime(seconds: number | undefined): string {
  if (seconds === undefined) return "";
  return COMMON_TIMES[seconds] ?? `;t=${structuredInteger(seconds)}`;
}

function formatPolicyItem(limit: LimitDescription): string {
  const item = `${structuredString(limit.name)};q=${structuredInteger(limit.limit)}`;
  const unit = isPermits(limit)
    ? ';qu="concurrent-requests"'
    : `;w=${structuredInteger(windowSeconds(limit))}`;
  // §3.1 allows private parameters. Clients ignore those that they do not support.
  return item + unit + (limit.soft ? ";tidegate-soft" : "");
}

function withBlockItem(policyField: string, name: string): string {
  const item = `${structuredString(name)};q=0`;
  return policyField === "" ? item : `${policyField}, ${item}`;
}

const DAY_SECONDS = 86_400;
const MONTH_DAYS = { shortest: 28, longest: 31 };
const YEAR_DAYS = { shortest: 365, longest: 366 };

/** Returns the parameter `w` of a limit. */
export function windowSeconds({ algorithm, windowMs }: LimitDescription): number {
  const seconds = wholeSeconds(windowMs);
  if (algorithm !== "calendar-window") return seconds;

  // A description has the shortest length of a month or a year. Send the longest, because that understates the rate.
  const days = seconds / DAY_SECONDS;
  if (days === MONTH_DAYS.shortest) return MONTH_DAYS.longest * DAY_SECONDS;
  if (days === YEAR_DAYS.shortest) return YEAR_DAYS.longest * DAY_SECONDS;
  return days * DAY_SECONDS;
}
