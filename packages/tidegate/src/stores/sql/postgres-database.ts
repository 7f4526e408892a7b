// Transactions in PostgreSQL, on one connection and in two round trips: lock and read, then write and commit.
// See docs/design/databases.md.

import type pg from "pg";
import { isBug, isConnectTimeout } from "../../errors.ts";
import { messageOf } from "../../platform/message-of.ts";
import { createSystemId } from "../../runtime/system.ts";
import { createSystemClock } from "../../runtime/system-clock.ts";
import { createPool, PostgresSession, type Statement, type TextRows } from "./postgres-session.ts";
import {
  BEGIN,
  IS_STANDBY,
  LOCK_SCHEMA,
  PostgresTable,
  READ_CLOCK,
  ROLLBACK,
  SET_UP,
  SET_UP_ASYNC,
  SET_UP_LOCKS,
  terminateSessions,
} from "./postgres-statements.ts";
import { PreparedStatements } from "./prepared-statements.ts";
import { type RowDatabase, type RowTransaction, TRANSACTION_MS } from "./row-database.ts";

/** The arguments of a transaction's `work`. */
interface RowsRead {
  readonly stored: Map<string, string>;
  readonly now: number;
  readonly skipped: Set<string>;
  readonly holders: Map<string, string>;
}

/** After this many transactions that found and locked all their rows, the next one expects that too. */
const EXPECTS_AFTER = 4;
/** A wrong expectation costs a third round trip. If one takes longer than this, that could exceed a timeout. */
const NEAR_US = 10_000;

const NO_TABLE = "42P01";
const NO_PERMISSION = "42501";
const READ_ONLY = "25006";
const HELD_TOO_LONG = "25P03";
const TIMED_OUT = "57014";

/** By the code and the message of an error. */
const REMEDIES: readonly (readonly [RegExp, string])[] = [
  [
    /^ECONNREFUSED/,
    "check that the database is running, and that the url has the right host and port",
  ],
  [/^25006/, "the url must point to the primary, and the role must be allowed to write"],
  [/^57014/, "check in pg_locks whether another session has locked the table"],
  [/^28P01|client password/, "check the user and the password in the url"],
  [/^53100/, "give the database more disk space"],
  [/^53300/, "each process needs one connection; raise max_connections, or use a pooler"],
  [/no encryption/, "if the server needs TLS, add sslmode=verify-full to the url"],
  [/certificate/, "for a private CA, add sslmode=verify-full&sslrootcert=FILE to the url"],
];

const PGLITE =
  "it is PGlite, which has only one session; in tests, leave out the store to count in memory";

export class PostgresDatabase implements RowDatabase {
  readonly name = "PostgreSQL";
  readonly timeoutMs = 250;
  persistenceRemedy: string | undefined;
  readonly #config: pg.ClientConfig;
  readonly #table: PostgresTable;
  /** A comment in each COMMIT of counts, by which this store finds its own session in pg_stat_activity. */
  readonly #tag = `/* tidegate ${createSystemId()} */`;
  readonly #clock = createSystemClock();
  readonly #prepared = new PreparedStatements();
  #pool: pg.Pool | undefined;
  #hasTable = false;
  #isPglite = false;
  #role = "the role";
  /** Whether a commit got no answer, so that the server may still be working on it. */
  #hasAbandoned = false;
  /** Of the last row written. If a new row is inserted with its final expiry, its update leaves the indexes alone. */
  #expires = 0;
  /** Number of transactions since one has missed or skipped a row, or was slow. */
  #smoothReads = 0;

  /** @param table with its schema. */
  constructor(config: pg.ClientConfig, table: string) {
    this.#config = config;
    this.#table = new PostgresTable(table);
  }

  get isDisconnected(): boolean {
    return !this.#pool?.totalCount;
  }

