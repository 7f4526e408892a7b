// The contenders and settings of the README's first example, `{ limit, window }`, which is a sliding window.

export const SLIDING = "Tidegate, sliding window";
export const BUCKET = "Tidegate, token bucket";
export const FLEXIBLE = "rate-limiter-flexible";
/** The round trip to Redis, without a limiter. */
export const PING = "PING alone";

/** The contenders in each framework: ours, and the usual limiter. */
export const FRAMEWORKS = {
  Express: { ours: "tidegate/express", other: "express-rate-limit" },
  Fastify: { ours: "tidegate/fastify", other: "@fastify/rate-limit" },
} as const;

/** The page in docs/measurements with the first example's tables. */
export const PAGE = "first-example.md";

export const BEHIND_PROXY = "behind a proxy";

/** The limit for a minute in the README, under which real visitors are measured. */
export const EVERYDAY_LIMIT = 100;

/** No load reaches this limit. */
export const AMPLE = 1_000_000_000;

/**
 * A short window, so that a warm-up can fill it. A busy key then has all its spans, whatever the window's length,
 * provided that each contender gets a turn in every twentieth of the window.
 */
export const WINDOW_MS = 10_000;

/** Returns a public IP address as a new string, like one from a socket or a header. */
export function addressOf(visitor: number): string {
  return [93, visitor >> 16, (visitor >> 8) & 255, visitor & 255].join(".");
}

/** Returns a function that goes through the numbers below `count`, in an order that defeats prefetching. */
export function createRotation(count: number): () => number {
  const PRIME_STEP = 7_919;
  let current = 0;
  return () => {
    current = (current + PRIME_STEP) % count;
    return current;
  };
}
