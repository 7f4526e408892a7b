// The store in SQLite keeps the contract of all stores, decides as memory does, and is exact across processes.

import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { sqliteStore } from "tidegate/sqlite";
import { sized } from "tidegate-test-support/size";
import { protocolOf } from "tidegate-test-support/stores";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, test } from "vitest";
import { equalsMemory, onDatabase } from "../../../test/behaviour/integration/database-suites.ts";
import { raceWithKills } from "../../../test/behaviour/integration/race-with-kills.ts";
import { storeContract } from "../../../test/behaviour/integration/store-contract.ts";
import { SqliteDatabase } from "../src/stores/sql/sqlite-database.ts";

const folder = temporaryFolder("sqlite");
beforeAll(extendTimeouts);

storeContract(
  "SQLite",
  async () => ({
    createStore: () => protocolOf(sqliteStore({ directory: folder })),
    close: async () => {},
  }),
  { skip: false },
);

equalsMemory(
  sized(30, 3),
  onDatabase(async () => new SqliteDatabase(":memory:", { now: () => 0 })),
);

test("8 processes count exactly, although some are killed", { tags: "release" }, async () => {
  const url = join(folder, "race");
  async function clear() {
    const database = new DatabaseSync(join(url, "tidegate-counts.db"), { timeout: 30_000 });
    database.exec("DELETE FROM tidegate_counts");
    database.close();
  }
  await raceWithKills({ url, clear }, 4_000);
});
