// Transactions in PostgreSQL, in two round trips: lock and read, then write and commit. Each is one string of several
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
  /** Each line has the name of a row, a tab and its text. */
  readonly rows: readonly { readonly lines: string | null; readonly time: string }[];
}

/** The rows that exist, by name, and the database's time in microseconds. */
interface RowsRead {
  readonly stored: Map<string, string>;
  readonly now: number;
}

/** The server takes the locks from a node that is silent for this long. It doubles for a node that is only slow. */
const LEAST_HOLD_MS = 100;
const MOST_HOLD_MS = 1_000;
/** The server may not notice that the store has given up, as while it waits for a lock. */
const STATEMENT_MS = 5_000;

/** In microseconds. Not now(): that is the time before the wait for the locks. */
const CLOCK = "(date_part('epoch', clock_timestamp()) * 1000000)::bigint AS time";
/** Only a damaged row has a line break. */
const LINE = "name || E'\\t' || replace(state, E'\\n', ' ')";
const ONE_LINE = `${LINE} AS lines, ${CLOCK}`;
const ALL_LINES = `string_agg(${LINE}, E'\\n') AS lines, ${CLOCK}`;
/** Up to this many rows, the time goes into planning the statements. Beyond it, into the rows. */
const FEW_ROWS = 8;
/** After this many transactions that found all their rows, the next one expects that too. */
const EXPECTS_AFTER = 4;

const NO_TABLE = "42P01";
const NO_PERMISSION = "42501";
const HELD_TOO_LONG = "25P03";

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
  readonly timeoutMs = 250;
  readonly #pool: PostgresPool;
  readonly #table: string;
  #holdMs = LEAST_HOLD_MS;
  /** Of the last row written. If a new row is inserted with its final expiry, its update leaves the indexes alone. */
  #expires = 0;
  /** Number of transactions since one had to lock a missing row. */
  #sinceMissing = 0;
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
    let creates = false;
    for (let isFirst = true; !transaction.isOver; isFirst = false) {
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
        else if (code === NO_PERMISSION) throw this.#lacksPermission(error);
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
      throw error.code === NO_PERMISSION ? this.#lacksTable(error) : error;
    });
  }

  /** Locks and reads the rows. */
  async #read(session: PostgresSession, { names, locked }: RowTransaction): Promise<RowsRead> {
    const table = quoted(this.#table);
    const from = `FROM ${table} WHERE ${isOneOf(names)}`;
    if (locked.length === 0) return session.read(`SELECT ${ALL_LINES} ${from}`);
    let begin = `BEGIN ISOLATION LEVEL READ COMMITTED;
      SET LOCAL idle_in_transaction_session_timeout = ${this.#holdMs}; SET LOCAL statement_timeout = ${STATEMENT_MS}`;
    const locksAll = names.length === locked.length;
    const isShort = locksAll && names.length <= FEW_ROWS;
    const hasAll = ({ stored }: RowsRead) => locked.every((name) => stored.has(name));
    if (locksAll && this.#sinceMissing >= EXPECTS_AFTER) {
      // It takes a fifth less of the server's time, and adds no version of a row. The outer query reads the clock after
      // the wait for the locks. The order must be that of the upsert, even if a migration has dropped the collation.
      const rows = `(SELECT name, state ${from} ORDER BY name COLLATE "C" FOR UPDATE) AS t`;
      const read = await session.read(
        `${begin}; SELECT ${isShort ? ONE_LINE : ALL_LINES} FROM ${rows}`,
      );
      if (hasAll(read)) return read;
      // All nodes take their locks in the order of the names. That prevents deadlocks.
      begin = `ROLLBACK; ${begin}`;
    }
    // A missing row is locked by inserting an empty one, which is never committed.
    const empty = locked.toSorted().map((name) => ({ name, text: "", expires: this.#expires }));
    const lock = `${begin}; ${upsert(table, empty)} SET state = t.state`;
    // RETURNING spares a statement, but writes each row once more.
    const read = await session.read(
      isShort
        ? `${lock} RETURNING ${ONE_LINE}`
        : `${lock} WHERE false; SELECT ${ALL_LINES} ${from}`,
    );
    this.#sinceMissing = hasAll(read) ? this.#sinceMissing + 1 : 0;
    return read;
  }

  async #run(session: PostgresSession, transaction: RowTransaction): Promise<void> {
    const { locked, work } = transaction;
    const table = quoted(this.#table);
    const { stored, now } = await this.#read(session, transaction);
    const { changes, sweep } = work(stored, now);
    for (const { name, text } of changes) stored.set(name, text);
    if (changes.length === 0) {
      if (locked.length > 0) await session.query("ROLLBACK");
      return;
    }
    this.#expires = changes[0]!.expires;
    const empty = locked.filter((name) => !stored.get(name));
    const statements = [
      `${upsert(table, changes)} SET state = excluded.state, expires = excluded.expires`,
      empty.length > 0 && `DELETE FROM ${table} WHERE ${isOneOf(empty)}`,
      sweep > 0 && sweepRows(table, sweep, now),
      "COMMIT",
    ];
    session.commits = true;
    await session.query(statements.filter(Boolean).join("; "));
  }

  #lacksPermission(cause: unknown): Error {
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

  /** Runs statements. The last one must select ONE_LINE or ALL_LINES. */
  async read(text: string): Promise<RowsRead> {
    const { rows } = [await this.query(text)].flat().at(-1) as PostgresResult;
    const stored = new Map<string, string>();
    for (const line of rows.flatMap(({ lines }) => lines?.split("\n") ?? [])) {
      const tab = line.indexOf("\t");
      if (tab < line.length - 1) stored.set(line.slice(0, tab), line.slice(tab + 1));
    }
    return { stored, now: Number(rows.at(-1)?.time) };
  }

  end(closes: boolean): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#client.release(closes);
    if (!closes) this.#client.removeListener("error", this.#listener);
  }
}

/** Returns the statement up to its SET. It finds rows by the index, whatever the statistics of the table are. */
function upsert(table: string, rows: readonly RowChange[]): string {
  const values =
    rows.length <= FEW_ROWS
      ? `VALUES ${rows.map(({ name, text, expires }) => `(${literal(name)}, ${literal(text)}, ${expires})`)}`
      : `SELECT * FROM unnest(${arrayOf(rows.map(({ name }) => name))}, ${arrayOf(rows.map(({ text }) => text))},
          '{${rows.map(({ expires }) => expires)}}'::bigint[])`;
  return `INSERT INTO ${table} AS t ${values} ON CONFLICT (name) DO UPDATE`;
}

function sweepRows(table: string, most: number, now: number): string {
  return `DELETE FROM ${table} WHERE name = ANY(ARRAY(SELECT name FROM ${table}
    WHERE expires < ${Math.floor(now / 1_000_000)} ORDER BY expires LIMIT ${most} FOR UPDATE SKIP LOCKED))`;
}

/** For ASCII. With the E, it means the same under any `standard_conforming_strings`. */
function literal(text: string): string {
  return `E'${text.replace(/['\\]/g, "$&$&")}'`;
}

function arrayOf(values: readonly string[]): string {
  return `string_to_array(${literal(values.join("\n"))}, E'\\n')`;
}

function isOneOf(names: readonly string[]): string {
  return names.length === 1 ? `name = ${literal(names[0]!)}` : `name = ANY(${arrayOf(names)})`;
}

function quoted(table: string): string {
  return `"${table.replace(".", '"."')}"`;
}
