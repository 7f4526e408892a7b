// Appends pages to the table of counts. Making a page blocks requests, so pages are made in short slices of time, and
// the event loop runs while each slice is written.

import { createPause, nextTick, type Timers } from "tidegate-control/base";
import { type Database, type Statement, setMeta } from "../database/database.ts";
import type { CountsClock } from "./counts-clock.ts";

export type Pages = Generator<string, void>;

/** The usual length of a slice. Under overload it grows with the ticks, or saves would fall behind. */
const SLICE_MS = 3;
/** Counts are synced and moved from the log into the main file this often. */
const SYNC_EVERY_MS = 5_000;
/** An idle service records the time this often, so that its next start can notice a wrong clock. */
const IDLE_MS = 60_000;

const INSERT = "REPLACE INTO counts SELECT id, crc32(page), page FROM (SELECT ? AS id, ? AS page)";

export interface AppenderOptions {
  readonly database: Database;
  readonly timers: Timers;
  readonly clock: CountsClock;
}

export class PageAppender {
  /** The id of the last row, including those that are still unwritten. */
  lastId = 0;
  /** These statements stay if a write fails, so the next one repeats them. */
  unwritten: Statement[] = [];
  readonly #options: AppenderOptions;
  readonly #pause: () => Promise<number>;
  /** The time that was saved with the last write. */
  #stampedMs = 0;
  /** Infinite while all writes are synced. */
  #syncAtMs = Infinity;
  /** The part of a recent tick that background work may take. */
  #shareMs = 0;

  constructor(options: AppenderOptions) {
    this.#options = options;
    this.#pause = createPause(options.timers);
  }

  /** Takes pages for one slice of time, and at least one. Call flush() next. */
  addSlice(pages: Pages, shares = 1): { isDone: boolean; bytes: number } {
    const { timers } = this.#options;
    const endMs = timers.now() + Math.max(SLICE_MS, shares * this.#shareMs);
    let bytes = 0;
    do {
      const page = pages.next();
      if (page.done) return { isDone: true, bytes };
      this.lastId += 1;
      this.unwritten.push([INSERT, this.lastId, page.value]);
      bytes += page.value.length;
    } while (timers.now() < endMs);
    return { isDone: false, bytes };
  }

  /** Writes the statements, together with the present time. */
  async flush(): Promise<void> {
    const { timers, database, clock } = this.#options;
    const times = clock.stamp();
    const syncs = timers.now() >= this.#syncAtMs;
    const isIdle =
      !syncs && this.unwritten.length === 0 && Math.abs(times.savedMs - this.#stampedMs) < IDLE_MS;
    const statements = isIdle ? [] : [...this.unwritten, setMeta("times", times)];
    const written = syncs ? database.writeDurably(...statements) : database.write(...statements);
    // The pause measures one tick of the event loop, which sets the length of the next slice. It must not include the
    // wait for the disk. We also resume only at the end of a tick, or the next pause would measure just a part of one.
    [this.#shareMs] = await Promise.all([this.#pause(), written.then(() => nextTick(timers))]);
    this.unwritten = [];
    if (isIdle) return;
    this.#stampedMs = times.savedMs;
    this.#syncAtMs = syncs ? Infinity : Math.min(this.#syncAtMs, timers.now() + SYNC_EVERY_MS);
  }
}
