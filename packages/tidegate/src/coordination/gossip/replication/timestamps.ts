// Each gossip message has a timestamp, which its answer echoes. The echo shows that the answer is no replay from an
// earlier run, and gives a time before which it cannot have been written.
//
// The ages in an answer are counted from that time. Counted from its arrival, slow messages would look too recent, and
// a node that has stopped would never count as unreachable.

import type { NodeContext } from "../counts/node-context.ts";
import { NEVER } from "./replica.ts";

/** The range of the random origin: 142 years, so that the timestamps of two runs practically never overlap. */
const ORIGIN_RANGE_US = 2 ** 52;

export class Timestamps {
  readonly #steady: () => number;
  readonly #startedAt: number;
  /** The time of the timestamp 0. It is before the start, so 0 is never valid, and can mean "no echo". */
  readonly #origin: number;

  constructor({ steady, random }: NodeContext) {
    this.#steady = steady;
    this.#startedAt = steady();
    this.#origin = this.#startedAt - Math.floor(random.next() * ORIGIN_RANGE_US) - 1;
  }

  /** Returns the timestamp for a time of the steady clock. */
  encode(time: number): number {
    return Math.floor(time - this.#origin);
  }

  /** Returns the time of a timestamp, or NEVER if this run cannot have written it. */
  decode(timestamp: number): number {
    const time = this.#origin + timestamp;
    const isValid = time >= this.#startedAt && time <= this.#steady();
    return isValid ? time : NEVER;
  }
}
