// In random histories with outages, each store ends with the total that was served.

import assert from "node:assert/strict";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { SEED } from "tidegate-test-support/seed";
import { sized } from "tidegate-test-support/size";
import { afterAll, test } from "vitest";
import { SqliteDatabase } from "../../../packages/tidegate/src/stores/sql/sqlite-database.ts";
import { inDatabase, inKeyValue, inRedis, inSlots } from "./library-worlds.ts";
import { findWrongTotal } from "./outage-history.ts";

const HISTORIES = sized(100, 4);

let server: RedisServer | undefined;
afterAll(() => server?.stop());

const BACKENDS = {
  slots: inSlots,
  Redis: inRedis(() => server!),
  SQLite: inDatabase(async (clock) => new SqliteDatabase(":memory:", clock)),
  "key-value": inKeyValue,
};

for (const [name, openBackend] of Object.entries(BACKENDS)) {
  test(`the store's totals are what was served: ${name}`, {
    skip: name === "Redis" && withoutRedis,
  }, async () => {
    if (name === "Redis") server = await startRedis();

    for (let seed = SEED; seed < SEED + HISTORIES; seed += 1) {
      assert.equal(await findWrongTotal(openBackend, seed), undefined);
    }
  });
}
