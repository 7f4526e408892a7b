// A storage for @nestjs/throttler. Like its own storage, it counts the admitted hits of a sliding window.

import { Counter, type DropInOptions } from "./counter.ts";

/** Times are in milliseconds. */
type Hit = [key: string, ttl: number, limit: number, blockDuration: number, throttlerName: string];

/** The `ThrottlerStorage` of @nestjs/throttler. */
export interface NestThrottlerStorage {
  /** The times of the result are in seconds. Only `isBlocked` denies. */
  increment(...hit: Hit): Promise<{
    totalHits: number;
    timeToExpire: number;
    isBlocked: boolean;
    timeToBlockExpire: number;
  }>;
  /** Closes the connection, unless another limiter uses it. Nest calls it. */
  onApplicationShutdown(): Promise<void>;
}

/**
 * Creates the option `storage` of @nestjs/throttler. A denial blocks its key for `blockDuration`, on all nodes.
 * @throws TidegateError INVALID_OPTION
 */
export function nestThrottlerStorage(options: DropInOptions): NestThrottlerStorage {
  const counter = new Counter("nest-throttler", options);
  return {
    async increment(...[key, windowMs, limit, blockMs, throttlerName]) {
      // A limit of 0 denies everything.
      const { allowed, hits, resetAfterMs, retryAfterMs } =
        limit < 1
          ? { allowed: false, hits: 0, resetAfterMs: windowMs, retryAfterMs: null }
          : await counter.call("check", [throttlerName, key], { windowMs, limit, blockMs });
      return {
        totalHits: allowed ? hits : limit + 1,
        timeToExpire: Math.ceil(resetAfterMs / 1_000),
        isBlocked: !allowed,
        timeToBlockExpire: Math.ceil((retryAfterMs ?? windowMs) / 1_000),
      };
    },
    onApplicationShutdown: () => counter.close(),
  };
}
