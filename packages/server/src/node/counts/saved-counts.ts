// Keeps the counts of a service without Redis in its database: docs/design/saved-counts.md. A row has a page
// of keys, and overrides earlier rows. The changed keys are added twice a second. When the rows have doubled, a
// snapshot replaces them.

import type { Clock } from "tidegate";
import { messageOf } from "tidegate/internal/options";
import { type SavedLines, SavedStore } from "tidegate/internal/service";
import {
  createPause,
  type Logger,
  nextTick,
  type Timers,
  withoutOverlap,
} from "tidegate-control/base";
import { type Database, remedyFor, type Statement, setMeta } from "../database/database.ts";
import { CountsClock, type SaveTimes } from "./counts-clock.ts";

export interface CountsOptions {
  readonly database: Database;
  readonly maxBytes: number | undefined;
  readonly clock?: Clock | undefined;
  readonly timers: Timers;
  readonly logger: Logger;
}

/** The parts of the node that open after the counts. */
interface CountsWatcher {
  isStopping(): boolean;
  /** Receives all current problems. */
  report(problems: readonly string[]): void;
}

type Pages = Generator<string, void>;

/** Half of the second that a crash may lose. The other half is for the write. */
export const SAVE_EVERY_MS = 500;
/** The longest time for which pages delay requests, besides one page, unless ticks of the event loop are long. */
const SLICE_MS = 3;
/** Changes that may be this old are saved with a multiple of the usual share of a tick. */
const LATE_MS = 700;
const LATE_SHARES = 6;
/** Spares small stores a snapshot every few seconds. */
const MIN_GROWTH_BYTES = 8 * 2 ** 20;
/** Counts are synced and moved from the log into the main file this often. */
const SYNC_EVERY_MS = 5_000;
/** An idle service records the time this often. */
const IDLE_MS = 60_000;
/** Damage or a wrong clock is shown as a problem for this long. */
const DAMAGE_SHOWN_MS = 3_600_000;

const INSERT = "REPLACE INTO counts SELECT id, crc32(page), page FROM (SELECT ? AS id, ? AS page)";

/** Starts the pages of gossip. Those of the store are JSON. */
export const GOSSIP = "g";

/** Passes on each page that is intact. Returns the id of the last row, and the first fault. */
export async function readCounts(database: Database, read: (page: string) => void) {
  type Row = { id: number; page: string; isIntact: number };
  const select = "SELECT id, page, checksum = crc32(page) AS isIntact FROM counts WHERE";
  let fault: string | undefined;
  let lastId = 0;
  async function readToDamage(where: string, id: number, rows: Row[] = []): Promise<Row[]> {
    const [row] = await database.read<Row>(`${select} ${where} LIMIT 1`, id).catch(() => []);
    if (!row) return rows;
    rows.push(row);
    return readToDamage(where, row.id, rows);
  }
  const readNext = () =>
    database.read<Row>(`${select} id > ? ORDER BY id LIMIT 64`, lastId).catch(async (error) => {
      fault ??= messageOf(error);
      // SQLite cannot step over a damaged page, so this approaches it from both ends.
      const before = await readToDamage("id > ? ORDER BY id", lastId);
      const after = await readToDamage("id < ? ORDER BY id DESC", Infinity);
      return [...before, ...after.reverse()].filter(({ id }) => id > lastId);
    });
  for (let rows = await readNext(); rows.length > 0; ) {
    lastId = rows.at(-1)!.id;
    const next = readNext();
    for (const { id, page, isIntact } of rows) {
      try {
        if (!isIntact) throw new Error("its checksum is wrong");
        read(page);
      } catch (error) {
        fault ??= `row ${id} cannot be read: ${messageOf(error)}`;
      }
    }
    rows = await next;
  }
  return { lastId, fault };
}

