// The SQL of the store in PostgreSQL. All settings end with their transaction, so a pooler may pass each transaction to
// another session.

import type { RowChange } from "../rows/row-batch.ts";
import type { Statement } from "./postgres-session.ts";
import { TRANSACTION_MS } from "./row-database.ts";

/**
 * The wait for rows that were skipped before. It is short, because the node's other calls wait too. It grows with the
 * age of a call, so the oldest calls stay in the server's queue while younger ones leave it.
 */
const MIN_WAIT_MS = 25;
const MAX_WAIT_MS = 250;
const WAIT_SHARE = 0.25;
/** The server must give up before the store does: an abandoned statement would keep its connection. */
const STATEMENT_MS = 0.8 * TRANSACTION_MS;
/**
 * With row_security off, a policy that would hide rows causes an error instead. With enable_seqscan off, a prepared
 * statement uses the index even if it was planned while the table was nearly empty. If a migration has dropped an
 * index, that setting inflates the estimated cost, and the JIT would compile the statement at each use.
 */
const SETTINGS = `set_config('statement_timeout', '${STATEMENT_MS}', true), set_config('row_security', 'off', true),
  set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true)`;
const ASYNC_COMMIT = "set_config('synchronous_commit', 'off', true)";
/** A node that vanishes in the middle of a message does not count as idle. PostgreSQL has this setting from 17 on. */
const MAX_AGE = `CASE current_setting('transaction_timeout', true)
  WHEN '0' THEN set_config('transaction_timeout', '5s', true) END`;
const LOCK_SETTINGS = `${SETTINGS}, set_config('idle_in_transaction_session_timeout', '${TRANSACTION_MS}', true),
  ${MAX_AGE}`;
/** In microseconds. Not now(): that is the time before the locks were taken. */
const CLOCK = "(date_part('epoch', clock_timestamp()) * 1000000)::bigint";

/**
 * Pgpool-II may answer a SELECT from its cache, or send it to a standby that lags behind. Depending on its settings, it
 * ignores both hints in comments and volatile functions, but it always sends a locking SELECT to the primary. So every
 * SELECT here has a locking clause. Without a table to apply to, the clause locks nothing.
 */
const ON_PRIMARY = "FOR SHARE";

export const SET_UP: Statement = select(SETTINGS);
export const READ_CLOCK: Statement = select(CLOCK);
export const IS_STANDBY: Statement = select("pg_is_in_recovery()");
export const BEGIN: Statement = ["BEGIN ISOLATION LEVEL READ COMMITTED"];
export const ROLLBACK: Statement = ["ROLLBACK"];

/** Like SET_UP. The server also ends the transaction, and frees its rows, if this node is silent for a second. */
export const SET_UP_LOCKS: Statement = select(LOCK_SETTINGS);
/** Like SET_UP_LOCKS. The commit waits neither for the disk nor for a standby. */
export const SET_UP_ASYNC: Statement = select(`${LOCK_SETTINGS}, ${ASYNC_COMMIT}`);

/** Lets one node at a time create the table, because IF NOT EXISTS fails if two nodes run it at once. */
export const LOCK_SCHEMA: Statement = select("pg_advisory_xact_lock(hashtext('tidegate'))");

/** Terminates the sessions that are still running a statement with this tag at its end, and selects their number. */
export function terminateSessions(tag: string): Statement {
  const count = `(SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
    WHERE state <> 'idle' AND query LIKE $1)`;
  return select(count, `%${tag}`);
}

export class PostgresTable {
  /** With its schema. */
  readonly name: string;
  readonly schema: string;
  readonly #quoted: string;

  constructor(name: string) {
    this.name = name;
    this.schema = name.split(".")[0]!;
    this.#quoted = `"${name.replace(".", '"."')}"`;
  }

  /** Returns the SQL that creates the schema, the table and its index. */
  definition(): [schema: string, table: string, index: string] {
    return [
      `CREATE SCHEMA IF NOT EXISTS "${this.schema}"`,
      `CREATE TABLE IF NOT EXISTS ${this.#quoted} (
  name text COLLATE "C" PRIMARY KEY,
  state text NOT NULL,
  expires bigint NOT NULL
) WITH (fillfactor = 50)`,
      `CREATE INDEX IF NOT EXISTS "${this.name.split(".")[1]}_expires" ON ${this.#quoted} (expires)`,
    ];
  }