  /** Repeats a transaction only if it is certain that the server has committed nothing. */
  async transact(transaction: RowTransaction): Promise<void> {
    for (let isFirst = true; !transaction.isOver; isFirst = false) {
      const session = await this.#connect(transaction);
      if (transaction.isOver) return session.end(false);
      transaction.abort = () => session.end(true);
      try {
        if (this.#hasAbandoned) await this.#endAbandoned(session);
        if (!this.#hasTable) await this.#ensureTable(session);
        await this.#run(session, transaction, isFirst);
        return session.end(false);
      } catch (error) {
        const { code } = error as { code?: string };
        const wasUnprepared = this.#prepared.recover(code);
        const isLost = await session.run(ROLLBACK).then(
          () => false,
          () => true,
        );
        // After a failover, a new connection may lead to the new primary.
        session.end(isLost || code === READ_ONLY || this.#isPglite);
        // The server may have closed an idle connection. The timeout of a short wait may strike outside its block.
        const mayPass =
          isLost || code === READ_ONLY || (code === TIMED_OUT && transaction.awaited.length > 0);
        if (code === HELD_TOO_LONG || wasUnprepared) this.#hasAbandoned = false;
        else if (code === NO_TABLE && this.#hasTable) this.#hasTable = false;
        else if (!mayPass || !isFirst || session.commits) throw this.#withRemedy(error);
      }
    }
  }

  close(): void {
    void this.#pool?.end();
    this.#pool = undefined;
  }

  async #connect(transaction: RowTransaction): Promise<PostgresSession> {
    if (this.#isPglite) throw new Error(PGLITE);
    this.#pool ??= createPool(this.#config);
    const startedAt = this.#clock.steady();
    try {
      return new PostgresSession(await this.#pool.connect(), this.#prepared);
    } catch (cause) {
      // A transaction outlives its time only if this process stood still. The timeouts of the pool and of the server
      // make no allowance for that, so the error says nothing about the database.
      const hasPaused = this.#clock.steady() - startedAt > 1_000 * TRANSACTION_MS;
      if (!transaction.isOver && (hasPaused || isConnectTimeout(cause)))
        return this.#connect(transaction);
      // A function for the password may call fetch(), which fails with a TypeError.
      throw this.#withRemedy(isBug(cause) ? new Error(messageOf(cause), { cause }) : cause);
    }
  }

  /**
   * No timeout ends a commit that waits for a standby or a disk, and neither does closing its connection. Each further
   * transaction would leave one more behind, so none begins until this one has ended.
   */
  async #endAbandoned(session: PostgresSession): Promise<void> {
    const [rows] = await session.run(terminateSessions(this.#tag));
    const stillRunning = Number(rows![0]![0]);
    if (stillRunning > 0)
      throw new Error(
        "the last commit has not finished; check the disk and the synchronous standbys of the database",
      );
    this.#hasAbandoned = false;
  }

  /** Creates only the missing objects. Even with IF NOT EXISTS, CREATE needs a permission, and may wait for writers. */
  async #ensureTable(session: PostgresSession): Promise<void> {
    const { name } = this.#table;
    const [rows] = await session.run(this.#table.inspect());
    const [schema, persistence, fsync, synchronousCommit, role, version] = rows![0]!;
    this.#role = role!;
    this.#isPglite = /PGlite|emscripten|emcc/i.test(version!);
    if (this.#isPglite) throw new Error(PGLITE);
    if (persistence === "u") this.persistenceRemedy = `Run ALTER TABLE ${name} SET LOGGED`;
    else if (fsync === "off") this.persistenceRemedy = "Set fsync = on";
    else if (synchronousCommit === "off")
      this.persistenceRemedy = `Run ALTER ROLE ${role} SET synchronous_commit = on`;
    if (persistence === null) {
      const definition = this.#table.definition().slice(schema === null ? 0 : 1);
      const statements = definition.map((sql): Statement => [sql]);
      await session.run(BEGIN, SET_UP, LOCK_SCHEMA, ...statements, ["COMMIT"]).catch((cause) => {
        if (cause.code !== NO_PERMISSION) throw cause;
        const sql = `${definition.join("; ").replace(/\s+/g, " ")}; ${this.#grants()};`;
        const missing = `the table ${name} is missing, and the role cannot create it (${messageOf(cause)})`;
        throw new Error(`${missing}; run this as another role: ${sql}`, { cause });
      });
    }
    this.#hasTable = true;
  }

  /** Locks and reads the rows. */
  async #read(
    session: PostgresSession,
    transaction: RowTransaction,
    mayWait: boolean,
  ): Promise<RowsRead> {
    const { names, locked, awaited, ageMs, isDurable } = transaction;
    const table = this.#table;
    if (locked.length === 0) {
      const results = await session.run(SET_UP, IS_STANDBY, table.read(names), READ_CLOCK);
      if (results[1]![0]![0] === "f") return rowsRead(results);
      throw Object.assign(new Error("it is a read-only standby, whose counts may lag"), {
        code: READ_ONLY,
      });
    }
    const lock = [isDurable ? SET_UP_LOCKS : SET_UP_ASYNC, table.lock(locked)];
    const hasAll = ({ stored, skipped }: RowsRead) =>
      skipped.size === 0 && locked.every((name) => stored.has(name));
    const statements: Statement[] = [];
    // If all rows exist and are free, that takes four statements in place of nine.
    if (names.length === locked.length && this.#smoothReads >= EXPECTS_AFTER) {
      const read = rowsRead(await session.run(BEGIN, ...lock, READ_CLOCK));
      if (hasAll(read)) return read;
      statements.push(ROLLBACK);
    }
    statements.push(...table.addMissing(locked, this.#expires), BEGIN);
    if (mayWait && awaited.length > 0) statements.push(...table.waitFor(awaited, ageMs));
    const results = await session.run(...statements, ...lock, table.read(names), READ_CLOCK);
    const granted = new Set(results.at(-3)!.map(([name]) => name));
    const read = rowsRead(
      results,
      locked.filter((name) => !granted.has(name)),
    );
    this.#smoothReads = hasAll(read) ? this.#smoothReads + 1 : 0;
    return read;
  }

  async #run(
    session: PostgresSession,
    transaction: RowTransaction,
    mayWait: boolean,
  ): Promise<void> {
    const { locked, work } = transaction;
    const startedAt = this.#clock.steady();
    const { stored, now, skipped, holders } = await this.#read(session, transaction, mayWait);
    if (this.#clock.steady() - startedAt > NEAR_US) this.#smoothReads = 0;
    const { changes, sweep } = work(stored, now, skipped, holders);
    if (locked.length === 0) return;
    for (const { name, text } of changes) stored.set(name, text);
    const written = changes.filter(({ text }) => text !== "");
    const empty = locked.filter((name) => !stored.get(name) && !skipped.has(name));
    if (written.length === 0 && empty.length === 0) return void (await session.run(ROLLBACK));
    this.#expires = written[0]?.expires ?? this.#expires;
    const statements: Statement[] = [];
    if (written.length > 0) statements.push(this.#table.write(written));
    if (empty.length > 0) statements.push(this.#table.remove(empty));
    if (sweep > 0) statements.push(this.#table.sweep(sweep, now));
    session.commits = true;
    this.#hasAbandoned = true;
    await session.run(...statements, [`COMMIT ${this.#tag}`]);
    this.#hasAbandoned = false;
  }

  #grants(): string {
    const role = this.#role;
    const { schema, name } = this.#table;
    return `GRANT USAGE ON SCHEMA ${schema} TO ${role}; GRANT SELECT, INSERT, UPDATE, DELETE ON ${name} TO ${role}`;
  }

  #withRemedy(cause: unknown): unknown {
    // If a host has several addresses, the error of a connection has no message of its own.
    const error = cause instanceof AggregateError ? cause.errors[0] : cause;
    const { code = "", routine } = error as pg.DatabaseError;
    let remedy = REMEDIES.find(([pattern]) => pattern.test(`${code} ${messageOf(error)}`))?.[1];
    if (routine === "check_enable_rls")
      remedy = `run ALTER TABLE ${this.#table.name} DISABLE ROW LEVEL SECURITY`;
    else if (code === NO_PERMISSION) remedy = `run ${this.#grants()}`;
    return remedy === undefined ? error : new Error(`${messageOf(error)}; ${remedy}`, { cause });
  }
}

/** The last two statements must have selected the rows and the clock. An empty row counts as missing. */
function rowsRead(results: readonly TextRows[], notLocked: readonly string[] = []): RowsRead {
  const stored = new Map<string, string>();
  const skipped = new Set(notLocked);
  const holders = new Map<string, string>();
  for (const [name, state, holder] of results.at(-2)!) {
    if (state !== "") stored.set(name!, state!);
    if (skipped.has(name!) && holder !== "0") holders.set(name!, holder!);
  }
  return { stored, now: Number(results.at(-1)![0]![0]), skipped, holders };
}
