// A storage for the rate limiter of better-auth. It counts the allowed requests of a sliding window.

import { Counter } from "./counter.ts";
import { type DropInOptions, readLibraryNumber } from "./options.ts";

/** The `rateLimit.customStorage` of better-auth. */
export interface BetterAuthStorage {
  /** Counts a request if the rule allows it. `window` and `retryAfter` are in seconds. */
  consume(
    key: string,
    rule: { window: number; max: number },
  ): Promise<{ allowed: boolean; retryAfter: number | null }>;
  /**
   * Closes the connection, unless another limiter uses it.
   * @example
   * const storage = betterAuthStorage({ store: redisStore({ url }) });
   * await storage.close();
   */
  close(): Promise<void>;
}

/**
 * Creates the option `rateLimit.customStorage` of better-auth 1.7. Its default `onStoreFailure` is "local", because
 * better-auth would answer an error by failing every request, also those that only read a session.
 * @throws TidegateError INVALID_OPTION
 * @example
 * const customStorage = betterAuthStorage({ store: redisStore({ url }) });
 * const authOptions = { rateLimit: { enabled: true, customStorage } };
 */
export function betterAuthStorage(options: DropInOptions): BetterAuthStorage {
  const counter = new Counter("better-auth", options, { defaultOnFailure: "local" });
  counter.claims.registerLimiter();

  return {
    async consume(key, { window, max }) {
      const windowMs = 1_000 * readLibraryNumber("window", window);
      const limit = readLibraryNumber("max", max);
      const { allowed, retryAfterMs } = await counter.call("check", [key], {
        windowMs,
        limit,
        slides: true,
      });

      // If no wait helps, as with `max: 0`, better-auth still needs a time.
      const waitMs = retryAfterMs ?? windowMs;
      return { allowed, retryAfter: allowed ? null : Math.ceil(waitMs / 1_000) };
    },
    close: () => counter.close(),
  };
}
