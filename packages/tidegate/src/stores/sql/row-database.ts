// The interface that a database implements for SqlStore. It keeps rows, each with a name, a text and an expiry, and
// needs to understand none of them. In a transaction it locks and reads some rows, passes them to `work`, and writes
// the changes that `work` returns.

import type { RowChange, StoredRows } from "../rows/row-calls.ts";

/** The time limit of a transaction. It is the longest timeout that a policy can have. */
export const TRANSACTION_MS = 1_000;

export interface RowDatabase {
  /** For error messages. */
  readonly name: string;
  /** Whether the next transaction must open a connection first. */
  readonly isDisconnected?: boolean;
  /** If a crash would lose committed rows: the statement or setting that prevents it. */
  readonly persistenceRemedy?: string | undefined;
  /** Runs a transaction to its commit. A synchronous database returns no promise, which spares the store a timer. */
  transact(transaction: RowTransaction): Promise<void> | undefined;
  /** Called after the last limiter was closed. A later transaction opens the database again. */
  close?(): void;
}

export interface RowTransaction {
  /** The rows to read. */
  readonly names: readonly string[];
  /** Of these, the rows to lock first, whether or not they exist. A row that another transaction holds is skipped. */
  readonly toLock: readonly string[];
  /** Of the rows to lock, those that are worth a short wait, because they were skipped before. */
  readonly awaited: readonly string[];
  /** How long this node has waited for its turn. */
  readonly ageMs: number;
  /** Whether further batches wait behind this one. Any wait for a lock is then as short as possible. */
  readonly hasMoreBatches: boolean;
  /** If false, the commit need not wait for the disk or a standby. */
  readonly isDurable: boolean;
  /** Runs the calls on the rows. Call it again only after a rollback. */
  work(read: RowsRead): RowsToWrite;
  /** A database on a server sets this before its commit, which may then arrive even if the transaction fails. */
  hasSentCommit?: boolean;

  // The next two work like `aborted` and `onabort` of an AbortSignal.

  /** The store sets this at the time limit. The calls have failed then, so the transaction must not begin or commit. */
  isOver: boolean;
  /** The database may set this, to be called at the time limit. */
  abort?: (() => void) | undefined;
}

/** The result of locking and reading the rows of a transaction. */
export interface RowsRead {
  readonly stored: StoredRows;
  /** The database's time after the rows were locked, in microseconds. */
  readonly now: number;
  /** The rows that could not be locked. `stored` has them as of their last commit. */
  readonly skipped: ReadonlySet<string>;
  /** By skipped row: the id of the transaction that holds it, if the database shows that. */
  readonly holders: ReadonlyMap<string, string>;
}

export interface RowsToWrite {
  readonly changes: readonly RowChange[];
  /** How many expired rows to delete at most. */
  readonly sweep: number;
}
