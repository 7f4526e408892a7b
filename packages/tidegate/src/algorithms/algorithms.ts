// The registry of all algorithms. The library, the service, the client and the dashboard all take their list from here.
// algorithm.ts explains the entries, and dispatch.ts joins the arithmetic of the same algorithms.

import type { Algorithm, AlgorithmTraits } from "./algorithm.ts";
import { BURST, BURST_WORDS, type BurstOptions } from "./burst/definition.ts";
import {
  CALENDAR_WINDOW,
  CALENDAR_WINDOW_WORDS,
  type CalendarWindowOptions,
} from "./calendar-window/definition.ts";
import {
  CONCURRENCY,
  CONCURRENCY_WORDS,
  type ConcurrencyOptions,
} from "./concurrency/definition.ts";
import {
  FIXED_WINDOW,
  FIXED_WINDOW_WORDS,
  type FixedWindowOptions,
} from "./fixed-window/definition.ts";
import {
  LEAKY_BUCKET,
  LEAKY_BUCKET_WORDS,
  type LeakyBucketOptions,
} from "./leaky-bucket/definition.ts";
import type { WindowOptions } from "./number-options.ts";
import { SLIDING_LOG, SLIDING_LOG_WORDS } from "./sliding-log/definition.ts";
import { SLIDING_WINDOW, SLIDING_WINDOW_WORDS } from "./sliding-window/definition.ts";
import {
  TOKEN_BUCKET,
  TOKEN_BUCKET_WORDS,
  type TokenBucketOptions,
} from "./token-bucket/definition.ts";

/**
 * A limit is plain data: `{ algorithm: "token-bucket", capacity: 100, refill: "10/s" }`. It is the same in code, in
 * YAML and in JSON. A factory such as tokenBucket() checks the options, and returns this object.
 */
export type Limit =
  | ({ readonly algorithm: "token-bucket" } & TokenBucketOptions)
  | ({ readonly algorithm: "fixed-window" } & FixedWindowOptions)
  | ({ readonly algorithm: "sliding-window" } & WindowOptions)
  | ({ readonly algorithm: "sliding-log" } & WindowOptions)
  | ({ readonly algorithm: "leaky-bucket" } & LeakyBucketOptions)
  | ({ readonly algorithm: "calendar-window" } & CalendarWindowOptions)
  | ({ readonly algorithm: "concurrency" } & ConcurrencyOptions)
  | ({ readonly algorithm: "burst" } & BurstOptions);

/** Algorithms, by their names in configuration and on the wire. A burst is two token buckets. */
export type AlgorithmName = Exclude<Limit["algorithm"], "burst">;

/** The options and traits of each algorithm. */
export const DEFINITIONS = {
  "token-bucket": TOKEN_BUCKET,
  "fixed-window": FIXED_WINDOW,
  "sliding-window": SLIDING_WINDOW,
  "sliding-log": SLIDING_LOG,
  "leaky-bucket": LEAKY_BUCKET,
  "calendar-window": CALENDAR_WINDOW,
  concurrency: CONCURRENCY,
  burst: BURST,
} satisfies Record<Limit["algorithm"], unknown>;

export function definitionOf(name: AlgorithmName): Algorithm {
  return DEFINITIONS[name];
}

/** The descriptions for people. They are a separate table, so that bundlers can leave them out of a limiter. */
export const WORDS = {
  "token-bucket": TOKEN_BUCKET_WORDS,
  "fixed-window": FIXED_WINDOW_WORDS,
  "sliding-window": SLIDING_WINDOW_WORDS,
  "sliding-log": SLIDING_LOG_WORDS,
  "leaky-bucket": LEAKY_BUCKET_WORDS,
  "calendar-window": CALENDAR_WINDOW_WORDS,
  concurrency: CONCURRENCY_WORDS,
  burst: BURST_WORDS,
} satisfies Record<Limit["algorithm"], unknown>;

/** Whether one of the limits has an algorithm with this trait. */
export function hasTrait(
  limits: readonly { readonly algorithm: string }[],
  trait: keyof AlgorithmTraits,
): boolean {
  // The wider type allows a lookup by any string. An unknown algorithm has no traits.
  const traits: Record<string, AlgorithmTraits & { options: object }> = DEFINITIONS;
  return limits.some(({ algorithm }) => traits[algorithm]?.[trait]);
}
