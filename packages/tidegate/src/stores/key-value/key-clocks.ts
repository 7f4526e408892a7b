// The database has no clock that an adapter could read, and the clocks of the nodes differ. If each node used its own,
// a bucket would refill again whenever a fast node followed a slow one.
//
// So each key has its own time, which is stored with its counts, and never runs backwards. If it is ahead of a node's
// clock, that node goes on from there at its own pace. Merely holding the time still would lock the key out, until the
// node's clock had caught up. In effect, a key follows the fastest clock that has touched it, until the key is deleted.

import { setNewest } from "../../platform/collections.ts";
import type { SteadyClock } from "../../ports/clock.ts";
import type { StoreWarnings } from "./store-warnings.ts";

/** A key that is forgotten goes on from its last write. */
const MAX_KEYS = 10_000;

/** A key that is ahead of this node's clock. Both fields are in microseconds. */
interface Lead {
  /** The key's time minus the steady clock. */
  readonly offset: number;
  /** The time of the key's last write that this node has seen. An earlier one shows that the key was deleted. */
  readonly writtenAt: number;
}

export class KeyClocks {
  readonly #clock: SteadyClock;
  readonly #warnings: StoreWarnings;
  readonly #leads = new Map<string, Lead>();

  constructor(clock: SteadyClock, warnings: StoreWarnings) {
    this.#clock = clock;
    this.#warnings = warnings;
  }

  /**
   * Returns the present time of a key, in microseconds.
   * @param writtenAt its time at its last write; 0 if it does not exist.
   */
  now(key: string, writtenAt: number): number {
    const ownNow = this.#clock.now();
    const lead = this.#leads.get(key);
    if (lead === undefined && writtenAt <= ownNow) return ownNow;

    const steady = this.#clock.steady();
    const isSameKey = lead !== undefined && writtenAt >= lead.writtenAt;
    // Calls must come after the last write, so that a reset and a take have an order.
    const keyNow = Math.max(isSameKey ? steady + lead.offset : 0, writtenAt + 1);
    if (keyNow <= ownNow) {
      this.#leads.delete(key);
      return ownNow;
    }

    this.#warnings.warnOfLead(keyNow - ownNow);
    setNewest(this.#leads, key, { offset: keyNow - steady, writtenAt }, MAX_KEYS);
    return keyNow;
  }
}
