// Features, calls, frontends and coordinations keep their promises together, in random histories.

import assert from "node:assert/strict";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { SEED } from "tidegate-test-support/seed";
import { sized } from "tidegate-test-support/size";
import { afterAll, test } from "vitest";
import { findFault } from "./run-history.ts";
import { createWorlds } from "./worlds.ts";

/** More histories for the worlds that are fastest, and whose model is exact. */
const HISTORIES: Record<string, number> = {
  local: sized(400, 30),
  "central-slots": sized(100, 8),
  "central-redis": sized(100, 8),
};
const DEFAULT_HISTORIES = sized(20, 2);

let server: RedisServer | undefined;
afterAll(() => server?.stop());

for (const [name, kind] of Object.entries(createWorlds(() => server!))) {
  const needsRedis = name.includes("redis");
  test(`random histories match the model: ${name}`, {
    skip: needsRedis && withoutRedis,
  }, async () => {
    if (needsRedis) server ??= await startRedis();
    const histories = HISTORIES[name] ?? DEFAULT_HISTORIES;

    for (let seed = SEED; seed < SEED + histories; seed += 1) {
      const fault = await findFault(`npm run explore -- combinations 1 ${name}`, kind, seed);
      if (fault !== undefined) assert.fail(fault);
    }
  });
}
