// The file of sqliteStore() and the table of postgresStore(), after the calls of story.ts.

import assert from "node:assert/strict";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { postgresSchema } from "tidegate/postgres";
import { startPostgres } from "tidegate-test-support/postgres-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import {
  REPLACE_ROW,
  SQLITE_TABLE,
} from "../../../packages/tidegate/src/stores/rows/sqlite-statements.ts";
import { PostgresDatabase } from "../../../packages/tidegate/src/stores/sql/postgres-database.ts";
import type { RowDatabase } from "../../../packages/tidegate/src/stores/sql/row-database.ts";
import { SqlStore } from "../../../packages/tidegate/src/stores/sql/sql-store.ts";
import { SqliteDatabase } from "../../../packages/tidegate/src/stores/sql/sqlite-database.ts";
import { COUNTS_FILE } from "../../../packages/tidegate/src/stores/sql/sqlite-files.ts";
import { dumpFolder, type FolderDump, restoreFolder } from "./folder-dump.ts";
import type { StoredFormat } from "./format.ts";
import { limiterOn, NOW_US } from "./library-formats.ts";
import { expectStory, type StoryLimiter, writeStory } from "./story.ts";

/** Makes the calls on a database, and then closes it. */
export async function runOn(
  database: RowDatabase,
  calls: (limiter: StoryLimiter) => Promise<void>,
): Promise<void> {
  const limiter = limiterOn(new SqlStore(database));
  await calls(limiter).finally(() => limiter.close());
}

const openSqlite = (folder: string) => new SqliteDatabase(folder, { now: () => NOW_US });

export const sqliteFile: StoredFormat<FolderDump> = {
  async record() {
    const folder = temporaryFolder("sample");
    await runOn(openSqlite(folder), writeStory);
    return dumpFolder(folder);
  },
  read: (_, files) => runOn(openSqlite(restoreFolder(files)), expectStory),
};

/** Opens a real PostgreSQL, but decides at the time of the story. By the server's clock, its rows may have expired. */
export function openPostgres(connectionString: string): RowDatabase {
  const database = new PostgresDatabase({ connectionString }, "tidegate.counts");
  return {
    name: database.name,
    close: () => database.close(),
    transact(transaction) {
      const { work } = transaction;
      transaction.work = (read) => ({ ...work({ ...read, now: NOW_US }), sweep: 0 });
      return database.transact(transaction);
    },
  };
}

export interface PostgresTable {
  /** The SQL that has created the table. */
  readonly schema: string;
  readonly rows: { name: string; state: string; expires: number }[];
}

/**
 * `npm test` has no PostgreSQL, so read() puts the rows into SQLite, where the same store decodes them.
 * test/outside/upgrade/postgres-sample.test.ts restores the table on a real server.
 */
export const postgresTable: StoredFormat<PostgresTable> = {
  async record(context) {
    const server = await startPostgres();
    context.onTestFinished(() => server.stop());
    await runOn(openPostgres(server.url), writeStory);

    const rows = await server.query(
      "SELECT name, state, expires::float8 FROM tidegate.counts ORDER BY 1",
    );
    return { schema: postgresSchema(), rows: rows as PostgresTable["rows"] };
  },
  async read(_, { schema, rows }) {
    assert.equal(
      postgresSchema(),
      schema,
      "an existing table is never altered, so a new layout needs a migration",
    );

    const folder = temporaryFolder("sample");
    const file = new DatabaseSync(join(folder, COUNTS_FILE));
    file.exec(`BEGIN; ${SQLITE_TABLE}`);
    for (const { name, state, expires } of rows)
      file.prepare(REPLACE_ROW).run(name, state, expires);
    file.exec("COMMIT");
    file.close();

    await runOn(openSqlite(folder), expectStory);
  },
};
