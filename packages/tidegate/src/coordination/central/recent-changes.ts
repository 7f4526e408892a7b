// Remembers the keys that this node has just refunded or reset, so that the denial cache can ignore outdated answers.
//
// For example, a check is sent, then its key is reset, and then the check's denial arrives. If that denial were cached,
// the key would stay denied in spite of the reset.

import { ownCopy } from "../../policy/counted-key.ts";
import type { Policy } from "../../policy/policy.ts";

/** Longer than any call to the store can take. */
const MAX_FLIGHT_US = 2_000_000;

/** Keeps two generations, and drops the older one as a whole. Times are in microseconds. */
export class RecentChanges {
  readonly #generationSize: number;
  /** The time of the last change, by "policy:key". */
  #young = new Map<string, number>();
  #old = new Map<string, number>();
  #youngSince = 0;

  constructor(generationSize: number) {
    this.#generationSize = generationSize;
  }

  record(policy: Policy, key: string, now: number): void {
    const isFull = this.#young.size >= this.#generationSize;
    if (isFull || Math.abs(now - this.#youngSince) >= MAX_FLIGHT_US) {
      this.#old = this.#young;
      this.#young = new Map();
      this.#youngSince = now;
    }

    // A key that was cut out of a longer string would keep all of that string in memory.
    this.#young.set(`${policy.name}:${ownCopy(key)}`, now);
  }

  /** Whether a key has changed while a call that was sent at `sentAt` was in flight. */
  hasChangedSince(policy: Policy, key: string, sentAt: number): boolean {
    const name = `${policy.name}:${key}`;
    const changedAt = this.#young.get(name) ?? this.#old.get(name);
    if (changedAt === undefined) return false;

    // If the change seems later than any call can last, the clock was set back, and the change really came first.
    const delayUs = changedAt - sentAt;
    return delayUs >= 0 && delayUs < MAX_FLIGHT_US;
  }
}
