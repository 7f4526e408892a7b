// The entry point "tidegate/sqlite": one limit for all processes of a machine, in a file.

import { resolve } from "node:path";
import { messageOf } from "../../errors.ts";
import { optionError, validateOptions } from "../../options/options.ts";
import { type Store, wrapStore } from "../../ports/handles.ts";
import { createWallClock } from "../../runtime/system-clock.ts";
import { createTelemetryOf } from "../share-store.ts";
import { InSqlite } from "./in-sqlite.ts";
import { sqlStore } from "./sql-store.ts";

/** Options of the SQLite store. */
export interface SqliteStoreOptions {
  /**
   * Path of the database, on a local disk. It is created if it is missing, but its folder must exist. Use a file that
   * holds nothing else: checks wait for every other writer of it.
   */
  readonly file: string;
}

/**
 * Creates a store in a file of SQLite. Limiters with the same file and policies share counts, also across processes
 * and restarts. The default `timeout` of its policies is 250 ms. The file closes with the last limiter.
 * @throws TidegateError INVALID_OPTION if the file is no database, or cannot be opened for writing.
 * @example
 * const store = sqliteStore({ file: "limits.db" });
 * const limiter = createLimiter({ store, policies });
 */
export function sqliteStore(options: SqliteStoreOptions): Store {
  validateOptions("sqliteStore", options, ["file"]);
  const { file } = options;
  if (typeof file !== "string" || file === "" || file === ":memory:")
    throw optionError("file", 'the path of a file, such as "limits.db"', file);
  const path = resolve(file);
  const messages = {
    back: `${path} is available again: limits are enforced.`,
    unavailable: (_node: string, reason: string | undefined) =>
      `Limits are not enforced as configured: ${path} is unavailable (${reason}). Meanwhile, onStoreFailure of each ` +
      "policy decides; the default allows all requests. Check that no process locks it, and that its disk has room.",
  };
  try {
    const store = sqlStore(new InSqlite(path, createWallClock()));
    store.telemetryOf = createTelemetryOf(messages);
    return wrapStore(store);
  } catch (error) {
    const expected =
      "a new file or a database of SQLite, in a folder that exists; this process must be able to write to both";
    throw optionError("file", expected, file, messageOf(error));
  }
}
