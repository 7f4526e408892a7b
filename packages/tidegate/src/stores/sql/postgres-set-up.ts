// Prepares PostgreSQL for the store: creates the table of counts if it is missing, and checks the server's settings.
// If the database is not set up as the store needs it, the error includes the SQL that mends it.

import type pg from "pg";
import { messageOf } from "../../platform/message-of.ts";
import { findGeneralRemedy, SQL_STATE } from "./postgres-errors.ts";
import type { PostgresSession, Statement } from "./postgres-session.ts";
import {
  BEGIN,
  COMMIT,
  CONFIGURE_BASICS,
  LOCK_SCHEMA,
  type PostgresTable,
} from "./postgres-statements.ts";

/** The pg_class.relpersistence of a table that a crash empties. */
const UNLOGGED = "u";

const PGLITE_PROBLEM =
  "it is PGlite, which has only one session; in tests, leave out the store to count in memory";

interface ServerFacts {
  readonly hasSchema: boolean;
  readonly table: "missing" | "unlogged" | "logged";
  readonly isFsyncOff: boolean;
  readonly isSynchronousCommitOff: boolean;
  /** Quoted for SQL. */
  readonly role: string;
  readonly isPglite: boolean;
}

export class PostgresSetUp {
  readonly #table: PostgresTable;
  #state: "unchecked" | "has table" | "is PGlite" = "unchecked";
  /** For the advice in errors. Until the server has named it, a placeholder. */
  #role = "the role";
  #persistenceRemedy: string | undefined;

  constructor(table: PostgresTable) {
    this.#table = table;
  }

  get hasTable(): boolean {
    return this.#state === "has table";
  }

  get isUnsupported(): boolean {
    return this.#state === "is PGlite";
  }

  /** If a crash would lose committed rows: the statement or setting that prevents it. */
  get persistenceRemedy(): string | undefined {
    return this.#persistenceRemedy;
  }

  rejectUnsupported(): void {
    if (this.isUnsupported) throw new Error(PGLITE_PROBLEM);
  }

  /** Call it if the table was dropped, so that the next transaction creates it again. */
  forgetTable(): void {
    this.#state = "unchecked";
  }

  /** Inspects the server, and creates the table if it is missing. */
  async ensureTable(session: PostgresSession): Promise<void> {
    const [rows] = await session.run(this.#table.inspect());
    const server = parseFacts(rows![0]!);

    this.#role = server.role;
    if (server.isPglite) this.#state = "is PGlite";
    this.rejectUnsupported();
    this.#persistenceRemedy = this.#findPersistenceRemedy(server) ?? this.#persistenceRemedy;

    // Create only the missing objects. Even with IF NOT EXISTS, CREATE needs a permission, and may wait for writers.
    if (server.table === "missing") {
      const [createSchema, ...createTable] = this.#table.definition();
      await this.#create(session, server.hasSchema ? createTable : [createSchema, ...createTable]);
    }
    this.#state = "has table";
  }

  #findPersistenceRemedy(server: ServerFacts): string | undefined {
    if (server.table === "unlogged") return `Run ALTER TABLE ${this.#table.name} SET LOGGED`;
    if (server.isFsyncOff) return "Set fsync = on";
    if (server.isSynchronousCommitOff) {
      return `Run ALTER ROLE ${server.role} SET synchronous_commit = on`;
    }
    return undefined;
  }

  async #create(session: PostgresSession, definition: readonly string[]): Promise<void> {
    const statements = definition.map((sql): Statement => [sql]);
    try {
      await session.run(BEGIN, CONFIGURE_BASICS, LOCK_SCHEMA, ...statements, COMMIT);
    } catch (cause) {
      if ((cause as pg.DatabaseError).code !== SQL_STATE.noPermission) throw cause;

      const { name } = this.#table;
      const problem = `the table ${name} is missing, and the role cannot create it (${messageOf(cause)})`;
      const sql = `${definition.join("; ").replace(/\s+/g, " ")}; ${this.#grants()};`;
      throw new Error(`${problem}; run this as another role: ${sql}`, { cause });
    }
  }

  /** Returns the error with advice in its message, if we have any. */
  withRemedy(cause: unknown): unknown {
    // If a host has several addresses, the error of a connection has no message of its own.
    const error = cause instanceof AggregateError ? cause.errors[0] : cause;
    const remedy = this.#findRemedy(error);
    return remedy === undefined ? error : new Error(`${messageOf(error)}; ${remedy}`, { cause });
  }

  #findRemedy(error: unknown): string | undefined {
    const { code, routine } = error as pg.DatabaseError;
    // Row-level security fails with the same code as a missing permission.
    if (routine === "check_enable_rls") {
      return `run ALTER TABLE ${this.#table.name} DISABLE ROW LEVEL SECURITY`;
    }
    if (code === SQL_STATE.noPermission) return `run ${this.#grants()}`;
    return findGeneralRemedy(error);
  }

  #grants(): string {
    const role = this.#role;
    const { schema, name } = this.#table;
    return `GRANT USAGE ON SCHEMA ${schema} TO ${role}; GRANT SELECT, INSERT, UPDATE, DELETE ON ${name} TO ${role}`;
  }
}

/** Parses the row that PostgresTable.inspect() selects. */
function parseFacts(row: readonly (string | null)[]): ServerFacts {
  const [schema, persistence, fsync, synchronousCommit, role, version, neonTenant] = row;
  const existingTable = persistence === UNLOGGED ? "unlogged" : "logged";
  return {
    hasSchema: schema !== null,
    table: persistence === null ? "missing" : existingTable,
    // Neon turns fsync off, because its own storage keeps each commit.
    isFsyncOff: fsync === "off" && !neonTenant,
    isSynchronousCommitOff: synchronousCommit === "off",
    role: String(role),
    isPglite: /PGlite|emscripten|emcc/i.test(String(version)),
  };
}
