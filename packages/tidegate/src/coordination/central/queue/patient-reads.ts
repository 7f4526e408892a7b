// Runs reads that are not urgent, such as those of `usage`. Only a few are in flight at once, so that even a large
// batch cannot overload the store's queue. A read changes nothing, so it is retried if it gets no answer.

import { isUnavailable } from "../../../errors.ts";

const MAX_IN_FLIGHT = 100;
const MAX_TRIES = 3;

/** A semaphore with MAX_IN_FLIGHT slots, which reads get in the order of their arrival. */
export class PatientReads {
  #inFlight = 0;
  /** Each function starts a waiting read. Those before `#head` have been called already. */
  readonly #waiting: (() => void)[] = [];
  #head = 0;

  /** @throws the error of the last try. */
  async read<Result>(send: () => Promise<Result>): Promise<Result> {
    if (this.#inFlight < MAX_IN_FLIGHT) {
      this.#inFlight += 1;
    } else {
      // A finished read hands its slot over, so the count stays the same.
      await new Promise<void>((start) => this.#waiting.push(start));
    }

    try {
      for (let tries = 1; ; tries += 1) {
        try {
          return await send();
        } catch (error) {
          const mayRetry = isUnavailable(error) && tries < MAX_TRIES;
          if (!mayRetry) throw error;
        }
      }
    } finally {
      this.#releaseSlot();
    }
  }

  #releaseSlot(): void {
    const startNext = this.#dequeue();
    if (startNext === undefined) this.#inFlight -= 1;
    else startNext();
  }

  /** Like shift(), which would copy a long list each time. This copies it only once half of it is used up. */
  #dequeue(): (() => void) | undefined {
    const next = this.#waiting[this.#head];
    if (next === undefined) return undefined;

    this.#head += 1;
    if (2 * this.#head >= this.#waiting.length) {
      this.#waiting.splice(0, this.#head);
      this.#head = 0;
    }
    return next;
  }
}
