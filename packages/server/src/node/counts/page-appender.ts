// Appends pages to the table of counts. Making a page blocks requests, so pages are made in short slices of time, and
// the event loop runs while each slice is written.

import type { Timers } from "tidegate-control/base";
import { type Database, type Statement, setMeta } from "../database/database.ts";
import type { CountsClock } from "./counts-clock.ts";
import { SliceBudget } from "./slice-budget.ts";

/** Each page is the text of one row, with the counts of many keys. */
export type Pages = Generator<string, void>;

/** The pages that were made in one slice of time. */
export interface Slice {
  /** Whether no pages remain. */
  readonly isDone: boolean;
  readonly bytes: number;
}

/** Counts are synced and moved from the log into the main file this often. */
const SYNC_EVERY_MS = 5_000;
/** An idle service records the time this often, so that its next start can notice a wrong clock. */
const IDLE_MS = 60_000;

/** The subquery names the page, so that it is sent only once for both columns. */
const INSERT = "REPLACE INTO counts SELECT id, crc32(page), page FROM (SELECT ? AS id, ? AS page)";

export interface AppenderOptions {
  readonly database: Database;
  readonly timers: Timers;
  readonly clock: CountsClock;
}

export class PageAppender {
  #lastId = 0;
  /** These statements stay if a write fails, so the next one repeats them. */
  #unwritten: Statement[] = [];
  readonly #options: AppenderOptions;
  /** It measures the load of the event loop during each write, and sets the length of the next slice by that. */
  readonly #budget: SliceBudget;
  /** The time that was saved with the last write. */
  #stampedMs = 0;
  /** When a durable write is due. Undefined if nothing has been written since the last one. */
  #syncAtMs: number | undefined;

  constructor(options: AppenderOptions) {
    this.#options = options;
    this.#budget = new SliceBudget(options.timers);
  }

  /** The id of the last row, including those that are still unwritten. */
  get lastId(): number {
    return this.#lastId;
  }

  get hasUnwritten(): boolean {
    return this.#unwritten.length > 0;
  }

  continueAfter(lastId: number): void {
    this.#lastId = lastId;
  }

  /** Adds a statement to the next flush(). */
  add(statement: Statement): void {
    this.#unwritten.push(statement);
  }

  /**
   * Adds pages to the next flush() for one slice of time, and at least one.
   * @param lengthFactor makes the slice longer than usual, for urgent pages.
   */
  addSlice(pages: Pages, lengthFactor = 1): Slice {
    const { timers } = this.#options;
    const endMs = timers.now() + this.#budget.sliceMs(lengthFactor);

    let bytes = 0;
    do {
      const page = pages.next();
      if (page.done) return { isDone: true, bytes };

      this.#lastId += 1;
      this.add([INSERT, this.#lastId, page.value]);
      bytes += page.value.length;
    } while (timers.now() < endMs);
    return { isDone: false, bytes };
  }

  /** Writes the statements, together with the present time. */
  async flush(): Promise<void> {
    const { timers, database, clock } = this.#options;
    const times = clock.stamp();
    const nowMs = timers.now();
    const isSyncDue = this.#syncAtMs !== undefined && nowMs >= this.#syncAtMs;
    const isStampRecent = Math.abs(times.savedMs - this.#stampedMs) < IDLE_MS;

    if (!this.hasUnwritten && !isSyncDue && isStampRecent) {
      // An empty write still makes the database check whether its file was deleted or replaced.
      await this.#budget.measureDuring(database.write());
      return;
    }

    const statements = [...this.#unwritten, setMeta("times", times)];
    await this.#budget.measureDuring(
      isSyncDue ? database.writeDurably(...statements) : database.write(...statements),
    );

    this.#unwritten = [];
    this.#stampedMs = times.savedMs;
    this.#syncAtMs = isSyncDue ? undefined : this.#nextSyncMs();
  }

  /** The oldest write that is not durable yet decides. */
  #nextSyncMs(): number {
    const latestMs = this.#options.timers.now() + SYNC_EVERY_MS;
    return Math.min(this.#syncAtMs ?? latestMs, latestMs);
  }
}
