// Runs a batch of calls in one transaction of a database, within a time limit. A transaction that writes also does the
// housekeeping, so that nobody has to set up a job: it deletes expired rows, and writes the mark against lost data.

import { afterSteps } from "../../ports/timer.ts";
import { systemTimer } from "../../runtime/system.ts";
import type { RowBatch, RowChange, StoredRows } from "../rows/row-batch.ts";
import { DataMark } from "./data-mark.ts";
import { type Durability, mustOutlastCrash } from "./durability.ts";
import type { LockContention } from "./lock-contention.ts";
import {
  type RowDatabase,
  type RowsRead,
  type RowTransaction,
  TRANSACTION_MS,
} from "./row-database.ts";
import { type BatchResults, runWithout } from "./skipped-rows.ts";

/** Expired rows are deleted after this many new rows, and once a second while rows change. */
const SWEEP_AFTER_ROWS = 128;
const SWEEP_AFTER_US = 1_000_000;
/** A sweep may delete this many rows for each new one, so that expired rows go faster than they come. */
const SWEPT_PER_NEW_ROW = 2;

export const TOO_LATE = /* @__PURE__ */ new Error(
  `a transaction took more than ${TRANSACTION_MS} ms; it waited for a lock, a connection or an answer`,
);

interface SweepProgress {
  readonly sweptAt: number;
  /** Rows that were added since then. */
  readonly newRows: number;
}

/** The outcome of running a batch. The database may roll it back and try again, so it counts only after the commit. */
interface Attempt {
  readonly results: BatchResults;
  readonly changes: RowChange[];
  readonly mark: RowChange | undefined;
  readonly rowsToSweep: number;
  readonly sweepProgress: SweepProgress;
}

export class BatchTransactions {
  readonly #database: RowDatabase;
  readonly #contention: LockContention;
  readonly #durability: Durability;
  readonly #mark = new DataMark();
  #sweepProgress: SweepProgress = { sweptAt: 0, newRows: 0 };

  constructor(database: RowDatabase, contention: LockContention, durability: Durability) {
    this.#database = database;
    this.#contention = contention;
    this.#durability = durability;
  }

  /**
   * Returns the results after the commit. Both instants are on the steady clock.
   * @param waitingSince when the oldest call was queued. If undefined, any wait for a lock is as short as possible.
   * @throws TOO_LATE after TRANSACTION_MS, or the error of the database.
   */
  async run(
    batch: RowBatch,
    startedAt: number,
    waitingSince: number | undefined,
  ): Promise<BatchResults> {
    const { written } = batch;
    const hasDurableCall = batch.calls.some(mustOutlastCrash);
    const isMarkDue = written.length > 0 && this.#mark.isDue(startedAt, { hasDurableCall });
    const markRows = isMarkDue ? [this.#mark.name] : [];

    let attempt: Attempt | undefined;
    const transaction: RowTransaction = {
      names: [...batch.names, ...markRows],
      locked: [...written, ...markRows],
      awaited: written.filter((name) => this.#contention.isAwaited(name)),
      ageMs: waitingSince === undefined ? 0 : this.#contention.ageMs(waitingSince, startedAt),
      // If a crash could lose a mark, it would raise the alarm although all quotas are intact.
      isDurable: hasDurableCall || isMarkDue,
      isOver: false,
      work: (stored, now, skipped = new Set(), holders = new Map()) => {
        attempt = this.#attempt(batch, { stored, now, skipped, holders }, { startedAt, isMarkDue });
        return { changes: attempt.changes, sweep: attempt.rowsToSweep };
      },
    };

    const committed = this.#database.transact(transaction);
    if (committed !== undefined) await withTimeLimit(transaction, committed);

    if (attempt?.mark !== undefined) this.#mark.confirm(attempt.mark, startedAt);
    this.#sweepProgress = attempt?.sweepProgress ?? this.#sweepProgress;
    this.#durability.warnIfNotPersistent();
    return attempt?.results ?? [];
  }

  #attempt(
    batch: RowBatch,
    read: RowsRead,
    { startedAt, isMarkDue }: { startedAt: number; isMarkDue: boolean },
  ): Attempt {
    const { stored, now, skipped, holders } = read;
    const run = skipped.size > 0 ? runWithout(skipped, batch, stored, now) : batch.run(stored, now);
    const { changes } = run;

    const results = this.#contention.failStuckCalls(batch.calls, run.results, holders, startedAt);
    this.#contention.observe(batch.calls, results, changes);

    const hasLockedMark = isMarkDue && !skipped.has(this.#mark.name);
    if (hasLockedMark) this.#reportLoss(stored, now);
    // A transaction without changes stays read-only, so it gets no new mark.
    const mark = hasLockedMark && changes.length > 0 ? this.#mark.next(stored, now) : undefined;
    if (mark !== undefined) changes.push(mark);

    return { results, changes, mark, ...planSweep(this.#sweepProgress, changes, read) };
  }

  #reportLoss(stored: StoredRows, now: number): void {
    if (!this.#mark.isLost(stored, now)) return;
    this.#mark.forget();
    this.#durability.warnOfLoss();
  }
}

function planSweep(
  { sweptAt, newRows: earlierRows }: SweepProgress,
  changes: readonly RowChange[],
  { stored, now }: RowsRead,
): Pick<Attempt, "rowsToSweep" | "sweepProgress"> {
  const newRows = earlierRows + changes.filter(({ name }) => !stored.has(name)).length;
  // The database's clock may also step back.
  const isDue = newRows >= SWEEP_AFTER_ROWS || Math.abs(now - sweptAt) >= SWEEP_AFTER_US;
  if (!isDue || changes.length === 0)
    return { rowsToSweep: 0, sweepProgress: { sweptAt, newRows } };

  const rowsToSweep = SWEPT_PER_NEW_ROW * Math.max(newRows, SWEEP_AFTER_ROWS);
  return { rowsToSweep, sweepProgress: { sweptAt: now, newRows: 0 } };
}

/** Ends a transaction after TRANSACTION_MS. The time passes in steps, so that a pause of this process counts as one. */
function withTimeLimit(transaction: RowTransaction, committed: Promise<void>): Promise<void> {
  return new Promise((resolve, reject) => {
    const cancel = afterSteps(systemTimer, TRANSACTION_MS, () => {
      transaction.isOver = true;
      transaction.abort?.();
      reject(TOO_LATE);
    });
    committed.then(resolve, reject).then(() => cancel());
  });
}
