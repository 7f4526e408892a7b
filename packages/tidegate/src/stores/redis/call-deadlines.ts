// Gives calls a deadline on Redis' clock, after which the script does nothing. When a paused Redis resumes, it would
// otherwise charge the checks that were in flight, although their callers may have been denied long ago.
//
// The two clocks need not agree. Each reply has Redis' time, from which we get the *lag*: how far that was ahead of our
// time when we sent the call. The lag includes the way to Redis and the wait there. So a call is dropped only if it
// takes a whole timeout longer than the last one did, and never because Redis is distant or steadily slow.

import { MINUTE_US } from "../../platform/time-units.ts";
import { scaleTimeout } from "../../platform/timeout-scale.ts";
import type { Policy } from "../../policy/policy.ts";
import type { ScriptBatch } from "./protocol/batch.ts";

/** How long calls go without a deadline after one was dropped although it was in time. */
const SUSPENSION_US = MINUTE_US;

/** All instants are in microseconds, unless their name ends in "Ms". */
export class CallDeadlines {
  /** Whether the calls of a policy need a deadline. */
  isWanted: (policy: Policy) => boolean;
  /** Undefined until the first reply. */
  #lagUs: number | undefined;
  #suspendedAt = Number.NEGATIVE_INFINITY;

  constructor(isWanted: (policy: Policy) => boolean) {
    this.isWanted = isWanted;
  }

  /** Returns the deadline of a call, in milliseconds of Redis' clock; undefined if it gets none. */
  findDeadlineMs(batch: ScriptBatch, askedAt: number): number | undefined {
    if (!batch.mayBeDropped || !batch.hasPolicy(this.isWanted)) return undefined;

    // Our own clock may step back too.
    const isSuspended = Math.abs(askedAt - this.#suspendedAt) < SUSPENSION_US;
    if (this.#lagUs === undefined || isSuspended) return undefined;

    return Math.ceil((askedAt + this.#lagUs) / 1_000 + scaleTimeout(batch.timeoutMs));
  }

  recordReply(askedAt: number, redisTime: number): void {
    this.#lagUs = redisTime - askedAt;
  }

  /**
   * Call it if Redis has dropped a call whose reply still came within the timeout. Then a clock has stepped, or the
   * shards of Redis have different clocks. The latter would go on dropping calls.
   */
  suspend(now: number): void {
    this.#suspendedAt = now;
  }
}
