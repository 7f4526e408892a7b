// Transactions in PostgreSQL, in two round trips: lock and read, then write and commit. Each is one text of several
// statements. They leave no state in the session, so a pooler may pass each transaction to another one.

import { messageOf } from "../../errors.ts";
import type { RowChange } from "../rows/row-batch.ts";
import type { RowDatabase, RowTransaction } from "./sql-store.ts";

/** The part of a `Pool` of the package `pg` that the store uses. */
export interface PostgresPool {
  /** The number of its connections. */
  readonly totalCount: number;
  /** Returns a connection for the use of the store alone. */
  connect(): Promise<PostgresClient>;
}

/** A connection of the pool. */
export interface PostgresClient {
  /** Runs statements, and returns the result of each. */
  query(text: string): Promise<unknown>;
  /** Returns the connection to the pool, or closes it. */
  release(closes?: boolean): void;
  /** Adds a listener for the end of the connection. */
  on(event: "error", listener: (error: Error) => void): unknown;
  /** Removes it. */
  removeListener(event: "error", listener: (error: Error) => void): unknown;
}

interface PostgresResult {
  readonly rows: readonly Readonly<Record<"name" | "state" | "time", string>>[];
}

/** The server takes the locks from a node that is silent for this long. It doubles for a node that is only slow. */
const LEAST_HOLD_MS = 100;
const MOST_HOLD_MS = 1_000;
/** The server may not notice that the store has given up, as while it waits for a lock. */
const STATEMENT_MS = 5_000;

/** In microseconds. Not now(): that is the time before the wait for the locks. */
const CLOCK = "(date_part('epoch', clock_timestamp()) * 1000000)::bigint AS time";
/** RETURNING spares a statement, and a fifth of the server's time for one row. But it writes each row once more. */
const MAX_RETURNED = 8;

const [NO_TABLE, NO_RIGHT, HELD_TOO_LONG] = ["42P01", "42501", "25P03"];

export function schemaOf(table: string): string {
  return `CREATE TABLE IF NOT EXISTS ${quoted(table)} (
  name text COLLATE "C" PRIMARY KEY,
  state text NOT NULL,
  expires bigint NOT NULL
) WITH (fillfactor = 50);
CREATE INDEX IF NOT EXISTS "${table.split(".").at(-1)}_expires" ON ${quoted(table)} (expires);`;
}

export class InPostgres implements RowDatabase {
  readonly name = "PostgreSQL";
  readonly deadlineMs = 250;
  readonly #pool: PostgresPool;
  readonly #table: string;
  #holdMs = LEAST_HOLD_MS;
  /** Of the last row written. If a new row is inserted with its final expiry, its update leaves the indexes alone. */
  #expires = 0;
  /** The row of the last transaction, if it locked only one and left it in the table. */
  #busyRow: string | undefined;
  /** The request for a connection. The next transaction takes it over, so an outage never fills the pool. */
  #connecting: Promise<PostgresClient> | undefined;
  #newest: RowTransaction | undefined;

  constructor(pool: PostgresPool, table: string) {
    this.#pool = pool;
    this.#table = table;
  }

  /** Repeats a transaction only if it is certain that the server has committed nothing. */
  async transact(transaction: RowTransaction): Promise<void> {
    this.#newest = transaction;
    for (let [creates, isFirst] = [false, true]; !transaction.isOver; isFirst = false) {
      const session = await this.#open(transaction);
      if (session === undefined) return;
      try {
        if (creates) await this.#create(session);
        await this.#run(session, transaction);
        this.#holdMs = Math.max(this.#holdMs - 1, LEAST_HOLD_MS);
        return session.end(false);
      } catch (error) {
        session.end(true);
        const { code } = error as { code?: string };
        // The server may have closed an idle connection, as in a restart.
        const isStale = isFirst && !session.commits && !/^(?!57P|08)\d\w{4}$/.test(code ?? "");
        if (code === HELD_TOO_LONG) this.#holdMs = Math.min(2 * this.#holdMs, MOST_HOLD_MS);
        else if (code === NO_TABLE && !creates) creates = true;
        else if (code === NO_RIGHT) throw this.#lacksRight(error);
        else if (!isStale) throw error;
      }
    }
  }

