// The counts of a service without Redis: loads them at the start, saves them twice a second, and reports any problem
// with that. See docs/design/databases.md.
//
// The order of the calls is load(), addGossip() if the node gossips, start() and close().

import type { Clock } from "tidegate";
import { messageOf } from "tidegate/internal/platform";
import { type SavedLines, SavedStore } from "tidegate/internal/service";
import { type Logger, type Timers, toIso, withoutOverlap } from "tidegate-control/base";
import { type Database, remedyFor } from "../database/database.ts";
import { CountsClock } from "./counts-clock.ts";
import { CountsWriter, SAVE_EVERY_MS } from "./counts-writer.ts";
import { GOSSIP, readCounts } from "./read-counts.ts";
import type { SaveTimes } from "./restart-plan.ts";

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

/** Damage or a wrong clock is shown as a problem for this long. */
const DAMAGE_SHOWN_MS = 3_600_000;
/** If the service seems to have been down for longer, the clock may be ahead. */
const LONG_STOP_MS = 86_400_000;
const SAVES_AT_CLOSE = 3;

export class SavedCounts {
  readonly store: SavedStore;
  readonly clock: CountsClock;
  readonly #options: CountsOptions;
  readonly #writer: CountsWriter;
  /** Why a row of counts could not be read. The database reports other kinds of loss, such as a restored backup. */
  #damage: string | undefined;
  /** The saved lines of gossip, until it opens. */
  #gossipLines: string[] = [];
  /** When a save last succeeded, or else when saving began. */
  #savedAtMs = 0;
  /** Why the last save has failed; undefined if it has succeeded. */
  #saveError: unknown;
  /** Undefined before start(). */
  #running:
    | { readonly watcher: CountsWatcher; readonly startMs: number; readonly stopTimer: () => void }
    | undefined;

  constructor(options: CountsOptions) {
    this.#options = options;
    this.clock = new CountsClock(options.clock);
    this.store = new SavedStore({ maxBytes: options.maxBytes, clock: this.clock });
    this.#writer = new CountsWriter(this.store, { ...options, clock: this.clock });
  }

  /** Why the loaded counts are incomplete; undefined if there is no sign of that. */
  get loss(): string | undefined {
    return this.#damage === undefined ? this.#options.database.loss : "the database is damaged";
  }

  get hasStarted(): boolean {
    return this.#running !== undefined;
  }

  /** Loads all that can be read. No error of the disk makes it fail. */
  async load(): Promise<void> {
    const { database, logger } = this.#options;
    await this.#beginLoad();

    const reader = this.store.reader();
    const { lastId, fault: damage } = await readCounts(database, (page) => {
      if (page.startsWith(GOSSIP)) this.#gossipLines.push(page.slice(GOSSIP.length));
      else reader.read(page);
    });

    this.#writer.continueAfter(lastId, damage !== undefined);
    this.#damage = damage;
    if (damage !== undefined) await database.copy(".damaged").catch(() => undefined);

    // Gossip parses its lines only later, so its number of keys is unknown here.
    const keys = this.#gossipLines.length > 0 ? undefined : this.store.size;
    if (lastId > 0) logger.info({ file: database.path, keys }, "loaded the counts");
  }

  /**
   * Sets the clock for the load. After a long stop, it also makes a backup: the clock may be wrong, and the next
   * snapshot drops all expired counts.
   */
  async #beginLoad(): Promise<void> {
    const { database, logger } = this.#options;
    const times = await database.readMeta<SaveTimes>("times").catch(() => undefined);
    if (!times) return;

    const { fromMs, toMs } = this.clock.beginLoad(times).downtime;
    if (toMs - fromMs <= LONG_STOP_MS) return;

    const longStop = `the counts were saved at ${toIso(fromMs)}, and the clock shows ${toIso(toMs)}`;
    const remedy = await database.copy(".backup").then(
      (backup) => `stop the service, correct the clock, and copy ${backup} to ${database.path}`,
      (error) =>
        `correct it, and restore your own backup, because the service could not make one (${messageOf(error)})`,
    );
    logger.warn({}, `${longStop}, so some may have expired; if the clock is wrong, ${remedy}`);
  }

  /** Gossip calls this as it opens. It hands over the source of its future lines, and takes those that were loaded. */
  addGossip(lines: SavedLines): string[] {
    this.#writer.addGossip(lines);
    return this.#gossipLines;
  }

  /** Begins to save. */
  start(watcher: CountsWatcher): void {
    const { timers, database } = this.#options;
    this.#gossipLines = [];
    this.clock.endLoad();

    const startMs = timers.now();
    let wasStopping = false;
    const stopTimer = timers.every(SAVE_EVERY_MS, () => {
      // A successor that sees this mark waits for our last counts.
      const isStopping = watcher.isStopping();
      if (isStopping && !wasStopping) database.setOwner({ isStopping });
      wasStopping = isStopping;

      return this.save();
    });

    this.#savedAtMs = startMs;
    this.#running = { watcher, startMs, stopTimer };
    this.#report();
  }

  /** Saves the changes so far, or joins the save that is in flight. Reports a failure, and never rejects. */
  readonly save = withoutOverlap(() =>
    this.#writer.write().then(
      () => {
        this.#savedAtMs = this.#options.timers.now();
        this.#saveError = undefined;
        this.#report();
      },
      (error) => {
        this.#saveError = error;
        this.#report();
      },
    ),
  );

  /** Saves the last counts. Call it after the last request. */
  async close(): Promise<void> {
    if (this.#running === undefined) return;

    // A call of save() may only join one that began before the last request, or only finish the pages of one that has
    // failed midway. Both can happen in a row, so only the third call is sure to include the last request.
    for (let call = 0; call < SAVES_AT_CLOSE; call += 1) await this.save();
    this.#running.stopTimer();
  }

  /**
   * Describes the counts that a stop loses. Returns undefined if there are none.
   * @param isClosed false if close() is still waiting for the disk.
   */
  describeUnsaved(isClosed: boolean): string | undefined {
    const changes = this.#writer.unsavedChanges;
    const hasFailed = this.#saveError !== undefined;
    if (this.#running === undefined || changes === 0 || (isClosed && !hasFailed)) return undefined;

    const { timers, database } = this.#options;
    const seconds = Math.ceil((timers.now() - this.#savedAtMs) / 1_000);
    const amount = changes === undefined ? "" : ` (allowed requests and other changes: ${changes})`;
    const reason = hasFailed
      ? `${messageOf(this.#saveError)}; ${remedyFor(this.#saveError)}`
      : "the disk is too slow";
    return `the counts of the last ${seconds} s${amount} could not be saved in ${database.path}: ${reason}`;
  }

  #report(): void {
    if (this.#running === undefined) return;

    const { timers, database } = this.#options;
    const { watcher, startMs } = this.#running;
    const isRecent = timers.now() - startMs < DAMAGE_SHOWN_MS;

    const problems: string[] = [];
    const saveError = this.#saveError;
    if (saveError !== undefined) {
      problems.push(
        `the counts cannot be saved in ${database.path} (${messageOf(saveError)}), so a restart would lose them; ` +
          `${remedyFor(saveError)}, or set data.counts to false`,
      );
    }
    if (isRecent && this.#damage) {
      problems.push(
        `some counts may be lost, because ${database.path} is damaged (${this.#damage}); the rest was loaded, and a ` +
          "copy of the file was kept with the suffix .damaged",
      );
    }
    if (isRecent && this.clock.problem) problems.push(this.clock.problem);
    watcher.report(problems);
  }
}
