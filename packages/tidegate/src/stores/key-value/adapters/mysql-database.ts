// The adapter for MySQL and MariaDB. A write compares the whole value, and its expiry comes from the server's clock.

import { messageOf } from "../../../platform/message-of.ts";
import { asRecord } from "../../../platform/untyped.ts";
import type { BuiltInDatabase } from "../built-in-database.ts";
import type { Change, Entry } from "../database.ts";
import { ExpiryProblem, ExpiryTask } from "../expiry-task.ts";
import type { MysqlPool } from "./mysql-pool.ts";

/** Another writer was first. MariaDB reports ER_CHECKREAD under SERIALIZABLE with innodb_snapshot_isolation. */
const CONFLICT_CODES: readonly unknown[] = ["ER_DUP_ENTRY", "ER_LOCK_DEADLOCK", "ER_CHECKREAD"];
const NO_PERMISSION = "ER_TABLEACCESS_DENIED_ERROR";

/** The table may have rows of the application. With LIKE, the server might scan the primary key. */
const IS_EXPIRED = "expires_at < UNIX_TIMESTAMP() AND LEFT(id, 9) = 'tidegate_'";
/** A DELETE of this many rows holds its locks for some milliseconds. */
const SWEEP_ROWS = 1_000;
const SWEEP_SECONDS = 10;

/** The values of `read_only` and `innodb_read_only` on a primary. In MariaDB 12, the first is an enumeration. */
const WRITABLE = ["0", "OFF"];

const USE_PRIMARY = "the url must point to the primary";
const REMEDIES: Readonly<Record<string, string>> = {
  ER_ACCESS_DENIED_ERROR: "check the user and the password in the url",
  ER_NO_DB_ERROR: "end the url with the name of a database",
  ER_OPTION_PREVENTS_STATEMENT: USE_PRIMARY,
  ER_DATA_TOO_LONG: "change the column to MEDIUMBLOB, or lower maxValueBytes",
};

type Row = [value: Uint8Array | null, ...readOnlyFlags: (number | string)[]];

interface WriteSummary {
  readonly affectedRows: number;
}

/** The columns are binary, because text columns ignore the case of letters by default. */
export function defineTable(table: string): string {
  return `CREATE TABLE IF NOT EXISTS ${table} (
  id VARBINARY(52) PRIMARY KEY,
  value MEDIUMBLOB NOT NULL,
  expires_at BIGINT NOT NULL,
  INDEX (expires_at)
)`;
}

export class MysqlDatabase implements BuiltInDatabase {
  readonly name = "MySQL";
  readonly longestValueBytes = 16_000_000;
  readonly client: object | undefined;
  readonly expiry = new ExpiryTask((signal) => this.#sweep(signal));
  readonly #pool: MysqlPool;
  readonly #table: string;
  readonly #sql: Readonly<Record<"select" | "insert" | "update" | "sweep", string>>;

  /** @param table quoted for SQL. */
  constructor(pool: MysqlPool, table: string) {
    this.client = pool.client;
    this.#pool = pool;
    this.#table = table;

    const assignments = "value = ?, expires_at = UNIX_TIMESTAMP() + ?";
    this.#sql = {
      // The readers of Aurora set only the second variable.
      select: `SELECT (SELECT value FROM ${table} WHERE id = ?), @@read_only, @@innodb_read_only`,
      insert: `INSERT ${table} SET ${assignments}, id = ?`,
      update: `UPDATE ${table} SET ${assignments} WHERE id = ? AND value = ?`,
      sweep: `DELETE FROM ${table} WHERE ${IS_EXPIRED} ORDER BY expires_at LIMIT ${SWEEP_ROWS}`,
    };
  }

  async get(key: string, signal?: AbortSignal): Promise<Entry | undefined> {
    const rows = (await this.#execute(this.#sql.select, [key], signal)) as [Row];
    const [[value, ...readOnlyFlags]] = rows;
    if (readOnlyFlags.some((flag) => !WRITABLE.includes(String(flag)))) {
      // A former primary still answers reads, but its counts may be old.
      this.#pool.condemnConnections();
      throw new Error(`the server is read-only; ${USE_PRIMARY}`);
    }
    return value === null ? undefined : { value: String(value) };
  }

  async compareAndSet(key: string, change: Change, signal?: AbortSignal): Promise<Entry | false> {
    const { expected, value, ttlSeconds } = change;
    const [sql, values] = expected
      ? [this.#sql.update, [value, ttlSeconds, key, expected.value]]
      : [this.#sql.insert, [value, ttlSeconds, key]];

    let summary: WriteSummary;
    try {
      summary = (await this.#execute(sql, values, signal)) as WriteSummary;
    } catch (error) {
      if (CONFLICT_CODES.includes(asRecord(error).code)) return false;
      throw error;
    }

    this.expiry.startIfDue();
    return summary.affectedRows === 1 ? { value } : false;
  }

  close(): Promise<void> {
    return this.#pool.close();
  }

  /** Runs a statement, and creates the table if it is missing. */
  async #execute(
    sql: string,
    values: unknown[],
    signal: AbortSignal | undefined,
  ): Promise<unknown> {
    try {
      return await this.#pool.execute(sql, values, signal);
    } catch (error) {
      if (asRecord(error).code !== "ER_NO_SUCH_TABLE") throw this.#withRemedy(error);
    }

    await this.#pool.execute(defineTable(this.#table), [], signal).catch((error) => {
      throw this.#withRemedy(error);
    });
    return this.#pool.execute(sql, values, signal);
  }

  /** Deletes expired rows. If more are left, the next write starts the next sweep, so that sweeps keep up. */
  async #sweep(signal: AbortSignal): Promise<number> {
    try {
      const { affectedRows } = (await this.#pool.execute(
        this.#sql.sweep,
        [],
        signal,
      )) as WriteSummary;
      return affectedRows === SWEEP_ROWS ? 0 : SWEEP_SECONDS;
    } catch (error) {
      const { code } = asRecord(error);
      if (CONFLICT_CODES.includes(code)) return 0;
      if (code !== NO_PERMISSION) throw error;

      throw new ExpiryProblem(
        `${messageOf(error)}; run GRANT DELETE ON ${this.#table} TO the user`,
      );
    }
  }

  #withRemedy(cause: unknown): unknown {
    const { code } = asRecord(cause);
    const remedy = code === NO_PERMISSION ? this.#describeSetUp() : REMEDIES[String(code)];
    return remedy === undefined ? cause : new Error(`${messageOf(cause)}; ${remedy}`, { cause });
  }

  /** MySQL does not tell a user without permissions whether the table exists, so the advice covers both. */
  #describeSetUp(): string {
    const create = defineTable(this.#table).replace(/\s+/g, " ");
    const grant = `GRANT SELECT, INSERT, UPDATE, DELETE ON ${this.#table} TO the user`;
    return `run this as another user: ${create}; ${grant}`;
  }
}
