// Runs reads that are not urgent, such as those of `usage`. Only a few are in flight at once, so that even a large
// batch cannot overload the queue. A read changes nothing, so it is retried if it gets no answer.

import { isUnavailable } from "../../../errors.ts";

const IN_FLIGHT = 100;
const TRIES = 3;

export class PatientReads {
  #inFlight = 0;
  /** Each is called when its read may begin. */
  readonly #waiting: (() => void)[] = [];
  #next = 0;

  /** @throws the error of the last try. */
  async read<Result>(send: () => Promise<Result>): Promise<Result> {
    if (this.#inFlight < IN_FLIGHT) this.#inFlight += 1;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      for (let tries = 1; ; tries += 1) {
        try {
          return await send();
        } catch (error) {
          if (tries === TRIES || !isUnavailable(error)) throw error;
        }
      }
    } finally {
      this.#passOn();
    }
  }

  #passOn(): void {
    const next = this.#waiting[this.#next];
    if (next === undefined) this.#inFlight -= 1;
    else this.#next += 1;
    // shift() would copy a long list each time.
    if (2 * this.#next >= this.#waiting.length) {
      this.#waiting.splice(0, this.#next);
      this.#next = 0;
    }
    next?.();
  }
}
