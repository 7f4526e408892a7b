// Models of the rate limiters of other APIs. Each allows 60 calls a minute, and reads the time from `Date`.

import { createLimiter, type Limit, rateLimitHeaders } from "tidegate";

export type Api = () => Response | Promise<Response>;
type Fields = Record<string, number | string>;

const LIMIT = 60;
const MINUTE = 60_000;

export const secondsUntil = (at: number) => Math.ceil((at - Date.now()) / 1_000);

/** The X-RateLimit headers that most APIs send. */
export const legacy = (remaining: number, reset: number): Fields => ({
  "X-RateLimit-Limit": LIMIT,
  "X-RateLimit-Remaining": Math.max(remaining, 0),
  "X-RateLimit-Reset": reset,
});

export const respond = (status: number, fields: object = {}) =>
  new Response(null, { status, headers: Object.entries(fields) });

/** A fixed window that begins with its first call. `fields` gives the headers of each response. */
export function fixedApi(fields: (remaining: number, endsAt: number) => Fields): Api {
  let endsAt = 0;
  let remaining = 0;
  return () => {
    if (Date.now() >= endsAt) {
      endsAt = Date.now() + MINUTE;
      remaining = LIMIT;
    }
    remaining -= 1;
    return respond(remaining < 0 ? 429 : 200, fields(remaining, endsAt));
  };
}

/** A log, with the reset of an unrelated window. One denial blocks for a whole window. */
export function nestApi(): Api {
  let log: number[] = [];
  let endsAt = 0;
  let blockedUntil = 0;
  return () => {
    const now = Date.now();
    if (now >= endsAt) endsAt = now + MINUTE;
    log = log.filter((at) => at > now - MINUTE);
    if (now >= blockedUntil) {
      log.push(now);
      if (log.length > LIMIT) blockedUntil = now + MINUTE;
    }

    if (now < blockedUntil) return respond(429, { "Retry-After": secondsUntil(blockedUntil) });
    return respond(200, legacy(LIMIT - log.length, secondsUntil(endsAt)));
  };
}

/** Two weighted counters. At the reset, nothing is back yet. */
export function httprateApi(): Api {
  const counts: Record<number, number> = {};
  return () => {
    const window = Math.floor(Date.now() / MINUTE);
    const count = counts[window] ?? 0;
    const previousWeight = window + 1 - Date.now() / MINUTE;
    const used = Math.round(count + (counts[window - 1] ?? 0) * previousWeight);
    const fields = legacy(LIMIT - used - 1, 60 * (window + 1));
    if (used >= LIMIT) return respond(429, { ...fields, "Retry-After": 60 });

    counts[window] = count + 1;
    return respond(200, fields);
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

    const next = secondsUntil(fullAt - (used() - 1) * unitMs);
    const fields = legacy(LIMIT - used(), reset === "full" ? secondsUntil(fullAt) : next);
    return isAllowed ? respond(200, fields) : respond(429, { ...fields, "Retry-After": next });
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