export class SavedCounts {
  readonly store: SavedStore;
  readonly clock: CountsClock;
  readonly #options: CountsOptions;
  readonly #pause: () => Promise<number>;
  #fault: string | undefined;
  #gossip: SavedLines | undefined;
  /** The saved lines of gossip, until it opens. */
  #gossipLines: string[] = [];
  #watcher: CountsWatcher | undefined;
  #startMs = 0;
  #stopTimer: (() => void) | undefined;
  /** The statements and pages that are still to be written. They stay if a write fails. */
  #pending: Statement[] = [];
  #changes: Pages | undefined;
  #snapshot: Pages | undefined;
  #lastId = 0;
  /** The last snapshot: the database that has it, the row before it, and its size. */
  #base = { generation: -1, afterId: 0, bytes: 0 };
  #changedBytes = 0;
  /** All changes before this time are saved. */
  #savedMs = 0;
  #stampedMs = 0;
  /** Infinite while all writes are synced. */
  #syncAtMs = Infinity;
  /** The result of the last pause. */
  #shareMs = 0;

  constructor(options: CountsOptions) {
    this.#options = options;
    this.#pause = createPause(options.timers);
    this.clock = new CountsClock(options.clock);
    this.store = new SavedStore({ maxBytes: options.maxBytes, clock: this.clock });
  }

  /** Why the loaded counts are incomplete; undefined if there is no sign of that. */
  get loss(): string | undefined {
    return this.#fault === undefined ? this.#options.database.loss : "the database is damaged";
  }

  /** Loads all that can be read. No fault of the disk makes it fail. */
  async load(): Promise<void> {
    const { database, logger } = this.#options;
    await this.#compareClock();
    const reader = this.store.reader();
    const { lastId, fault } = await readCounts(database, (page) => {
      if (page.startsWith(GOSSIP)) this.#gossipLines.push(page.slice(GOSSIP.length));
      else reader.read(page);
    });
    this.#lastId = lastId;
    this.#fault = fault;
    if (fault !== undefined) await database.copy(".damaged").catch(() => undefined);
    // The keys of gossip are read later.
    const keys = this.#gossipLines.length > 0 ? undefined : this.store.size;
    if (lastId > 0) logger.info({ file: database.path, keys }, "loaded the counts");
  }

