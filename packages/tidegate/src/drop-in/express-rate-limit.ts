// A store for express-rate-limit. That library compares the count with its limit, so denied hits are counted too.

import { isUnavailable } from "../errors.ts";
import { dateAfter } from "../runtime/system-clock.ts";
import { logError } from "../runtime/warnings.ts";
import { Counter, type CounterMethod } from "./counter.ts";
import { type DropInOptions, readLibraryNumber } from "./options.ts";

/** The default of express-rate-limit. */
const DEFAULT_WINDOW_MS = 60_000;

interface Count {
  totalHits: number;
  resetTime: ReturnType<typeof dateAfter>;
}

/** The `Store` of express-rate-limit. */
export interface ExpressRateLimitStore {
  /** Identifies the counts, for the library's check against counting twice. */
  prefix: string;
  init(options: { readonly windowMs: number }): void;
  increment(key: string): Promise<Count>;
  decrement(key: string): Promise<void>;
  get(key: string): Promise<Count | undefined>;
  resetKey(key: string): Promise<void>;
  /** Closes the connection, unless another limiter uses it. */
  shutdown(): Promise<void>;
}

/**
 * Creates the option `store` of express-rate-limit 6 or later. Create one for each middleware, with its own `prefix`.
 * @throws TidegateError INVALID_OPTION
 * @example
 * import { rateLimit } from "express-rate-limit";
 * const store = expressRateLimitStore({ store: redisStore({ url }), prefix: "api" });
 * app.use(rateLimit({ windowMs: 60_000, limit: 100, store }));
 */
export function expressRateLimitStore(options: DropInOptions): ExpressRateLimitStore {
  const counter = new Counter("express-rate-limit", options, { isUnnamed: true });

  // The library passes its window later, to init(). Version 8 only logs an error that init() throws, so an invalid
  // window is kept, and fails each call too.
  let givenWindowMs = DEFAULT_WINDOW_MS;
  const requireWindowMs = () => readLibraryNumber("windowMs", givenWindowMs);

  async function call(method: CounterMethod, key: string): Promise<Count> {
    const { hits, resetAfterMs } = await counter.call(method, [key], {
      windowMs: requireWindowMs(),
    });
    return { totalHits: hits, resetTime: dateAfter(resetAfterMs) };
  }

  return {
    prefix: `${options.prefix ?? ""}:`,

    init({ windowMs }) {
      givenWindowMs = windowMs;
      requireWindowMs();

      counter.reopen();
      counter.claims.registerLimiter();
    },

    increment: (key) => call("check", key),

    // The library calls it after the response, where a rejection would end the process.
    decrement: (key) => call("refund", key).then(() => undefined, logUnexpected),

    get: (key) => call("peek", key).then((count) => (count.totalHits > 0 ? count : undefined)),

    resetKey(key) {
      const reset = counter.reset([key]);
      // The middleware's resetKey() is typed as void, so few applications await it. A rejection must not go unhandled.
      reset.catch(logUnexpected);
      return reset;
    },

    shutdown: () => counter.close(),
  };
}

/** The limiter reports outages itself. */
function logUnexpected(error: unknown): void {
  if (!isUnavailable(error)) logError(error);
}
