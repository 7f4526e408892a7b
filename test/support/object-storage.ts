// The storage of a Durable Object in node:sqlite, for tests on a manual clock. test/outside has the real one.

import { DatabaseSync } from "node:sqlite";
import type { ObjectStorage } from "tidegate/cloudflare";
import { SQLITE_TABLE } from "../../packages/tidegate/src/stores/rows/sqlite-statements.ts";

/** @param sweeps whether expired rows are deleted. */
export function createObjectStorage(sweeps = true): ObjectStorage {
  const database = new DatabaseSync(":memory:");
  database.exec(SQLITE_TABLE);

  function exec(query: string, ...values: (string | number)[]) {
    const statement = database.prepare(query);
    // A SELECT runs only when its rows are read.
    const isRead = query.startsWith("SELECT");
    const isSkippedSweep = !sweeps && query.includes("expires <");
    const rowsWritten = isRead || isSkippedSweep ? 0 : Number(statement.run(...values).changes);
    return { rowsWritten, toArray: () => statement.all(...values) };
  }

  return { sql: { exec }, transactionSync: (work) => work() };
}
