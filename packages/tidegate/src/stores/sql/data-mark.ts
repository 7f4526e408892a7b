// Notices if a database has lost committed rows. Each store numbers its commits in a row of its own. If that row is
// gone or has an earlier number, the counts of the same commits are gone too.

import { createSystemId } from "../../runtime/system.ts";
import { MARK, type RowChange } from "../rows/row-batch.ts";

/** Shortest time between two marks. A loss of no more than this span can go unnoticed. */
const EVERY_US = 10_000;
/** The same while there are only checks of short limits. A mark would make each of them wait for the disk. */
const SHORT_EVERY_US = 1_000_000;
/** A mark lasts for one to two days, and its expiry changes once a day. */
const DAY_S = 86_400;

export class DataMark {
  readonly name = MARK + createSystemId();
  #committed: RowChange | undefined;
  #committedAt = Number.NEGATIVE_INFINITY;

  /** @param at on the steady clock of this process. */
  isDue(at: number, hasDurableCall: boolean): boolean {
    return at - this.#committedAt >= (hasDurableCall ? EVERY_US : SHORT_EVERY_US);
  }

  /** Whether the rows lack the last mark. Returns true once for each loss. */
  findLoss(stored: ReadonlyMap<string, string>, now: number): boolean {
    const last = this.#committed;
    if (last === undefined || now / 1_000_000 >= last.expires) return false;
    // A higher number is from a commit whose answer was lost.
    if (Number(stored.get(this.name)) >= Number(last.text)) return false;
    this.#committed = undefined;
    return true;
  }

  /** Returns the mark for the next commit. */
  next(stored: ReadonlyMap<string, string>, now: number): RowChange {
    const expires = DAY_S * (Math.floor(now / 1_000_000 / DAY_S) + 2);
    return { name: this.name, text: `${(Number(stored.get(this.name)) || 0) + 1}`, expires };
  }

  confirm(mark: RowChange, at: number): void {
    this.#committed = mark;
    this.#committedAt = at;
  }
}
