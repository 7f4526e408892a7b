// Keeps the units that a node owes Redis in its database, so that a restart in an outage loses none, and a crash only
// those of the last seconds. Each saved entry has the id under which Redis counts it once.
//
// A node that stops may never start on its database again, as after an overlapping deployment or a change of its port.
// So the nodes of a data directory take over the backlogs in databases that are no longer in use. A backlog
// from an orderly stop has the ids of its processes, which are then no longer a possible loss.

import { dirname } from "node:path";
import type { Limiter } from "tidegate";
import { messageOf } from "tidegate/internal/platform";
import {
  BACKLOG_FORMAT,
  findBacklog,
  type LimiterBacklog,
  restoreDebt,
  type SavedDebt,
  saveDebt,
} from "tidegate/internal/service";
import type { LossNews } from "tidegate-control";
import { inSlices, type Logger, mapSteps, type Timers, toMs } from "tidegate-control/base";
import { KEEP_MS, ProcessLosses } from "../billing/losses.ts";
import { nodeFoldersIn } from "../data-settings.ts";
import type { Database } from "../database/database.ts";

/** The row of the table `meta`. */
const ROW = "backlog";
const SAVE_EVERY_MS = 2_000;

interface SavedRow {
  readonly format: number;
  readonly entries: readonly SavedDebt[];
  readonly processes?: readonly string[];
}

interface BacklogParts {
  readonly limiter: Limiter;
  /** Names the store and its prefix. Only a node with the same one may take the backlog over. */
  readonly storeName: string;
  /** Undefined if no keys may be saved. */
  readonly database: Database | undefined;
  readonly hasOutage: () => boolean;
  readonly timers: Timers;
  readonly logger: Logger;
}

export class SavedBacklog {
  readonly losses = new ProcessLosses();
  readonly #parts: BacklogParts;
  #backlog: LimiterBacklog | undefined;
  /** The saved entries that wait for their policy, as from xDS, or for room in the backlog. */
  #unplaced: readonly SavedDebt[] = [];
  #isOnDisk = false;
  #isClosing = false;
  #saving: Promise<unknown> | undefined;
  #stopTimer: (() => void) | undefined;

  constructor(parts: BacklogParts) {
    this.#parts = parts;
  }

