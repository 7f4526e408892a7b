// Tracks the rows for which this node competes with others. A transaction skips the rows that another node has locked,
// and their calls are postponed. If we only tried again, a busier node might hold the lock every time. So the next
// transaction briefly waits for these rows in the database, where the longest wait wins; see postgres-waits.ts.
//
// A wait delays all calls of its batch, so we stop waiting for rows in three cases:
// - a row is stuck: one transaction keeps it locked, and no wait will help;
// - a batch was answered without a write, as when a busy key is denied, which needs no lock;
// - a batch has waited in vain, and has delayed the calls of other keys by it.

import type { SteadyClock } from "../../ports/clock.ts";
import { type RowCall, type RowChange, rowsToLock } from "../rows/row-calls.ts";
import { LockHolders } from "./lock-holders.ts";
import { TRANSACTION_MS } from "./row-database.ts";
import type { BatchResults } from "./skipped-rows.ts";

interface PostponedCall {
  readonly call: RowCall;
  /** When it was first queued. */
  readonly since: number;
}

/**
 * For each batch, call isAwaited() before its transaction, reviewRun() within it, and planNextWait() after its commit.
 * All instants are on the steady clock, in microseconds.
 */
export class LockContention {
  readonly #clock: SteadyClock;
  readonly #holders = new LockHolders();
  /** The rows for which the next transaction waits. */
  #awaited = new Set<string>();
  /** Since when this node has had postponed calls without a break; Infinity if it has none. */
  #waitingSince = Number.POSITIVE_INFINITY;
  #lastPostponedAt = Number.NEGATIVE_INFINITY;

  constructor(clock: SteadyClock) {
    this.#clock = clock;
  }

  /** Whether a caller was postponed within the last TRANSACTION_MS. The calls behind it need that time for a turn. */
  get isRecent(): boolean {
    return this.#clock.steady() - this.#lastPostponedAt < 1_000 * TRANSACTION_MS;
  }

  isAwaited(row: string): boolean {
    return this.#awaited.has(row);
  }

  /** Returns how long this node has waited for its turn, or its oldest call if that is longer. */
  ageMs(oldestCallAt: number, now: number): number {
    return (now - Math.min(oldestCallAt, this.#waitingSince)) / 1_000;
  }

  /**
   * Reviews a batch that has run, but is not committed yet. Returns its results, in which a call that needs a stuck row
   * has an error instead of being postponed.
   * @param holders the id of the transaction that holds each skipped row.
   */
  reviewRun(
    calls: readonly RowCall[],
    run: { readonly results: BatchResults; readonly changes: readonly RowChange[] },
    holders: ReadonlyMap<string, string>,
    startedAt: number,
  ): BatchResults {
    const results = this.#failStuckCalls(calls, run.results, holders, startedAt);

    const isCallerPostponed = calls.some(
      (call, index) => results[index] === undefined && hasCaller(call),
    );
    if (isCallerPostponed) this.#lastPostponedAt = this.#clock.steady();

    const neededNoLock = run.changes.length === 0 && !results.includes(undefined);
    if (neededNoLock) this.#awaited.clear();
    return results;
  }

  #failStuckCalls(
    calls: readonly RowCall[],
    results: BatchResults,
    holders: ReadonlyMap<string, string>,
    startedAt: number,
  ): BatchResults {
    if (holders.size === 0) return results;

    const errorsByRow = this.#holders.findStuck(holders, startedAt, this.#clock.steady());
    for (const row of errorsByRow.keys()) {
      this.#awaited.delete(row);
    }

    return calls.map((call, index) => {
      if (results[index] !== undefined) return results[index];
      const stuckRow = rowsToLock(call).find((row) => errorsByRow.has(row));
      return stuckRow === undefined ? undefined : { error: errorsByRow.get(stuckRow) };
    });
  }

  /** Chooses the rows for which the next transaction waits, from the calls that a committed batch has postponed. */
  planNextWait(postponed: readonly PostponedCall[], batchSize: number): void {
    const [oldest] = postponed;
    if (oldest === undefined) {
      this.#waitingSince = Number.POSITIVE_INFINITY;
      return;
    }
    this.#waitingSince = Math.min(this.#waitingSince, oldest.since);

    // Calls were postponed. So if this batch has waited for rows, that has not helped.
    const hasWaitedInVain = this.#awaited.size > 0;
    const hasDelayedOthers = hasWaitedInVain && postponed.length < batchSize;
    const rows = hasDelayedOthers ? [] : postponed.flatMap(({ call }) => rowsToLock(call));
    this.#awaited = new Set(rows);
  }
}

/** Announcements run in the background, so it delays nobody if they are postponed. */
export function hasCaller(call: RowCall): boolean {
  return call.kind !== "announce";
}
