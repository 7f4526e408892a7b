// Runs the store's transactions in PostgreSQL, on one connection. A transaction normally takes two round trips: the
// first locks and reads its rows, and the second writes them and commits. See docs/design/databases.md.

import type pg from "pg";
import { isBug, isConnectTimeout } from "../../errors.ts";
import { messageOf } from "../../platform/message-of.ts";
import { createSystemClock } from "../../runtime/system-clock.ts";
import { PostgresCommits } from "./postgres-commits.ts";
import { SQL_STATE } from "./postgres-errors.ts";
import { PostgresRows } from "./postgres-rows.ts";
import { createPool, PostgresSession } from "./postgres-session.ts";
import { PostgresSetUp } from "./postgres-set-up.ts";
import { PostgresTable, ROLLBACK } from "./postgres-statements.ts";
import { PreparedStatements } from "./prepared-statements.ts";
import { type RowDatabase, type RowTransaction, TRANSACTION_MS } from "./row-database.ts";

/**
 * Whether to repeat a transaction after an error.
 * - "always": the error proves that nothing was committed, and we have removed its cause.
 * - "once": the cause may have passed. This holds only for a first try that has sent no commit.
 */
type Retry = "always" | "once" | "never";

export class PostgresDatabase implements RowDatabase {
  readonly name = "PostgreSQL";
  readonly timeoutMs = 250;
  readonly #config: pg.ClientConfig;
  readonly #commits = new PostgresCommits();
  readonly #clock = createSystemClock();
  readonly #prepared = new PreparedStatements();
  readonly #setUp: PostgresSetUp;
  readonly #rows: PostgresRows;
  #pool: pg.Pool | undefined;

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
        if (this.#commits.isUnconfirmed) await this.#commits.endUnconfirmed(session);
        if (!this.#setUp.hasTable) await this.#setUp.ensureTable(session);
        await this.#run(session, transaction, { mayWait: isFirstTry });
        session.release();
        return;
      } catch (error) {
        const retry = await this.#recover(error, session, transaction);
        const isSafeOnce = isFirstTry && !session.hasSentCommit;
        const mayRetry = retry === "always" || (retry === "once" && isSafeOnce);
        if (!mayRetry) throw this.#setUp.withRemedy(error);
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
    const toWrite = transaction.work(read);
    // A read without locks has begun no transaction on the server, so there is none to end.
    if (transaction.toLock.length === 0) return;

    const statements = this.#rows.planWrites(transaction.toLock, read, toWrite);
    if (statements.length === 0) {
      await session.run(ROLLBACK);
      return;
    }

    await this.#commits.commit(session, statements);
  }

  /** Ends the session of a failed try, and removes the cause of its error if we can. */
  async #recover(
    error: unknown,
    session: PostgresSession,
    { awaited }: RowTransaction,
  ): Promise<Retry> {
    const { code } = error as { code?: string };
    const hasLostStatement = this.#prepared.recover(code);
    const isConnectionAlive = await tryRollback(session);

    // After a failover, our server is read-only, and a new connection may lead to the new primary.
    const needsNewConnection = !isConnectionAlive || code === SQL_STATE.readOnly;
    if (needsNewConnection || this.#setUp.isUnsupported) {
      session.close();
    } else {
      session.release();
    }

    // This process has paused for too long, or the server has lost our prepared statements.
    if (code === SQL_STATE.idleInTransaction || hasLostStatement) {
      this.#commits.confirmRollback();
      return "always";
    }

    // Someone has dropped the table. The next try creates it again.
    if (code === SQL_STATE.noTable && this.#setUp.hasTable) {
      this.#setUp.forgetTable();
      return "always";
    }

    // The short timeout of a wait for locks may have struck a later statement. The next try does not wait.
    const hasWaitTimedOut = code === SQL_STATE.timedOut && awaited.length > 0;
    return needsNewConnection || hasWaitTimedOut ? "once" : "never";
  }

  /** Borrows the pool's connection. While the transaction has time left, it tries again after a timeout. */
  async #connect(transaction: RowTransaction): Promise<PostgresSession> {
    for (;;) {
      this.#setUp.rejectUnsupported();
      this.#pool ??= createPool(this.#config);

      const startedAt = this.#clock.steady();
      try {
        return new PostgresSession(await this.#pool.connect(), this.#prepared);
      } catch (cause) {
        // A transaction outlives its time only if this process stood still. The timeouts of the pool and of the server
        // make no allowance for that, so the error says nothing about the database.
        const hasPaused = this.#clock.steady() - startedAt > 1_000 * TRANSACTION_MS;
        const mayRetry = !transaction.isOver && (hasPaused || isConnectTimeout(cause));
        if (!mayRetry) throw this.#setUp.withRemedy(asOutage(cause));
      }
    }
  }
}

/** Returns false if the connection is lost. */
function tryRollback(session: PostgresSession): Promise<boolean> {
  return session.run(ROLLBACK).then(
    () => true,
    () => false,
  );
}

/** A function for the password may call fetch(), whose TypeError must count as an outage and not as our bug. */
function asOutage(cause: unknown): unknown {
  return isBug(cause) ? new Error(messageOf(cause), { cause }) : cause;
}
