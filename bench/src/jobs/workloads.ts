// The workloads of the benchmark "jobs", which its parent and its contenders share.

export const ROUND_TRIP_MS = 20;

/** A worker sends mails at a steady pace, well within its provider's limit. */
export const STEADY = { jobs: 1_000, perSecond: 100, limitPerSecond: 350, timeoutMs: 12_000 };

/** All jobs are scheduled at once. A slow contender is stopped at the timeout, and judged by its rate until then. */
export const BURST = { jobs: 2_000, timeoutMs: 2_000 };

/** The size of every limit in a burst, and its rate a second. */
export const CAPACITY = 10_000;

export const BURST_LIMITS = [
  "a token bucket",
  "a list of two buckets",
  "permits",
  "a leaky bucket",
] as const;

export type TidegateLimit = (typeof BURST_LIMITS)[number] | "the provider's bucket";
export type BottleneckLimit = "a reservoir" | "permits" | "the provider's reservoir";

/** A scheduler and its limit. */
export type Subject =
  | { readonly library: "Tidegate"; readonly limit: TidegateLimit; readonly checkout: string }
  | { readonly library: "Bottleneck"; readonly limit: BottleneckLimit };

/** The request for one measurement. */
export type Order = {
  readonly workload: "steady" | "burst";
  readonly subject: Subject;
  /** Port of the proxy in front of Redis. */
  readonly port: number;
};
