// A store for express-rate-limit. That library compares the count with its limit, so denied hits are counted too.

import { dateAfter } from "../runtime/system-clock.ts";
import { Counter, type DropInOptions } from "./counter.ts";

interface Count {
  totalHits: number;
  resetTime: ReturnType<typeof dateAfter>;
}

/** The `Store` of express-rate-limit. */
export interface ExpressRateLimitStore {
  /** Identifies the counts, for the library's check against counting twice. */
  prefix: string;
  init(options: { readonly windowMs: number; readonly limit?: unknown }): void;
  increment(key: string): Promise<Count>;
  decrement(key: string): Promise<void>;
  get(key: string): Promise<Count | undefined>;
  resetKey(key: string): Promise<void>;
  /** Closes the connection, unless another limiter uses it. */
  shutdown(): Promise<void>;
}

/**
 * Creates the option `store` of express-rate-limit; one for each middleware. Middlewares with the same `windowMs`,
 * `limit` and `prefix` share their counts.
 * @throws TidegateError INVALID_OPTION
 * @example
 * import { rateLimit } from "express-rate-limit";
 * const store = expressRateLimitStore({ store: redisStore({ url }) });
 * app.use(rateLimit({ windowMs: 60_000, limit: 100, store }));
 */
export function expressRateLimitStore(options: DropInOptions): ExpressRateLimitStore {
  const counter = new Counter("express-rate-limit", options);
  let rule = { windowMs: 60_000 };
  let numbers = "";
  async function call(method: "check" | "peek" | "refund", key: string): Promise<Count> {
    const { hits, resetAfterMs } = await counter.call(method, [numbers, key], rule);
    return { totalHits: hits, resetTime: dateAfter(resetAfterMs) };
  }
  return {
    prefix: "",
    init({ windowMs, limit }) {
      counter.open();
      rule = { windowMs };
      numbers = `${typeof limit === "number" ? limit : ""}/${windowMs}`;
      this.prefix = `${options.prefix ?? ""}:${numbers}:`;
    },
    increment: (key) => call("check", key),
    decrement: async (key) => void (await call("refund", key)),
    get: (key) => call("peek", key).then((count) => (count.totalHits > 0 ? count : undefined)),
    resetKey: (key) => counter.reset([numbers, key]),
    shutdown: () => counter.close(),
  };
}
