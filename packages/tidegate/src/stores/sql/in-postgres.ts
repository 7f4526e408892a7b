// Transactions in PostgreSQL, in two round trips: lock and read, then write and commit. Each is one text of several
// statements. They leave no state in the session, so a pooler may pass each transaction to another one.

import { messageOf } from "../../errors.ts";
import { deleteRows, lockRows, readRows, schemaOf, sweepRows, writeRows } from "./postgres-sql.ts";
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
  readonly rows: readonly [{ readonly lines: string }];
}

/** The rows that exist, by name, and the database's time in microseconds. */
interface RowsRead {
  readonly texts: Map<string, string>;
  readonly now: number;
}

/** The server takes the locks from a node that is silent for this long. It doubles for a node that is only slow. */
const LEAST_HOLD_MS = 100;
const MOST_HOLD_MS = 1_000;
/** After this many transactions that found all their rows, the next one expects that too. */
const EXPECTS_AFTER = 4;

const [NO_TABLE, NO_ROUTINE, NO_RIGHT, HELD_TOO_LONG] = ["42P01", "42883", "42501", "25P03"];

export class InPostgres implements RowDatabase {
  readonly name = "PostgreSQL";
  readonly deadlineMs = 250;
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
        else if ((code === NO_TABLE || code === NO_ROUTINE) && !creates) creates = true;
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

  /** Only after a part was missed: CREATE INDEX waits for all writers, even if the index exists. */
  async #create(session: PostgresSession): Promise<void> {
    // IF NOT EXISTS fails if two nodes run it at once.
    const lock = `SELECT pg_advisory_xact_lock(hashtext('tidegate ${this.#table}'))`;
    await session.query(`${lock}; ${schemaOf(this.#table)}`).catch((error) => {
      throw error.code === NO_RIGHT ? this.#lacksTable(error) : error;
    });
  }

  /** Locks and reads the rows. */
  async #read(session: PostgresSession, { names, locked }: RowTransaction): Promise<RowsRead> {
    const table = this.#table;
    if (locked.length === 0) return session.read(readRows(table, names));
    const lock = (upserted: readonly string[]) =>
      lockRows(table, names, { upserted, expires: this.#expires, holdMs: this.#holdMs });
    const hasAll = ({ texts }: RowsRead) => locked.every((name) => texts.has(name));
    // Without the upsert, a batch takes a fifth less of the server's time.
    const expectsAll = names.length === locked.length && this.#sinceMissing >= EXPECTS_AFTER;
    if (expectsAll) {
      const read = await session.read(lock([]));
      if (hasAll(read)) return read;
    }
    // The first locks must go, because the missing rows may come before them in the order.
    const read = await session.read((expectsAll ? "ROLLBACK; " : "") + lock(locked));
    this.#sinceMissing = hasAll(read) ? this.#sinceMissing + 1 : 0;
    return read;
  }

  async #run(session: PostgresSession, transaction: RowTransaction): Promise<void> {
    const { locked, work } = transaction;
    const table = this.#table;
    const { texts, now } = await this.#read(session, transaction);
    const { changes, sweep } = work(texts, now);
    for (const { name, text } of changes) texts.set(name, text);
    if (changes.length === 0) {
      if (locked.length > 0) await session.query("ROLLBACK");
      return;
    }
    this.#expires = changes[0]!.expires;
    const empty = locked.filter((name) => !texts.get(name));
    const written = changes.filter(({ text }) => text !== "");
    const statements = [
      writeRows(table, written),
      empty.length > 0 && deleteRows(table, empty),
      sweep > 0 && sweepRows(table, sweep, now),
      "COMMIT",
    ];
    session.commits = true;
    await session.query(statements.filter(Boolean).join("; "));
  }

  #lacksRight(cause: unknown): Error {
    const rights = "EXECUTE on its two routines, and USAGE on its schema";
    const remedy = `GRANT SELECT, INSERT, UPDATE, DELETE ON ${this.#table} to the role, ${rights}`;
    return new Error(`${messageOf(cause)}; ${remedy}`, { cause });
  }

  #lacksTable(cause: unknown): Error {
    const missing = `the table ${this.#table} is missing, or one of its routines, and the role cannot create it`;
    const remedy = "run the SQL of postgresSchema() as another role";
    return new Error(`${missing} (${messageOf(cause)}); ${remedy}`, { cause });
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

  /** Runs statements. The last one must be of readRows() or lockRows(). */
  async read(text: string): Promise<RowsRead> {
    const { rows } = [await this.query(text)].flat().at(-1) as PostgresResult;
    const texts = new Map<string, string>();
    const lines = rows[0].lines.split("\n");
    const now = Number(lines.pop());
    for (const line of lines) {
      const tab = line.indexOf("\t");
      if (tab < line.length - 1) texts.set(line.slice(0, tab), line.slice(tab + 1));
    }
    return { texts, now };
  }

  end(closes: boolean): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#client.release(closes);
    if (!closes) this.#client.removeListener("error", this.#listener);
  }
}
