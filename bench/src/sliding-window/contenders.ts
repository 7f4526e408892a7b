// The windows of Tidegate and its peers. Each reads the time from `Date.now()`, which the benchmark sets.

import { createRequire } from "node:module";
import { MemoryStore, type Options } from "express-rate-limit";
import { RateLimiterMemory } from "rate-limiter-flexible";
import { createLimiter, slidingWindow } from "tidegate";
import type { RedisServer } from "tidegate-test-support/redis-server";
import { programOf } from "../service/peers.ts";

export interface Rule {
  readonly limit: number;
  readonly windowMs: number;
}

/** Returns whether a request of a caller is allowed. */
export type Decide = (key: string) => Promise<boolean>;

export const CONTENDERS: Readonly<Record<string, (rule: Rule, redis: RedisServer) => Decide>> = {
  Tidegate({ limit, windowMs }) {
    const limiter = createLimiter({
      clock: { now: () => 1_000 * Date.now() },
      policies: { api: { limits: [slidingWindow({ limit, window: `${windowMs}ms` })] } },
    });
    return async (key) => (await limiter.check({ policy: "api", key })).allowed;
  },

  "@upstash/ratelimit, sliding window"({ limit, windowMs }, { client }) {
    const { Ratelimit } = createRequire(import.meta.url)(programOf("@upstash/ratelimit"));
    // Its script gets the time as an argument, and runs in a real Redis. The first line has a flag for Upstash only.
    const redis = {
      evalsha: () => Promise.reject(new Error("NOSCRIPT")),
      eval: (script: string, keys: string[], args: string[]) =>
        client.eval(script.replace(/^#!.*/, ""), keys.length, ...keys, ...args),
    };
    const limiter = new Ratelimit({
      redis,
      limiter: Ratelimit.slidingWindow(limit, `${windowMs} ms`),
      prefix: crypto.randomUUID(),
      // The cache would repeat a denial until the window ends, and a timeout would allow the request.
      ephemeralCache: false,
      timeout: 0,
    });
    return async (key) => (await limiter.limit(key)).success;
  },

  "express-rate-limit, fixed window"({ limit, windowMs }) {
    const store = new MemoryStore();
    store.init({ windowMs } as Options);
    return async (key) => (await store.increment(key)).totalHits <= limit;
  },

  "rate-limiter-flexible, fixed window"({ limit, windowMs }) {
    const limiter = new RateLimiterMemory({ points: limit, duration: windowMs / 1_000 });
    return (key) =>
      limiter.consume(key).then(
        () => true,
        (denial) => (denial instanceof Error ? Promise.reject(denial) : false),
      );
  },
};
