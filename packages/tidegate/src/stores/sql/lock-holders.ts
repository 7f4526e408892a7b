// Tells a busy row from a stuck one. Nodes that take turns hold a row in ever new transactions, and none of those lasts
// longer than TRANSACTION_MS. A transaction that stays open is an outage for the keys that it holds.

import { KeyUnavailableError } from "../../errors.ts";
import { setNewest } from "../../platform/collections.ts";
import { TRANSACTION_MS } from "./row-database.ts";

/** More than a database has sessions. */
const MAX_HOLDERS = 1_024;

export class LockHolders {
  /** By id: when a transaction was first found with a row. The one that was found last stands last. */
  readonly #firstSeen = new Map<string, number>();

  /**
   * Returns an error for each row that is stuck.
   * @param holders the id of a transaction by row, read between `from` and `to`, in microseconds.
   */
  findStuck(holders: ReadonlyMap<string, string>, from: number, to: number): Map<string, Error> {
    const errors = new Map<string, Error>();
    for (const [row, id] of holders) {
      const since = this.#firstSeen.get(id) ?? to;
      setNewest(this.#firstSeen, id, since, MAX_HOLDERS);
      if (from - since < 1_000 * TRANSACTION_MS) continue;
      const remedy = "find it by backend_xid in pg_stat_activity, and end it";
      const message = `transaction ${id} keeps the row of a key locked; ${remedy}`;
      errors.set(row, new KeyUnavailableError(message));
    }
    return errors;
  }
}