  /** A date that is too late looks like a long stop, and the next snapshot drops the counts that have expired. */
  async #compareClock(): Promise<void> {
    const { database, logger } = this.#options;
    const times = await database.readMeta<SaveTimes>("times").catch(() => undefined);
    const longStop = times && this.clock.beginLoad(times);
    if (longStop === undefined) return;
    const remedy = await database.copy(".backup").then(
      (backup) => `stop the service, correct the clock, and copy ${backup} to ${database.path}`,
      (error) =>
        `correct it, and restore your own backup, because the service could not make one (${messageOf(error)})`,
    );
    logger.warn({}, `${longStop}, so some may have expired; if the clock is wrong, ${remedy}`);
  }

  /** Saves the counts of gossip too. Returns those that were loaded. */
  addGossip(lines: SavedLines): string[] {
    this.#gossip = lines;
    return this.#gossipLines;
  }

  /** Begins to save. */
  start(watcher: CountsWatcher): void {
    const { timers, database } = this.#options;
    this.#gossipLines = [];
    this.clock.endLoad();
    this.#watcher = watcher;
    this.#startMs = timers.now();
    // Rows that could not be read must not override the new ones.
    if (this.#fault) this.#pending.push(["DELETE FROM counts WHERE id > ?", this.#lastId]);
    let wasStopping = false;
    this.#stopTimer = timers.every(SAVE_EVERY_MS, () => {
      const isStopping = watcher.isStopping();
      if (isStopping && !wasStopping) void database.setOwner({ isStopping });
      wasStopping = isStopping;
      return this.save();
    });
    this.#report();
  }

  /** Saves the changes so far, or joins the save that is in flight. Reports a failure, and never rejects. */
  readonly save = withoutOverlap(() =>
    this.#write().then(
      () => this.#report(),
      (error) => this.#report(error),
    ),
  );

  /** Call it after the last request. */
  async close(): Promise<void> {
    // The first call may join a save that began before the last request, and the second may finish a failed one.
    if (this.#watcher) await this.save().then(this.save).then(this.save);
    this.#stopTimer?.();
  }

  async #write(): Promise<void> {
    const { timers, database } = this.#options;
    // New pages would pile up on a full disk.
    if (this.#pending.length > 0) await this.#flush();
    // The changes take turns with the snapshot, so that a crash during a long one loses no more.
    do {
      this.#beginSnapshotIfDue();
      await this.#writeChanges();
      const endMs = timers.now() + SAVE_EVERY_MS / 2;
      while (this.#snapshot && timers.now() < endMs) await this.#writeSnapshot();
    } while (this.#snapshot || this.#base.generation !== database.generation);
  }

  #beginSnapshotIfDue(): void {
    const { generation } = this.#options.database;
    const hasDoubled = this.#changedBytes > this.#base.bytes + MIN_GROWTH_BYTES;
    const isDue = hasDoubled || this.store.needsSnapshot || this.#gossip?.needsSnapshot;
    if (generation === this.#base.generation && (this.#snapshot || !isDue)) return;
    this.#snapshot = this.#pages("snapshot");
    this.#base = { generation, afterId: this.#lastId, bytes: 0 };
    this.#changedBytes = 0;
  }

  async #writeChanges(): Promise<void> {
    const { timers } = this.#options;
    const startMs = timers.now();
    this.#changes ??= this.#pages("changes");
    while (this.#changes) {
      const shares = timers.now() - this.#savedMs < LATE_MS ? 1 : LATE_SHARES;
      const { isDone, bytes } = this.#addSlice(this.#changes, shares);
      this.#changedBytes += bytes;
      if (isDone) this.#changes = undefined;
      await this.#flush();
    }
    this.#savedMs = startMs;
  }

  async #writeSnapshot(): Promise<void> {
    const { isDone, bytes } = this.#addSlice(this.#snapshot!);
    this.#base.bytes += bytes;
    if (isDone) {
      // Keys that the snapshot has left to the changes must be saved too.
      await this.#writeChanges();
      this.#pending.push(["DELETE FROM counts WHERE id <= ?", this.#base.afterId]);
      this.#snapshot = undefined;
    }
    await this.#flush();
  }

  *#pages(kind: "snapshot" | "changes"): Pages {
    yield* this.store[kind]();
    for (const line of this.#gossip?.[kind]() ?? []) yield GOSSIP + line;
  }

  #addSlice(pages: Pages, shares = 1): { isDone: boolean; bytes: number } {
    const { timers } = this.#options;
    const endMs = timers.now() + Math.max(SLICE_MS, shares * this.#shareMs);
    let bytes = 0;
    do {
      const page = pages.next();
      if (page.done) return { isDone: true, bytes };
      this.#lastId += 1;
      this.#pending.push([INSERT, this.#lastId, page.value]);
      bytes += page.value.length;
    } while (timers.now() < endMs);
    return { isDone: false, bytes };
  }

  /** Waits for the disk. The next slice depends only on the length of a tick: a slow disk must not delay requests. */
  async #flush(): Promise<void> {
    const { timers, database } = this.#options;
    const times = this.clock.stamp();
    const syncs = timers.now() >= this.#syncAtMs;
    const isIdle =
      !syncs && this.#pending.length === 0 && Math.abs(times.savedMs - this.#stampedMs) < IDLE_MS;
    const statements = isIdle ? [] : [...this.#pending, setMeta("times", times)];
    const written = syncs ? database.writeDurably(...statements) : database.write(...statements);
    // It goes on at the end of a tick, so that the next pause is a whole one.
    [this.#shareMs] = await Promise.all([this.#pause(), written.then(() => nextTick(timers))]);
    this.#pending = [];
    if (isIdle) return;
    this.#stampedMs = times.savedMs;
    this.#syncAtMs = syncs ? Infinity : Math.min(this.#syncAtMs, timers.now() + SYNC_EVERY_MS);
  }

  #report(failure?: unknown): void {
    const { timers, database } = this.#options;
    const isRecent = timers.now() - this.#startMs < DAMAGE_SHOWN_MS;
    const problems: string[] = [];
    if (failure !== undefined)
      problems.push(
        `the counts cannot be saved in ${database.path} (${messageOf(failure)}), so a restart would lose them; ` +
          `${remedyFor(failure)}, or set data.counts to false`,
      );
    if (isRecent && this.#fault)
      problems.push(
        `some counts may be lost, because ${database.path} is damaged (${this.#fault}); the rest was loaded, and a ` +
          "copy of the file was kept with the suffix .damaged",
      );
    if (isRecent && this.clock.problem) problems.push(this.clock.problem);
    this.#watcher?.report(problems);
  }
}