  /** Returns undefined if the time of the transaction is over. */
  async #open(transaction: RowTransaction): Promise<PostgresSession | undefined> {
    this.#connecting ??= this.#pool.connect();
    const client = await this.#connecting.finally(() => {
      if (transaction === this.#newest) this.#connecting = undefined;
    });
    if (transaction !== this.#newest) return undefined;
    if (transaction.isOver) return void client.release();
    const session = new PostgresSession(client);
    transaction.abort = () => session.end(true);
    return session;
  }

  /** Only after the table was missed: CREATE INDEX waits for all writers, even if the index exists. */
  async #create(session: PostgresSession): Promise<void> {
    // IF NOT EXISTS fails if two nodes run it at once.
    const lock = `SELECT pg_advisory_xact_lock(hashtext('tidegate ${this.#table}'))`;
    await session.query(`${lock}; ${schemaOf(this.#table)}`).catch((error) => {
      throw error.code === NO_RIGHT ? this.#lacksTable(error) : error;
    });
  }

  #begin(): string {
    return `BEGIN ISOLATION LEVEL READ COMMITTED;
      SET LOCAL idle_in_transaction_session_timeout = ${this.#holdMs}; SET LOCAL statement_timeout = ${STATEMENT_MS}`;
  }

  /** Returns the statements that lock and read the rows. The last one returns them, each with the time. */
  #readRows({ names, locked }: RowTransaction): string {
    const table = quoted(this.#table);
    const read = `SELECT name, state, ${CLOCK} FROM ${table} WHERE name = ANY(${listOf(names)})`;
    // A look may find no row, and needs the time all the same.
    if (locked.length === 0) return `${read} UNION ALL SELECT '', '', ${CLOCK}`;
    // One order prevents deadlocks. A missing row is locked by inserting an empty one, which is never committed.
    const lock = `${this.#begin()};
      INSERT INTO ${table} AS t VALUES ${locked.toSorted().map((name) => `(${literal(name)}, '', ${this.#expires})`)}
        ON CONFLICT (name) DO UPDATE SET state = t.state`;
    const isShort = names.length === locked.length && names.length <= MAX_RETURNED;
    return isShort ? `${lock} RETURNING name, state, ${CLOCK}` : `${lock} WHERE false; ${read}`;
  }

  /** Unlike the upsert, it adds no version of the row. The outer query reads the clock after the wait for the lock. */
  #readBusyRow(name: string): string {
    return `${this.#begin()}; SELECT name, state, ${CLOCK}
      FROM (SELECT name, state FROM ${quoted(this.#table)} WHERE name = ${literal(name)} FOR UPDATE) AS t`;
  }

  async #run(session: PostgresSession, transaction: RowTransaction): Promise<void> {
    const { names, locked, work } = transaction;
    const table = quoted(this.#table);
    const only = names.length === 1 ? locked[0] : undefined;
    const isBusy = only !== undefined && only === this.#busyRow;
    const sql = isBusy ? this.#readBusyRow(only) : this.#readRows(transaction);
    const { rows } = [await session.query(sql)].flat().at(-1) as PostgresResult;
    this.#busyRow = undefined;
    if (rows.length === 0) {
      // The busy row was deleted meanwhile.
      await session.query("ROLLBACK");
      return this.#run(session, transaction);
    }
    const texts = new Map<string, string>();
    for (const { name, state } of rows) if (state !== "") texts.set(name, state);
    const now = Number(rows.at(-1)!.time);
    const { changes, sweep } = work(texts, now);
    for (const { name, text } of changes) texts.set(name, text);
    if (only !== undefined && texts.get(only)) this.#busyRow = only;
    if (changes.length === 0) {
      if (locked.length > 0) await session.query("ROLLBACK");
      return;
    }
    this.#expires = changes[0]!.expires;
    const empty = locked.filter((name) => !texts.get(name));
    const statements = [
      writeRows(table, changes),
      empty.length > 0 && `DELETE FROM ${table} WHERE name = ANY(${listOf(empty)})`,
      sweep > 0 && sweepRows(table, sweep, now),
      "COMMIT",
    ];
    session.commits = true;
    await session.query(statements.filter(Boolean).join("; "));
  }

  #lacksRight(cause: unknown): Error {
    const remedy = `GRANT SELECT, INSERT, UPDATE, DELETE ON ${this.#table} to the role, and USAGE on its schema`;
    return new Error(`${messageOf(cause)}; ${remedy}`, { cause });
  }

  #lacksTable(cause: unknown): Error {
    const missing = `the table ${this.#table} is missing, and the role cannot create it (${messageOf(cause)})`;
    return new Error(`${missing}; run the SQL of postgresSchema() as another role`, { cause });
  }
}

/** A connection while the store has it. */
class PostgresSession {
  /** Whether a COMMIT may have been sent. */
  commits = false;
  readonly #client: PostgresClient;
  #hasEnded = false;
  /** Why the server has closed the connection. Without a listener, that error would end the process. */
  #failure: Error | undefined;
  readonly #listener = (error: Error) => {
    this.#failure ??= error;
  };

  constructor(client: PostgresClient) {
    this.#client = client;
    client.on("error", this.#listener);
  }

  query(text: string): Promise<unknown> {
    return this.#failure ? Promise.reject(this.#failure) : this.#client.query(text);
  }

  end(closes: boolean): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#client.release(closes);
    if (!closes) this.#client.removeListener("error", this.#listener);
  }
}

/** All rows exist. An upsert finds them by the index, whatever the statistics of the table are. */
function writeRows(table: string, changes: readonly RowChange[]): string {
  const rows = changes.map(
    ({ name, text, expires }) => `(${literal(name)}, ${literal(text)}, ${expires})`,
  );
  return `INSERT INTO ${table} VALUES ${rows}
    ON CONFLICT (name) DO UPDATE SET state = excluded.state, expires = excluded.expires`;
}

function sweepRows(table: string, most: number, now: number): string {
  return `DELETE FROM ${table} WHERE name = ANY(ARRAY(SELECT name FROM ${table}
    WHERE expires < ${Math.floor(now / 1_000_000)} ORDER BY expires LIMIT ${most} FOR UPDATE SKIP LOCKED))`;
}

/** For printable ASCII. With the E, it means the same under any `standard_conforming_strings`. */
function literal(text: string): string {
  return `E'${text.replace(/['\\]/g, "$&$&")}'`;
}

/** JSON quotes printable ASCII as an array of PostgreSQL does. */
function listOf(texts: readonly string[]): string {
  return `${literal(`{${JSON.stringify(texts).slice(1, -1)}}`)}::text[]`;
}

function quoted(table: string): string {
  return `"${table.replace(".", '"."')}"`;
}
