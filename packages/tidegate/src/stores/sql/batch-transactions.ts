// Runs a batch of calls in one transaction of a database, within a time limit. A transaction that writes also does the
// housekeeping, so that nobody has to set up a job: it deletes expired rows, and writes the mark against lost data.
// That mark is a row of our own. If it is ever missing or older, the database has lost commits; see data-mark.ts.

import { afterSteps } from "../../ports/timer.ts";
import { systemTimer } from "../../runtime/system.ts";
import type { RowBatch } from "../rows/row-batch.ts";
import type { RowChange } from "../rows/row-calls.ts";
import type { SentBatch } from "./batch-queue.ts";
import { DataMark } from "./data-mark.ts";
import { type DurabilityWarnings, mustOutlastCrash } from "./durability.ts";
import type { LockContention } from "./lock-contention.ts";
import {
  type RowDatabase,
  type RowsRead,
  type RowsToWrite,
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

/** The outcome of one run of a batch. The database may roll it back and run the batch again. */
interface Attempt extends RowsToWrite {
  readonly results: BatchResults;
  /** The new mark, if it is among the changes. */
  readonly mark: RowChange | undefined;
  readonly sweepProgress: SweepProgress;
}

export class BatchTransactions {
  readonly #database: RowDatabase;
  readonly #contention: LockContention;
  readonly #warnings: DurabilityWarnings;
  readonly #mark = new DataMark();
  #sweepProgress: SweepProgress = { sweptAt: 0, newRows: 0 };
  #lastTransaction: RowTransaction | undefined;

  constructor(database: RowDatabase, contention: LockContention, warnings: DurabilityWarnings) {
    this.#database = database;
    this.#contention = contention;
    this.#warnings = warnings;
  }

  /** After run() has failed: whether the database may have committed the batch nevertheless. */
  get mayHaveCommitted(): boolean {
    return this.#lastTransaction?.hasSentCommit === true;
  }

  /**
   * Returns the results after the commit.
   * @throws TOO_LATE after TRANSACTION_MS, or the error of the database.
   */
  async run({ batch, calls, isFull, startedAt }: SentBatch): Promise<BatchResults> {
    const { written } = batch;
    const hasDurableCall = batch.calls.some(mustOutlastCrash);
    const isMarkDue = written.length > 0 && this.#mark.isDue(startedAt, { hasDurableCall });
    const markRows = isMarkDue ? [this.#mark.name] : [];

    // The database calls `work` once for each try. The last attempt is the one that it commits.
    let lastAttempt: Attempt | undefined;
    const transaction: RowTransaction = {
      names: [...batch.names, ...markRows],
      toLock: [...written, ...markRows],
      awaited: written.filter((name) => this.#contention.isAwaited(name)),
      ageMs: this.#contention.ageMs(calls[0]!.since, startedAt),
      hasMoreBatches: isFull,
      // A mark must survive a crash, or its loss would cause a warning although all quotas are intact.
      isDurable: hasDurableCall || isMarkDue,
      isOver: false,
      work: (read) => {
        lastAttempt = this.#attempt(batch, read, { startedAt, isMarkDue });
        return lastAttempt;
      },
    };

    this.#lastTransaction = transaction;
    const committed = this.#database.transact(transaction);
    if (committed !== undefined) await withTimeLimit(transaction, committed);

    if (lastAttempt !== undefined) this.#confirm(lastAttempt, startedAt);
    this.#warnings.warnIfNotPersistent();
    return lastAttempt?.results ?? [];
  }

  /**
   * Runs the calls on the rows that were read. Rows that another node has locked are skipped. Such locks and lost data
   * are noted at once, as they are facts even if this attempt is rolled back.
   */
  #attempt(
    batch: RowBatch,
    read: RowsRead,
    { startedAt, isMarkDue }: { startedAt: number; isMarkDue: boolean },
  ): Attempt {
    const { stored, now, skipped, holders } = read;
    const run = skipped.size > 0 ? runWithout(skipped, batch, stored, now) : batch.run(stored, now);
    const results = this.#contention.reviewRun(batch.calls, run, holders, startedAt);

    const { changes } = run;
    const mark = isMarkDue ? this.#reviewMark(read, changes) : undefined;
    if (mark !== undefined) changes.push(mark);

    return { results, changes, mark, ...planSweep(this.#sweepProgress, changes, read) };
  }

  /** Warns if the stored mark shows that data was lost. Returns the next mark, if this transaction can write one. */
  #reviewMark(
    { stored, now, skipped }: RowsRead,
    changes: readonly RowChange[],
  ): RowChange | undefined {
    if (skipped.has(this.#mark.name)) return undefined;

    if (this.#mark.isLost(stored, now)) {
      this.#mark.forget();
      this.#warnings.warnOfLoss();
    }
    // A transaction without changes stays read-only.
    return changes.length > 0 ? this.#mark.next(stored, now) : undefined;
  }

  /** The mark and the sweep of an attempt count only once it is committed. */
  #confirm({ mark, sweepProgress }: Attempt, startedAt: number): void {
    if (mark !== undefined) this.#mark.confirm(mark, startedAt);
    this.#sweepProgress = sweepProgress;
  }
}

/** Returns how many expired rows this attempt may delete, and the progress that holds if it is committed. */
function planSweep(
  { sweptAt, newRows: earlierRows }: SweepProgress,
  changes: readonly RowChange[],
  { stored, now }: RowsRead,
): Pick<Attempt, "sweep" | "sweepProgress"> {
  const newRows = earlierRows + changes.filter(({ name }) => !stored.has(name)).length;
  // The database's clock may also step back.
  const isDue = newRows >= SWEEP_AFTER_ROWS || Math.abs(now - sweptAt) >= SWEEP_AFTER_US;
  if (!isDue || changes.length === 0) {
    return { sweep: 0, sweepProgress: { sweptAt, newRows } };
  }

  const sweep = SWEPT_PER_NEW_ROW * Math.max(newRows, SWEEP_AFTER_ROWS);
  return { sweep, sweepProgress: { sweptAt: now, newRows: 0 } };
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
