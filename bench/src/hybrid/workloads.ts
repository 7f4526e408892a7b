// The workloads: number of keys, their distribution, and their limit.

/** The contenders: all decisions in Redis, the usual recipe, and credit. */
export const CONTENDERS = ["central", "recipe", "hybrid"] as const;
export type ContenderName = (typeof CONTENDERS)[number];

/** Requests for several keys. Each key has its own token bucket. */
export interface Workload {
  readonly title: string;
  readonly keys: number;
  /**
   * Exponent of Zipf's law: the k-th key gets requests in proportion to 1 / k to this power. 0: all keys get the same.
   */
  readonly zipf: number;
  readonly capacity: number;
  readonly refillPerSecond: number;
}

/** Busy keys, each with 15,000 requests/s in all. */
export const WORKLOADS: readonly Workload[] = [
  {
    title: "50 hot users over their limit",
    keys: 50,
    zipf: 0,
    capacity: 100,
    refillPerSecond: 100,
  },
  {
    title: "One hot key over its limit",
    keys: 1,
    zipf: 0,
    capacity: 7_000,
    refillPerSecond: 7_000,
  },
  {
    title: "One hot key under its limit",
    keys: 1,
    zipf: 0,
    capacity: 15_000,
    refillPerSecond: 20_000,
  },
];

/** Rare and busy keys together, to compare two checkouts. */
export const MIXED_WORKLOAD: Workload = {
  title: "10,000 users with a Zipf spread",
  keys: 10_000,
  zipf: 1,
  capacity: 20,
  refillPerSecond: 10,
};
