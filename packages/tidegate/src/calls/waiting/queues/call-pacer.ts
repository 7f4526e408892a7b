// Times the calls of one wait queue of schedule(), so that each reaches the store just when a bucket has room for it.
//
// A wait counts from the sending of a call. For example, a bucket allows one job every 100 ms, and the store is 20 ms
// away. If each job waited 100 ms after the last answer, jobs would start 120 ms apart. So it waits only 80 ms.

import type { Reply } from "./calls-in-flight.ts";

/** A queue follows the pace of its last denial for this long. The next denial then shows a changed rate. */
const PACE_VALID_US = 1_000_000;
/**
 * A leaky bucket gives each job a slot, which is its time to start. A fast one allows a job up to 5 ms before that. So
 * if a round trip takes no longer, even a job whose call came too early can ask again in time.
 */
const HARMLESS_ROUND_TRIP_US = 5_000;

export class CallPacer {
  /** The time in which the bucket gains one unit, from the last denial. */
  #pace: { readonly unitUs: number; readonly validUntilUs: number } | undefined;
  /** When the next call should leave. */
  #nextCallUs = 0;
  #roundTripUs = Number.POSITIVE_INFINITY;

  /** The duration of the last call; Infinity before the first. */
  get roundTripUs(): number {
    return this.#roundTripUs;
  }

  /** Records that the bucket gains one unit every `unitUs`, as the denial of a call sent at `askedUs` has shown. */
  setPace(unitUs: number, askedUs: number): void {
    this.#pace = { unitUs, validUntilUs: askedUs + PACE_VALID_US };
  }

  /** Plans the next call, after the reply to a job with this cost. */
  planNextCall({ answer, askedUs, answeredUs }: Reply, cost: number): void {
    const pace = this.#pace;
    const unitUs = pace !== undefined && answeredUs < pace.validUntilUs ? pace.unitUs : 0;
    const waitUs = answer.allowed ? cost * unitUs : 1_000 * answer.retryAfterMs!;

    // If this call was slow by chance, its round trip would make the next one early. Use the shorter of the last two.
    const roundTripUs = answeredUs - askedUs;
    this.#nextCallUs = answeredUs + waitUs - Math.min(roundTripUs, this.#roundTripUs);
    this.#roundTripUs = roundTripUs;
  }

  /** Negative if the planned call is overdue. */
  msUntilNextCall(nowUs: number): number {
    return (this.#nextCallUs - nowUs) / 1_000;
  }

  /**
   * Returns how many milliseconds the head of the queue should hold back its call. An early call is usually harmless.
   * But if its denial would return only after the planned call is due, the job would miss its slot.
   */
  holdBackMs(nowUs: number): number {
    if (this.#roundTripUs <= HARMLESS_ROUND_TRIP_US) return 0;

    const earlyUs = this.#nextCallUs - nowUs;
    const wouldMissSlot = earlyUs > 0 && earlyUs < this.#roundTripUs;
    return wouldMissSlot ? Math.ceil(earlyUs / 1_000) : 0;
  }
}
