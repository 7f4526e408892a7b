// The traces of each key's resets. Few keys are ever reset, so these are kept beside the keys' records instead of in
// them. An entry goes when its record is garbage-collected.

import type { CountedKey } from "./counted-key.ts";
import { type Cut, mergeCuts } from "./cut.ts";

export class ResetHistory {
  readonly #cuts = new WeakMap<CountedKey, Cut>();
  readonly #appliedAt = new WeakMap<CountedKey, number>();

  /** Returns the totals that all resets of a key have cleared; undefined if it has had no reset. */
  cutOf(key: CountedKey): Cut | undefined {
    return this.#cuts.get(key);
  }

  /** Call it through `CountedKeys.setReset()`, which accounts for the memory. */
  addCut(key: CountedKey, cut: Cut): void {
    this.#cuts.set(key, mergeCuts(this.cutOf(key), cut));
  }

  /** Returns when the last reset of a key was applied on this node, by the steady clock. */
  appliedAt(key: CountedKey): number | undefined {
    return this.#appliedAt.get(key);
  }

  /** Records that a reset is applied now, and drops the conclusions that were drawn from the old count. */
  markApplied(key: CountedKey, now: number): void {
    this.#appliedAt.set(key, now);
    key.forgetEstimates();
    key.active?.cancelForgiven();
  }
}
