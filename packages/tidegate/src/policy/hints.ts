// Hints: an internal third argument of `check` and `reserve`, with which our own callers describe how they wait. The
// public `Limiter` does not show it. Middlewares bound their wait for a busy store, and the jobs of schedule() take
// turns at a key. See docs/design/calls.md.

/** The hints that middlewares pass to `check` and `reserve`. */
export interface QueueHints {
  /** How long the call may wait for a busy store, unless its timeout is longer. Default: the limiter's time. */
  readonly maxQueueMs?: number | undefined;
}

/** For an incoming request. It holds memory while it waits, and its client soon gives up. */
export const SHORT_QUEUE: QueueHints = { maxQueueMs: 500 };

/** The hints that schedule() and the client of the service pass to `reserve`. */
export interface ReserveHints extends QueueHints {
  /** The caller waits after a denial, which therefore starts no block. It takes turns with other callers that wait. */
  readonly waiter?: WaiterHint | undefined;
  /**
   * The caller asks again if only permits are lacking. Such a denial is `provisional`: it starts no block, and is
   * not reported.
   */
  readonly awaitsPermit?: boolean | undefined;
  /** Replaces a random id, so that a client can end a reservation whose answer is lost. It is never repeated. */
  readonly newId?: string | undefined;
}

/**
 * Describes a waiter: a request that tries again after each denial, until it gets its turn. For fairness between nodes,
 * a store records the oldest waiter of each key, and younger ones yield to it. That record is its "position".
 */
export interface WaiterHint {
  /** Identifies the limiter, not the request: a limiter keeps the order of its own requests by itself. */
  readonly id: string;
  /** Its age, by which waiters are ordered. */
  readonly waitedMs: number;
  /** For each request of the call: how long the store should keep its position after a denial; 0 for not at all. */
  readonly keepMs: readonly number[];
  /** The time since its first denial, if it had one. */
  readonly deniedMs?: number | undefined;
  /** The `limitName` of its last denial. It then keeps a position only at the limits with that unit. */
  readonly waitsFor?: string | undefined;
  /** How much longer it may wait. Default: for ever. */
  readonly leftMs?: number | undefined;

  // Only a waiter that has given up behind others has these two. Its call takes nothing, and reports a denial.

  /** The name of the limit for which the others wait. */
  readonly deniedBy?: string | undefined;
  /** The time until its turn would have come. */
  readonly turnMs?: number | undefined;
}

/** Returns the hint of a waiter that has given up. Its id has no effect, but the service rejects an empty one. */
export function createGivenUpHint(deniedBy: string, turnMs: number): WaiterHint {
  return { id: "-", waitedMs: 0, keepMs: [], deniedBy, turnMs };
}

/**
 * A waiter yields to an older one only if that is older by this much, or has been denied for this long. Strict turns
 * would leave permits idle after each job.
 */
export const HEAD_START_MS = 250;
/** A store keeps a position this much longer than `keepMs`, because the next call may be delayed. */
export const LATE_MS = 250;
/** The longest time between two tries for which a waiter can keep its position. */
export const MAX_KEEP_MS = 10_000;
