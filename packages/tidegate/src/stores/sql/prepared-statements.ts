// Sends the store's SQL as named statements, which PostgreSQL parses and plans only once for each session. Not every
// connection pooler supports them, so after the first sign of trouble all statements are sent without a name.
// `npm run bench -- databases` measures the store's speed.

import { createHash } from "node:crypto";
import type { Connection } from "pg";

/** The error codes that show that named statements do not work. */
const UNUSABLE_CODES = [
  "26000", // A pooler has lost a statement.
  "42P05", // A pooler has kept a statement that we had closed.
  "0A000", // A migration has changed the type of a statement's result.
];

const UNNAMED = "";

export class PreparedStatements {
  /** The statements that were prepared on `#connection`. */
  readonly #namesBySql = new Map<string, string>();
  #connection: Connection | undefined;
  #usesNames = true;

  /** Sends the SQL unless the server has it already. Returns the name to bind. */
  prepare(connection: Connection, sql: string): string {
    // Each store puts its own id into its COMMIT. With a name, a pooler's sessions would collect one from each process.
    const isCommit = sql.startsWith("COMMIT");
    if (!this.#usesNames || isCommit) {
      connection.parse({ name: UNNAMED, text: sql, types: [] }, true);
      return UNNAMED;
    }

    if (connection !== this.#connection) {
      this.#namesBySql.clear();
      this.#connection = connection;
    }
    const known = this.#namesBySql.get(sql);
    if (known !== undefined) return known;

    // All processes choose the same name, so a pooler's session may have it already. Closing a missing one is no error.
    const name = `tidegate_${createHash("sha256").update(sql).digest("hex").slice(0, 32)}`;
    connection.close({ type: "S", name }, true);
    connection.parse({ name, text: sql, types: [] }, true);
    this.#namesBySql.set(sql, name);
    return name;
  }

  /**
   * Call it after each error: the server has skipped the rest of that round trip, so it may lack statements that we
   * sent. Returns true if a named statement was the cause. All later statements are unnamed then.
   */
  recover(code = ""): boolean {
    this.#namesBySql.clear();
    if (!this.#usesNames || !UNUSABLE_CODES.includes(code)) return false;

    this.#usesNames = false;
    return true;
  }
}
