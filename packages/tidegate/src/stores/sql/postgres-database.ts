// Runs the store's transactions in PostgreSQL, on one connection. A transaction normally takes two round trips: the
// first locks and reads its rows, and the second writes them and commits. See docs/design/databases.md.

import type pg from "pg";
import { isBug, isConnectTimeout } from "../../errors.ts";
import { messageOf } from "../../platform/message-of.ts";
import { createSystemId } from "../../runtime/system.ts";
import { createSystemClock } from "../../runtime/system-clock.ts";
import { SQL_STATE } from "./postgres-errors.ts";
import { PostgresRows } from "./postgres-rows.ts";
import { createPool, PostgresSession } from "./postgres-session.ts";
import { PostgresSetUp } from "./postgres-set-up.ts";
import { PostgresTable, ROLLBACK, terminateSessions } from "./postgres-statements.ts";
import { PreparedStatements } from "./prepared-statements.ts";
import { type RowDatabase, type RowTransaction, TRANSACTION_MS } from "./row-database.ts";

export class PostgresDatabase implements RowDatabase {
  readonly name = "PostgreSQL";
  readonly timeoutMs = 250;
  readonly #config: pg.ClientConfig;
  /** A comment in each COMMIT of counts, by which this store finds its own session in pg_stat_activity. */
  readonly #commitTag = `/* tidegate ${createSystemId()} */`;
  readonly #clock = createSystemClock();
  readonly #prepared = new PreparedStatements();
  readonly #setUp: PostgresSetUp;
  readonly #rows: PostgresRows;
  #pool: pg.Pool | undefined;
  /** Whether a commit got no answer, so that the server may still be working on it. */
  #hasOpenCommit = false;

  /** @param tableName with its schema. */
  constructor(config: pg.ClientConfig, tableName: string) {
    const table = new PostgresTable(tableName);
    this.#config = config;
    this.#setUp = new PostgresSetUp(table);
    this.#rows = new PostgresRows(table, this.#clock);
  }

  get isDisconnected(): boolean {
    return !this.#pool?.totalCount;
  }

  get persistenceRemedy(): string | undefined {
    return this.#setUp.persistenceRemedy;
  }

  /** Repeats a transaction only if it is certain that the server has committed nothing. */
  async transact(transaction: RowTransaction): Promise<void> {
    for (let isFirstTry = true; !transaction.isOver; isFirstTry = false) {
      const session = await this.#connect(transaction);
      if (transaction.isOver) {
        session.release();
        return;
      }
      transaction.abort = () => session.close();

      try {
        if (this.#hasOpenCommit) await this.#endOpenCommit(session);
        if (!this.#setUp.hasTable) await this.#setUp.ensureTable(session);
        await this.#run(session, transaction, { mayWait: isFirstTry });
        session.release();
        return;
      } catch (error) {
        await this.#recover(error, session, transaction, { isFirstTry });
      }
    }
  }

  close(): void {
    void this.#pool?.end();
    this.#pool = undefined;
  }

  async #run(
    session: PostgresSession,
    transaction: RowTransaction,
    options: { mayWait: boolean },
  ): Promise<void> {
    const read = await this.#rows.read(session, transaction, options);
    const work = transaction.work(read.stored, read.now, read.skipped, read.holders);
    // Without locks, no transaction was begun.
    if (transaction.locked.length === 0) return;

    const statements = this.#rows.planWrites(transaction.locked, read, work);
    if (statements.length === 0) {
      await session.run(ROLLBACK);
      return;
    }

    this.#hasOpenCommit = true;
    await session.commit(statements, this.#commitTag);
    this.#hasOpenCommit = false;
  }

  /** Cleans up after a failed try. It throws unless the transaction may be tried again. */
  async #recover(
    error: unknown,
    session: PostgresSession,
    transaction: RowTransaction,
    { isFirstTry }: { isFirstTry: boolean },
  ): Promise<void> {
    const { code } = error as { code?: string };
    const wasUnprepared = this.#prepared.recover(code);
    const isConnectionLost = await session.run(ROLLBACK).then(
      () => false,
      () => true,
    );

    // After a failover, a new connection may lead to the new primary.
    const needsNewConnection = isConnectionLost || code === SQL_STATE.readOnly;
    if (needsNewConnection || this.#setUp.isUnsupported) {
      session.close();
    } else {
      session.release();
    }

    // These errors prove that nothing was committed, and the next try removes their cause.
    if (code === SQL_STATE.idleInTransaction || wasUnprepared) {
      this.#hasOpenCommit = false;
      return;
    }
    if (code === SQL_STATE.noTable && this.#setUp.hasTable) {
      this.#setUp.forgetTable();
      return;
    }

    // Two more causes get one retry: the server may have closed an idle connection, and the short timeout of a wait for
    // locks may have struck a later statement.
    const hasWaitTimedOut = code === SQL_STATE.timedOut && transaction.awaited.length > 0;
    const mayPass = needsNewConnection || hasWaitTimedOut;
    if (!mayPass || !isFirstTry || session.hasSentCommit) throw this.#setUp.withRemedy(error);
  }

  async #connect(transaction: RowTransaction): Promise<PostgresSession> {
    this.#setUp.rejectUnsupported();
    this.#pool ??= createPool(this.#config);

    const startedAt = this.#clock.steady();
    try {
      return new PostgresSession(await this.#pool.connect(), this.#prepared);
    } catch (cause) {
      // A transaction outlives its time only if this process stood still. The timeouts of the pool and of the server
      // make no allowance for that, so the error says nothing about the database.
      const hasPaused = this.#clock.steady() - startedAt > 1_000 * TRANSACTION_MS;
      if (!transaction.isOver && (hasPaused || isConnectTimeout(cause))) {
        return this.#connect(transaction);
      }

      // A function for the password may call fetch(), whose TypeError must count as an outage and not as our bug.
      const error = isBug(cause) ? new Error(messageOf(cause), { cause }) : cause;
      throw this.#setUp.withRemedy(error);
    }
  }

  /**
   * No timeout ends a commit that waits for a standby or a disk, and neither does closing its connection. Each further
   * transaction would leave one more behind, so none begins until this one has ended.
   */
  async #endOpenCommit(session: PostgresSession): Promise<void> {
    const [rows] = await session.run(terminateSessions(this.#commitTag));
    const stillRunning = Number(rows![0]![0]);
    if (stillRunning > 0) {
      throw new Error(
        "the last commit has not finished; check the disk and the synchronous standbys of the database",
      );
    }
    this.#hasOpenCommit = false;
  }
}
