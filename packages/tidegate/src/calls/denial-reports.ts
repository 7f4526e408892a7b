// Lets a limiter report the unreached thresholds of a denied key once in a period. A denial writes nothing, so the
// store cannot do that. See docs/decisions/0082-thresholds.md.

import {
  type Decision,
  type StoreDecision,
  withCrossed,
  withoutStoreFields,
} from "../decisions/decision.ts";
import { ownCopy } from "../policy/counted-key.ts";
import type { Crossing } from "../policy/crossings.ts";

/** Maximum size of each half of the reports, and the size of an entry besides its characters, in bytes. */
const HALF_BYTES = 2 ** 21;
const ENTRY_BYTES = 80;

export class DenialReports {
  /** When the younger half is full, the older one is dropped. A key that is still denied moves to the younger one. */
  #young = new Set<string>();
  #old = new Set<string>();
  #youngBytes = 0;

  /** Moves the unreached thresholds of a decision to `crossed`, except for those that were reported before. */
  report(decision: StoreDecision): Decision {
    if (decision.unreached === undefined) return decision;
    const added = decision.unreached.filter((crossing) => this.#add(crossing));
    return withCrossed(withoutStoreFields(decision), [...(decision.crossed ?? []), ...added]);
  }

  /** Returns whether the crossing is new. */
  #add({ policy, key, limitName, limit, threshold, periodStart }: Crossing): boolean {
    const name = `${policy} ${limitName} ${limit} ${threshold} ${periodStart} ${key}`;
    if (this.#young.has(name)) return false;
    const isNew = !this.#old.has(name);
    if (this.#youngBytes >= HALF_BYTES) {
      this.#old = this.#young;
      this.#young = new Set();
      this.#youngBytes = 0;
    }
    this.#young.add(ownCopy(name));
    this.#youngBytes += ENTRY_BYTES + 2 * name.length;
    return isNew;
  }
}
