// Plans a transaction's wait for busy rows in PostgreSQL, so that the node that has waited longest gets the next turn.
//
// The lock of a row cannot ensure that: after each update, all its waiters race for the new version. And a node soon
// leaves the server's queue, to answer its other calls. With many nodes, one could lose every race for five seconds.
//
// So a waiter first passes a series of *gates*, which are advisory locks that it keeps until its transaction ends. The
// longer its node has waited, the more gates it skips. For example, the row's holder has passed gates 2 to 15. A new
// waiter stops at gate 2, and one that has waited for a second at gate 4. At the commit, each gets its gate, and the
// first must then queue behind the second. Gates only order the waiters: the lock of the row protects the count.

import type { RowTransaction } from "./row-database.ts";

/** A wait is short, because the node's other calls wait too. It grows with the time that the node has waited. */
const MIN_WAIT_MS = 25;
const MAX_WAIT_MS = 250;
const WAIT_SHARE_OF_AGE = 0.25;

/** The gates cover the four seconds in which a call is retried. By default, a session has room for 64 locks. */
const AGE_PER_GATE_MS = 250;
export const LAST_GATE = 15;

export interface RowWait {
  readonly rows: readonly string[];
  /** Of these, the row whose gates to pass. */
  readonly busyRow: string;
  readonly firstGate: number;
  readonly waitMs: number;
}

/**
 * Returns undefined if the transaction awaits no row.
 * @param lastSkipped the rows that were last found locked. A call on several keys may also await free ones.
 */
export function planWait(
  { awaited, ageMs, hasMoreBatches }: Pick<RowTransaction, "awaited" | "ageMs" | "hasMoreBatches">,
  lastSkipped: ReadonlySet<string>,
): RowWait | undefined {
  const busyRow = awaited.find((name) => lastSkipped.has(name)) ?? awaited[0];
  if (busyRow === undefined) return undefined;

  const wantedMs = hasMoreBatches ? 0 : Math.round(WAIT_SHARE_OF_AGE * ageMs);
  return {
    rows: awaited,
    busyRow,
    firstGate: Math.min(Math.floor(ageMs / AGE_PER_GATE_MS), LAST_GATE),
    waitMs: Math.min(Math.max(wantedMs, MIN_WAIT_MS), MAX_WAIT_MS),
  };
}
