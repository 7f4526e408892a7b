// Before 0.1, a named entry of a ledger could hold units for a node. Such units count as spent. The sample has 3 of
// them, beside a reservation of 2.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { Limiter } from "tidegate";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";
import { limiterOnRedis, redisWith } from "./library-formats.ts";

const sample = JSON.parse(
  readFileSync(new URL("../../fixtures/named-entries.sample", import.meta.url), "utf8"),
);

async function expectSpent(limiter: Limiter): Promise<void> {
  const request = { policy: "fixed", key: "ann" };
  await limiter.reserve({ ...request, cost: 4 });

  const { used, held } = (await limiter.usage(request)).limits[0]!;
  assert.deepEqual({ used, held }, { used: 3, held: 2 + 4 });
}

test("the units of a named entry are spent: Redis", { skip: withoutRedis }, async (context) => {
  const redis = await redisWith(context, sample.redis);
  await expectSpent(await limiterOnRedis(redis));
});
