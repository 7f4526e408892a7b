// Tells a busy row from a stuck one. Nodes that take turns hold a row in ever new transactions, and none of those lasts
// longer than TRANSACTION_MS. If the same transaction holds a row for longer, it is probably a forgotten session of
// another program. That is an outage for the keys that it holds.

import { KeyUnavailableError } from "../../errors.ts";
import { setNewest } from "../../platform/collections.ts";
import { scaleTimeout } from "../../platform/timeout-scale.ts";
import { TRANSACTION_MS } from "./row-database.ts";

/** More than a database has sessions. */
const MAX_HOLDERS = 1_024;

export class LockHolders {
  /** By the id of a transaction: when we first found it holding a row. Those not seen for longest are dropped first. */
  readonly #firstSeenAt = new Map<string, number>();

  /**
   * Records the holders, and returns an error for each row that is stuck.
   * @param holders the id of a transaction by row. They were read between the two instants.
   */
  findStuck(
    holders: ReadonlyMap<string, string>,
    readFromUs: number,
    readToUs: number,
  ): Map<string, Error> {
    const errors = new Map<string, Error>();
    for (const [row, id] of holders) {
      // We count from the end of the first read to the start of this one, so that a slow read accuses nobody.
      const firstSeenAt = this.#firstSeenAt.get(id) ?? readToUs;
      setNewest(this.#firstSeenAt, id, firstSeenAt, MAX_HOLDERS);

      const isStuck = readFromUs - firstSeenAt >= 1_000 * scaleTimeout(TRANSACTION_MS);
      if (isStuck) errors.set(row, createStuckError(id));
    }
    return errors;
  }
}

function createStuckError(id: string): Error {
  const remedy = "find it by backend_xid in pg_stat_activity, and end it";
  return new KeyUnavailableError(`transaction ${id} keeps the row of a key locked; ${remedy}`);
}
