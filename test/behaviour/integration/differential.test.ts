// The memory store (TypeScript) and the script in Redis (Lua) make the same decisions. A history is a random series of
// calls and clock steps; holdEqual() runs it through both, and compares the answers field by field. The `with…`
// functions add lists of keys, waiters, or steps aimed at edge cases. `sized(full, small)` is the number of histories
// at the full size and in other runs; `npm run explore -- differential RUNS` runs any number.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { AlgorithmName } from "tidegate";
import { withEdges, withSomeEdges } from "tidegate-test-support/edges";
import {
  ALGORITHMS,
  BUSY_REFUNDS,
  CHANGING_LIMITS,
  historyArbitrary,
  withServed,
} from "tidegate-test-support/histories";
import { holdEqual } from "tidegate-test-support/hold-equal";
import { withLists, withPlainLists, withWaiters } from "tidegate-test-support/list-histories";
import { MOVING_PERIODS } from "tidegate-test-support/moving-histories";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { sized } from "tidegate-test-support/size";
import { type TestContext, test } from "vitest";

const RUNS_PER_ALGORITHM = sized(2_000, 40);
const WITH_RESTARTS = true;
/** Seeds that have found a difference. */
const SEEDS = JSON.parse(
  readFileSync(new URL("../../fixtures/differential-seeds.json", import.meta.url), "utf8"),
) as { algorithm: AlgorithmName; seed: number; restarts: boolean; numRuns?: number }[];

/** Each test has its own Redis. A test that exceeds its time then ends with it, and cannot spoil the next ones. */
async function startOwnRedis(context: TestContext): Promise<RedisServer> {
  const server = await startRedis();
  context.onTestFinished(() => server.stop());
  return server;
}

test("histories that differed in the past", {
  tags: "release",
  skip: withoutRedis,
}, async (context) => {
  const server = await startOwnRedis(context);
  assert.ok(SEEDS.length > 0);
  for (const { algorithm, seed, restarts, numRuns = 60 } of SEEDS) {
    await holdEqual(server, historyArbitrary(algorithm, restarts), { seed, numRuns });
  }
});

test("memory and Redis decide alike after many refunds", {
  tags: "long",
  skip: withoutRedis,
}, async (context) => {
  const server = await startOwnRedis(context);
  await holdEqual(server, withSomeEdges(BUSY_REFUNDS), { numRuns: sized(300) });
});

test("memory and Redis decide lists of plain policies alike", {
  tags: "long",
  skip: withoutRedis,
}, async (context) => {
  const server = await startOwnRedis(context);
  await holdEqual(server, withEdges(withPlainLists(BUSY_REFUNDS)), { numRuns: sized(100, 6) });
});

test("memory and Redis keep the same counts, blocks and choices while limits change", {
  tags: "long",
  skip: withoutRedis,
}, async (context) => {
  const server = await startOwnRedis(context);
  await holdEqual(server, withSomeEdges(withLists(CHANGING_LIMITS)), { numRuns: sized(500, 20) });
});

test("memory and Redis end the same units while periods move", {
  tags: "long",
  skip: withoutRedis,
}, async (context) => {
  const server = await startOwnRedis(context);
  await holdEqual(server, MOVING_PERIODS, { numRuns: sized(200, 20) });
  await holdEqual(server, withServed(MOVING_PERIODS), { numRuns: sized(200, 10) });
});

test("memory and Redis give waiters the same turns", {
  tags: "long",
  skip: withoutRedis,
}, async (context) => {
  const server = await startOwnRedis(context);
  for (const histories of [CHANGING_LIMITS, historyArbitrary("concurrency", WITH_RESTARTS)])
    await holdEqual(server, withSomeEdges(withWaiters(histories)), { numRuns: sized(200, 10) });
  const paces = withWaiters(historyArbitrary("leaky-bucket", WITH_RESTARTS));
  await holdEqual(server, withSomeEdges(paces), { numRuns: 30 });
});

test("memory and Redis charge the units of an outage alike", {
  tags: "long",
  skip: withoutRedis,
}, async (context) => {
  const server = await startOwnRedis(context);
  for (const algorithm of ALGORITHMS.filter((name) => name !== "concurrency")) {
    const histories = withServed(historyArbitrary(algorithm, WITH_RESTARTS));
    await holdEqual(server, histories, { numRuns: sized(500, 10) });
  }
});

for (const algorithm of ALGORITHMS) {
  test(`memory and Redis return the same decisions, field by field: ${algorithm}`, {
    skip: withoutRedis,
  }, async (context) => {
    const server = await startOwnRedis(context);
    const histories = withEdges(withLists(historyArbitrary(algorithm, WITH_RESTARTS)));

    const answers = await holdEqual(server, histories, { numRuns: RUNS_PER_ALGORITHM });

    assert.ok(answers > RUNS_PER_ALGORITHM, `${answers} answers were compared`);
  });
}