  /** Returns what a heartbeat or the goodbye must bring to Redis. */
  listLossNews({ isLeaving }: { isLeaving: boolean }): LossNews {
    // While heartbeats fail, the backlog goes on adding up its dropped units.
    if (isLeaving || !this.losses.hasUnsent) this.#collectDropped();
    return this.losses.listNews({ isDone: isLeaving && this.#countEntries() === 0 });
  }

  #collectDropped(): void {
    for (const { policy, units, from, to } of this.#findBacklog()?.takeDropped() ?? []) {
      const times = { fromMs: Math.floor(from / 1_000), toMs: Math.ceil(to / 1_000) };
      this.losses.addDropped({ kind: "dropped", node: this.losses.node, policy, units, ...times });
    }
  }

  /**
   * Adds the entries of the previous run to the backlog. Returns whether there were any.
   * @throws TidegateError INVALID_OPTION if they cannot be read.
   */
  async restore(database: Database): Promise<boolean> {
    const saved = await database
      .readMeta<SavedRow>(ROW)
      .then((row) => {
        if (row && row.format !== BACKLOG_FORMAT) throw new Error("it is from a newer version");
        return row;
      })
      .catch((cause) => Promise.reject(database.unreadable(cause)));
    if (saved === undefined) return false;

    this.#isOnDisk = true;
    // The service from which a backup was taken has sent these entries since.
    if (database.loss !== undefined) return true;

    if (saved.processes === undefined) this.losses.succeedOwnName();
    this.#add(saved);
    return true;
  }

  #add({ entries, processes = [] }: SavedRow): void {
    this.losses.succeed(processes);
    if (entries.length === 0) return;

    const oldestUs = 1_000 * (toMs(this.#parts.timers.timestamp()) - KEEP_MS);
    this.#unplaced = [...this.#unplaced, ...entries.filter(({ since }) => since > oldestUs)];
    this.#place();
    this.#parts.logger.info({ entries: entries.length }, "restored the backlog of an outage");
  }

  start(): void {
    const { database, timers } = this.#parts;
    if (database === undefined) return;

    const runRound = () => {
      // The next round tries again, and the stop reports a disk that still fails.
      this.#saving ??= this.#takeOver(database)
        .catch(() => undefined)
        .then(() => this.#save({ isFinal: false }))
        .catch(() => undefined)
        .finally(() => {
          this.#saving = undefined;
        });
    };
    this.#stopTimer = timers.every(SAVE_EVERY_MS, runRound);
    runRound();
  }

  /** Call it before the limiter closes, and close() afterwards. */
  beginClosing(): void {
    this.#isClosing = true;
    this.#stopTimer?.();
    this.#findBacklog()?.keepAtClose();
  }

  /** Saves what the store has not taken. If that is lost instead, it logs the reason, and resolves to false. */
  async close(): Promise<boolean> {
    const { database, logger } = this.#parts;
    await this.#saving;
    this.#collectDropped();
    const entries = this.#list({ isFinal: true }).length;

    const failure = await this.#save({ isFinal: true }).then(
      () => (database ? undefined : "data.counts is false, or data.directory is not writable"),
      messageOf,
    );
    if (entries === 0) return true;

    if (failure === undefined) {
      const message =
        "Redis lacks units of an outage; the next node that runs on this data directory sends them";
      logger.warn({ entries, file: database?.path }, message);
    } else {
      const fields = { code: "TIDEGATE_UNITS_LOST", entries, reason: failure };
      logger.error(fields, "units of an outage were lost at the stop");
    }
    return failure === undefined;
  }

  /** The limiter has a backlog only once a policy uses the store. */
  #findBacklog(): LimiterBacklog | undefined {
    this.#backlog ??= findBacklog(this.#parts.limiter);
    return this.#backlog;
  }

  #list(options: { isFinal: boolean }) {
    return this.#findBacklog()?.list(options) ?? [];
  }

  #countEntries(): number {
    return this.#list({ isFinal: true }).length + this.#unplaced.length;
  }

  /** The beginning of the row. */
  get #head(): string {
    return `{"format":${BACKLOG_FORMAT},"store":${JSON.stringify(this.#parts.storeName)},`;
  }

  async #takeOver(database: Database): Promise<void> {
    this.#place();
    if (this.#findBacklog() === undefined) return;

    const folders = await nodeFoldersIn(dirname(dirname(database.path)));
    const json = await database.takeMeta(folders, { name: ROW, prefix: this.#head });
    if (json !== undefined) this.#add(JSON.parse(json));
  }

  #place(): void {
    // A limiter that closes takes no more entries.
    if (this.#isClosing) return;
    this.#unplaced = this.#unplaced.filter((saved) => !restoreDebt(this.#parts.limiter, saved));
  }

  async #save({ isFinal }: { isFinal: boolean }): Promise<void> {
    const { database, hasOutage, timers } = this.#parts;
    if (database === undefined) return;

    const debts = this.#list({ isFinal });
    const isEmpty = debts.length === 0 && this.#unplaced.length === 0;
    // After a crash, the row may lack the last units. Without an outage or a debt, the process says goodbye itself.
    const processes = isFinal && (!isEmpty || hasOutage()) ? this.losses.listForSuccessor() : [];
    if (isEmpty && processes.length === 0) {
      if (this.#isOnDisk) await database.writeDurably(["DELETE FROM meta WHERE name = ?", ROW]);
      this.#isOnDisk = false;
      return;
    }

    const entries = await inSlices(
      mapSteps(debts, (debt) => JSON.stringify(saveDebt(debt))),
      timers,
    );
    const all = [...this.#unplaced.map((saved) => JSON.stringify(saved)), ...entries];
    const json = `${this.#head}"entries":[${all.join(",")}],"processes":${JSON.stringify(processes)}}`;
    this.#isOnDisk = true;
    await database.writeDurably(["REPLACE INTO meta VALUES (?, ?)", ROW, json]);
  }
}
