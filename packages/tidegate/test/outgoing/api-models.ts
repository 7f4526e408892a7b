// Models of the rate limiters in front of other people's APIs, for the tests of limitFetch. Each differs in how it
// counts, and in what its headers mean by a reset. Unless an argument says otherwise, a model allows 60 calls a minute.
// All read the time from `Date`, so fake timers move them.

import { createLimiter, type Limit, rateLimitHeaders } from "tidegate";

/** Makes one call, and returns the response: 200 or 429, with the model's headers. */
export type Api = () => Response | Promise<Response>;
type HeaderValues = Record<string, number | string>;

const LIMIT = 60;
const MINUTE_MS = 60_000;

export const secondsUntil = (at: number) => Math.ceil((at - Date.now()) / 1_000);

/** The X-RateLimit headers that most APIs send. */
export const legacyHeaders = (remaining: number, reset: number): HeaderValues => ({
  "X-RateLimit-Limit": LIMIT,
  "X-RateLimit-Remaining": Math.max(remaining, 0),
  "X-RateLimit-Reset": reset,
});

export const respond = (status: number, headers: object = {}) =>
  new Response(null, { status, headers: Object.entries(headers) });

/** A fixed window that begins with its first call. `headers` gives the headers of each response. */
export function fixedApi(headers: (remaining: number, endsAt: number) => HeaderValues): Api {
  let endsAt = 0;
  let remaining = 0;
  return () => {
    if (Date.now() >= endsAt) {
      endsAt = Date.now() + MINUTE_MS;
      remaining = LIMIT;
    }
    remaining -= 1;
    return respond(remaining < 0 ? 429 : 200, headers(remaining, endsAt));
  };
}

/** Nest's throttler counts in a log, but reports the reset of an unrelated window. One denial blocks for a minute. */
export function nestApi(): Api {
  let log: number[] = [];
  let endsAt = 0;
  let blockedUntil = 0;
  return () => {
    const now = Date.now();
    if (now >= endsAt) endsAt = now + MINUTE_MS;
    log = log.filter((at) => at > now - MINUTE_MS);
    if (now >= blockedUntil) {
      log.push(now);
      if (log.length > LIMIT) blockedUntil = now + MINUTE_MS;
    }

    if (now < blockedUntil) return respond(429, { "Retry-After": secondsUntil(blockedUntil) });
    return respond(200, legacyHeaders(LIMIT - log.length, secondsUntil(endsAt)));
  };
}

/** Go's httprate: the previous minute counts too, with a weight that falls from 1 to 0. So the reset frees nothing. */
export function httprateApi(): Api {
  const counts: Record<number, number> = {};
  return () => {
    const window = Math.floor(Date.now() / MINUTE_MS);
    const count = counts[window] ?? 0;
    const previousWeight = window + 1 - Date.now() / MINUTE_MS;
    const used = Math.round(count + (counts[window - 1] ?? 0) * previousWeight);
    const windowEndSeconds = 60 * (window + 1);
    const headers = legacyHeaders(LIMIT - used - 1, windowEndSeconds);
    if (used >= LIMIT) return respond(429, { ...headers, "Retry-After": 60 });

    counts[window] = count + 1;
    return respond(200, headers);
  };
}

/** A token bucket. Its reset is the time until it is full, or until the next unit returns. */
export function bucketApi(reset: "full" | "next unit", unitMs = 1_000): Api {
  let fullAt = 0;
  return () => {
    fullAt = Math.max(fullAt, Date.now());
    const used = () => Math.ceil((fullAt - Date.now()) / unitMs);
    const isAllowed = used() < LIMIT;
    if (isAllowed) fullAt += unitMs;

    const nextUnitSeconds = secondsUntil(fullAt - (used() - 1) * unitMs);
    const headers = legacyHeaders(
      LIMIT - used(),
      reset === "full" ? secondsUntil(fullAt) : nextUnitSeconds,
    );
    return isAllowed
      ? respond(200, headers)
      : respond(429, { ...headers, "Retry-After": nextUnitSeconds });
  };
}

/** An API behind Tidegate, with both the standard and the legacy headers. */
export function tidegateApi(limit: Limit): Api {
  const limiter = createLimiter({ policies: { api: { limits: [limit] } } });
  return async () => {
    const decision = await limiter.check({ policy: "api", key: "us" });
    return respond(decision.allowed ? 200 : 429, {
      ...rateLimitHeaders(decision, limiter.describe("api")),
      ...rateLimitHeaders(decision, limiter.describe("api"), "legacy"),
    });
  };
}
