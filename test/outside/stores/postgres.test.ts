// Runs the suites that all stores share on a real PostgreSQL: the contract of a store, a comparison with the memory
// store, random histories against a model, and a race of processes. The set-up is awkward on purpose, with unusual
// server defaults, a Latin-1 database, PgBouncer, and a table whose name is a keyword of SQL. `npm run test:release`
// runs more histories.

import assert from "node:assert/strict";
import { postgresSchema, postgresStore } from "tidegate/postgres";
import { startPgBouncer, startPostgres } from "tidegate-test-support/postgres-server";
import { SEED } from "tidegate-test-support/seed";
import { isRelease } from "tidegate-test-support/size";
import { protocolOf } from "tidegate-test-support/stores";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, test } from "vitest";
import { PostgresDatabase } from "../../../packages/tidegate/src/stores/sql/postgres-database.ts";
import { inDatabase, libraryWorld } from "../../behaviour/combinations/library-worlds.ts";
import { findFault } from "../../behaviour/combinations/run-history.ts";
import { equalsMemory, onDatabase } from "../../behaviour/integration/database-suites.ts";
import { raceWithKills } from "../../behaviour/integration/race-with-kills.ts";
import { storeContract } from "../../behaviour/integration/store-contract.ts";

const HISTORIES = isRelease ? 100 : 5;
const NODES = 2;
const RACING_CALLS = 3_000;

extendTimeouts();
// The store must not depend on these defaults.
const server = await startPostgres([
  "fsync=off",
  "default_transaction_isolation=serializable",
  "standard_conforming_strings=off",
]);
const bouncer = await startPgBouncer(server);
await server.query(`CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0`);
await server.query(postgresSchema());
const latinUrl = server.url.replace(/postgres$/, "latin");
afterAll(async () => {
  await bouncer.stop();
  await server.stop();
});
const clear = () => server.query("DELETE FROM tidegate.counts");

for (const [name, url] of Object.entries({
  "in Latin-1": latinUrl,
  "behind PgBouncer": bouncer.url,
})) {
  // The contract asks for more stores than the server has connections, so it gets the same eight in turn.
  const stores = Array.from({ length: 8 }, () => postgresStore({ url, table: "public.order" }));
  let created = 0;
  const createStore = () => protocolOf(stores[created++ % stores.length]!);
  const open = async () => ({ createStore, close: async () => {} });
  storeContract(`PostgreSQL ${name}`, open, { skip: false });
}

async function openEmpty() {
  await clear();
  return new PostgresDatabase({ connectionString: server.url }, "tidegate.counts");
}

equalsMemory(HISTORIES, onDatabase(openEmpty));

for (const coordination of ["central", "hybrid"] as const) {
  test(`random histories match the model: ${coordination}`, async () => {
    const world = libraryWorld(coordination, NODES, inDatabase(openEmpty));
    // A failure prints this command with its seed.
    const replay = "npm run test:outside -- test/outside/stores/postgres.test.ts --seed";
    for (let seed = SEED; seed < SEED + HISTORIES; seed += 1)
      assert.equal(await findFault(replay, world, seed), undefined);
  });
}

test("8 processes behind PgBouncer count exactly, although some are killed", () =>
  raceWithKills({ url: bouncer.url, clear }, RACING_CALLS));
