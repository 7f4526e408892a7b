// Chooses the header fields that a middleware sends for a decision, by its options `headers` and `legacyHeaders`.

import type { Decision } from "../../../decisions/decision.ts";
import type { PolicyDescription } from "../../../limiter.ts";
import { dateAfter } from "../../../runtime/system-clock.ts";
import type { MiddlewareSettings } from "../options/options.ts";
import { type RateLimitHeaders, rateLimitHeaders, retryHeaders } from "./rate-limit-headers.ts";

export function formatHeaders(
  { version, legacyHeaders }: MiddlewareSettings,
  description: PolicyDescription,
  decision: Decision,
): RateLimitHeaders {
  // With `headers: false`, there is no version, but a denial still tells the client when to retry.
  const standard =
    version === undefined
      ? retryHeaders(decision, description)
      : rateLimitHeaders(decision, description, version);

  // A cache would serve one caller's denial to everybody. The field is set here so that it also covers a response that
  // the application writes in `onDenied`.
  const headers = decision.allowed ? standard : { ...standard, "Cache-Control": "no-store" };
  if (!legacyHeaders) return headers;

  const withLegacy = { ...headers, ...rateLimitHeaders(decision, description, "legacy") };
  const resetSeconds = withLegacy["X-RateLimit-Reset"];
  if (legacyHeaders === "unix-time" && resetSeconds !== undefined) {
    withLegacy["X-RateLimit-Reset"] = String(unixTimeAfter(Number(resetSeconds)));
  }
  return withLegacy;
}

function unixTimeAfter(seconds: number): number {
  return Math.ceil(dateAfter(1_000 * seconds).getTime() / 1_000);
}
