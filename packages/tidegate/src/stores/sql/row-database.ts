// The interface of a database that keeps and locks rows. sql-store.ts makes a store of it.

import type { RowChange } from "../rows/row-batch.ts";

/** A transaction may take as long as the longest timeout. */
export const TRANSACTION_MS = 1_000;

/** The work of one transaction. */
export interface RowTransaction {
  /** The rows to read. */
  readonly names: readonly string[];
  /** Of these, the rows to lock first, whether or not they exist. A row that another transaction holds is skipped. */
  readonly locked: readonly string[];
  /** Of these, the rows that are worth a short wait, because they were skipped before. */
  readonly awaited: readonly string[];
  /** How long this node has waited for one of them; 0 if further batches wait behind this one. */
  readonly ageMs: number;
  /** If false, the commit need not wait for the disk or a standby. */
  readonly isDurable: boolean;
  /**
   * Decides on the rows that exist, at the database's time in microseconds. Returns the rows to write, and how many
   * expired rows to delete at most. Call it again only after a rollback.
   * @param skipped the rows that could not be locked. `stored` has them as of their last commit.
   * @param holders by skipped row, the id of the transaction that holds it, if the database shows that.
   */
  work(
    stored: ReadonlyMap<string, string>,
    now: number,
    skipped?: ReadonlySet<string>,
    holders?: ReadonlyMap<string, string>,
  ): { changes: RowChange[]; sweep: number };
  /** Whether the time is over. The calls have failed then, so the transaction must not begin or commit. */
  isOver: boolean;
  /** Called when the time is over. */
  abort?: (() => void) | undefined;
}

export interface RowDatabase {
  /** For error messages. */
  readonly name: string;
  /** The `timeout` of a policy that sets none. */
  readonly timeoutMs: number;
  /** Whether the next transaction must open a connection first. */
  readonly isDisconnected?: boolean;
  /** If a crash would lose committed rows: the statement or setting that prevents it. */
  readonly persistenceRemedy?: string | undefined;
  /** Returns no promise if it has ended already. That spares a timer. */
  transact(transaction: RowTransaction): Promise<void> | undefined;
  /** Called after the last limiter was closed. A later transaction opens the database again. */
  close?(): void;
}