  /** Selects the schema and the table's persistence, each null if it is missing; two settings; role; version. */
  inspect(): Statement {
    const columns = `to_regnamespace($1),
      (SELECT relpersistence FROM pg_class WHERE relnamespace = to_regnamespace($1) AND relname = $2),
      current_setting('fsync'), current_setting('synchronous_commit'), quote_ident(current_user), version()`;
    return select(columns, ...this.name.split("."));
  }

  /** Selects the name and the state of each row, and the transaction that has locked it last, or 0. */
  read(names: readonly string[]): Statement {
    // A read must not wait for writers, so its locking clause applies only to a subquery without a table.
    const sql = `SELECT name, state, xmax FROM ${this.#quoted}, (SELECT) AS no_table
      WHERE ${isOneOf(names)} ${ON_PRIMARY} OF no_table`;
    return [sql, names.join("\n")];
  }

  /** Like `read`, for the rows that can be locked without a wait. */
  lock(names: readonly string[]): Statement {
    const sql = `SELECT name, state, xmax FROM ${this.#quoted} WHERE ${isOneOf(names)} FOR UPDATE SKIP LOCKED`;
    return [sql, names.join("\n")];
  }

  /**
   * Inserts an empty row for each missing one, in a transaction of its own: other nodes can skip a locked row, but not
   * an insert that is still open. ON CONFLICT alone would wait for the writer of an existing row.
   */
  addMissing(names: readonly string[], expires: number): Statement[] {
    const insert = `INSERT INTO ${this.#quoted} (name, state, expires)
      SELECT wanted, '', $2 FROM unnest(${list("$1")}) wanted
      WHERE (SELECT true FROM ${this.#quoted} WHERE name = wanted) IS NULL ON CONFLICT (name) DO NOTHING`;
    return [
      BEGIN,
      select(`${SETTINGS}, ${ASYNC_COMMIT}`),
      [insert, names.toSorted().join("\n"), `${expires}`],
      ["COMMIT"],
    ];
  }

  /**
   * Locks all rows, or none if that takes too long. One order for all nodes prevents deadlocks, even if a
   * migration has dropped the collation. Only a block of PL/pgSQL can go on after a timeout, and it has no parameters.
   */
  waitFor(names: readonly string[], ageMs: number): Statement[] {
    const block = `DO $$ BEGIN
      PERFORM FROM ${this.#quoted} WHERE name = ANY(${list("current_setting('tidegate.names')")})
        ORDER BY name COLLATE "C" FOR UPDATE;
      EXCEPTION WHEN query_canceled OR lock_not_available THEN NULL; END $$`;
    const settings = `set_config('tidegate.names', $1, true), set_config('statement_timeout', $2, true)`;
    const waitMs = Math.min(Math.max(Math.round(WAIT_SHARE * ageMs), MIN_WAIT_MS), MAX_WAIT_MS);
    return [select(settings, names.join("\n"), `${waitMs}`), [block]];
  }

  /** An upsert finds its rows by the index, whatever the statistics of the table are. */
  write(rows: readonly RowChange[]): Statement {
    const values =
      rows.length === 1
        ? "VALUES ($1, $2, $3)"
        : `SELECT * FROM unnest(${list("$1")}, ${list("$2")}, ${list("$3")}::bigint[])`;
    const sql = `INSERT INTO ${this.#quoted} (name, state, expires) ${values}
      ON CONFLICT (name) DO UPDATE SET state = excluded.state, expires = excluded.expires`;
    const column = (field: keyof RowChange) => rows.map((row) => row[field]).join("\n");
    return [sql, column("name"), column("text"), column("expires")];
  }

  remove(names: readonly string[]): Statement {
    return [`DELETE FROM ${this.#quoted} WHERE ${isOneOf(names)}`, names.join("\n")];
  }

  sweep(max: number, now: number): Statement {
    const sql = `DELETE FROM ${this.#quoted} WHERE name = ANY(ARRAY(SELECT name FROM ${this.#quoted}
      WHERE expires < $1 ORDER BY expires LIMIT $2 FOR UPDATE SKIP LOCKED))`;
    return [sql, `${Math.floor(now / 1_000_000)}`, `${max}`];
  }
}

/** Evaluates expressions on the primary. */
function select(expressions: string, ...parameters: string[]): Statement {
  return [`SELECT ${expressions} ${ON_PRIMARY}`, ...parameters];
}

/** Names and states are printable ASCII, so a list of them can be one string of lines. */
function list(lines: string): string {
  return `string_to_array(${lines}, E'\\n')`;
}

function isOneOf(names: readonly string[]): string {
  return names.length === 1 ? "name = $1" : `name = ANY(${list("$1")})`;
}
