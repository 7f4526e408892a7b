// PostgreSQL parses and plans a named statement only once for each session. See `npm run bench -- databases`.

import { createHash } from "node:crypto";
import type { Connection } from "pg";

/** A pooler has lost a statement, or has kept it after a Close; or a migration has changed the type of its result. */
const UNUSABLE = ["26000", "42P05", "0A000"];

export class PreparedStatements {
  /** By SQL, for the statements that were sent on this connection. */
  readonly #names = new Map<string, string>();
  #connection: Connection | undefined;
  #usesNames = true;

  /** Sends the SQL unless the server has it. Returns the name to bind. */
  prepare(connection: Connection, text: string): string {
    // A COMMIT has the tag of its store, so a pooler's sessions would collect one from each process.
    if (!this.#usesNames || text.startsWith("COMMIT")) {
      connection.parse({ name: "", text, types: [] }, true);
      return "";
    }
    if (connection !== this.#connection) this.#names.clear();
    this.#connection = connection;
    let name = this.#names.get(text);
    if (name !== undefined) return name;
    // All processes choose the same name, so the session may have it already.
    name = `tidegate_${createHash("sha256").update(text).digest("hex").slice(0, 32)}`;
    connection.close({ type: "S", name }, true);
    connection.parse({ name, text, types: [] }, true);
    this.#names.set(text, name);
    return name;
  }

  /**
   * Call it after each error, because the server has skipped the rest of that round trip. Returns true if a named
   * statement was the cause. All later statements are unnamed then.
   */
  recover(code = ""): boolean {
    this.#names.clear();
    if (!this.#usesNames || !UNUSABLE.includes(code)) return false;
    this.#usesNames = false;
    return true;
  }
}
