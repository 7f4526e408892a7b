// A quota of another API, as the headers of its responses state it.

/**
 * The state of a quota of another API, as one of its responses states it.
 * @example
 * const quota = { remaining: 3, resetAfterMs: 20_000 };
 */
export interface ApiQuota {
  /** The units that are left after this response: usually calls, but tokens in a quota of tokens. */
  readonly remaining: number;
  /** Milliseconds from this response until the quota resets. */
  readonly resetAfterMs: number;
}

/** A quota with the further facts that some header formats have. */
export interface StatedQuota extends ApiQuota {
  /** Identifies the quota in later responses, to observe how it refills. Absent if its reset is taken as exact. */
  readonly id?: string | undefined;
  /** The size of the whole quota. If the headers lack it, it is absent, 0 or NaN. */
  readonly limit?: number;
}
