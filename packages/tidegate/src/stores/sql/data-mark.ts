// Notices if a database has lost committed rows, as after the restore of a backup. Each store keeps a counter in a row
// of its own, the mark, and raises it together with the counts that it commits. If that row is later gone or has a
// lower number, those counts are gone too.

import { SECOND_US } from "../../platform/time-units.ts";
import { createSystemId } from "../../runtime/system.ts";
import { MARK_PREFIX, type RowChange, type StoredRows } from "../rows/row-calls.ts";

/** Shortest time between two marks. A loss of no more than this span can go unnoticed. */
const INTERVAL_US = 10_000;
/** The same for commits that would not otherwise wait for the disk. A mark makes them wait, so it is rarer. */
const NON_DURABLE_INTERVAL_US = 1_000_000;
const DAY_S = 86_400;

export class DataMark {
  /** The name of the row. */
  readonly name = MARK_PREFIX + createSystemId();
  #committed: RowChange | undefined;
  /** In microseconds, on the steady clock of this process. */
  #committedAt = Number.NEGATIVE_INFINITY;

  /** Whether a transaction that starts at this instant of the steady clock should check and raise the mark. */
  isDue(startedAt: number, { hasDurableCall }: { hasDurableCall: boolean }): boolean {
    const intervalUs = hasDurableCall ? INTERVAL_US : NON_DURABLE_INTERVAL_US;
    return startedAt - this.#committedAt >= intervalUs;
  }

  /** Whether the rows lack the last committed mark, although it has not expired. */
  isLost(stored: StoredRows, databaseNowUs: number): boolean {
    const last = this.#committed;
    if (last === undefined || databaseNowUs / SECOND_US >= last.expires) return false;

    // A higher number is no loss: it is from a commit whose answer did not reach us.
    return this.#storedNumber(stored) < Number(last.text);
  }

  /** Forgets the last mark, so that its loss is reported only once. */
  forget(): void {
    this.#committed = undefined;
  }

  /** Returns the row for the next commit. It lasts for one to two days, so that its expiry changes only once a day. */
  next(stored: StoredRows, databaseNowUs: number): RowChange {
    const today = Math.floor(databaseNowUs / SECOND_US / DAY_S);
    const text = `${this.#storedNumber(stored) + 1}`;
    return { name: this.name, text, expires: DAY_S * (today + 2) };
  }

  /** Call it when a row from next() has been committed. */
  confirm(mark: RowChange, startedAt: number): void {
    this.#committed = mark;
    this.#committedAt = startedAt;
  }

  #storedNumber(stored: StoredRows): number {
    return Number(stored.get(this.name)) || 0;
  }
}
