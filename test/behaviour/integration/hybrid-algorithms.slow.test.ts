// Under `hybrid`, a node may allow requests from memory ("on credit") and tell the store later. It cannot do so for
// logs, queues, permits or windows from a first request, so those must stay exact, also beside a limit that has credit.
// Two nodes share a Redis. Each policy but "plain" has such a limit of 5, and its plan "pro" has only a large bucket.

import assert from "node:assert/strict";
import {
  concurrency,
  createLimiter,
  type Decision,
  fixedWindow,
  type Limit,
  type Limiter,
  leakyBucket,
  type PolicyOptions,
  slidingLog,
  tokenBucket,
} from "tidegate";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { beforeAll, describe, test } from "vitest";

const bucket = tokenBucket({ name: "bucket", capacity: 10_000, refill: "1/d" });
const log = (limit: number) => slidingLog({ limit, window: "1h" });
const RATES_OF_FIVE = {
  log: [log(5)],
  mixed: [bucket, log(5)],
  units: [{ ...bucket, unit: "tokens" }, log(5)],
  queue: [bucket, leakyBucket({ queue: 4, rate: "1/h" })],
  first: [bucket, fixedWindow({ limit: 5, window: "1h", start: "first-request" })],
};
const LIMITS = {
  ...RATES_OF_FIVE,
  plain: [bucket],
  jobs: [bucket, concurrency({ limit: 5, ttl: "1h" })],
  soft: [bucket, { ...log(5), soft: true }],
};

function policyWith(limits: Limit[]): PolicyOptions {
  return {
    limits,
    plans: { pro: [bucket] },
    overrides: [{ key: "vip-*", limits: [log(9)], only: true }],
    timeout: "1s",
    onStoreFailure: "local",
  };
}

/** Checks the key "ada" under the plan "pro" until the node decides it in memory. */
function waitForCredit(node: Limiter, policy: string) {
  return eventually(async () => {
    const check = () => node.check({ policy, key: "ada", plan: "pro" });
    const decisions = await Promise.all([check(), check(), check()]);
    assert.equal(decisions[2].source, "credit");
  });
}

/** Starts two nodes, and waits until both decide in memory. */
async function setUp(scope: Scope) {
  const redis = await startRedis();
  const policies = Object.fromEntries(
    Object.entries(LIMITS).map(([name, limits]) => [name, policyWith(limits)]),
  );

  // Limiters with the same URL would share their counts in an outage.
  const nodes: Limiter[] = ["127.0.0.1", "localhost"].map((host) =>
    createLimiter({
      store: redisStore({ url: `redis://${host}:${redis.port}` }),
      coordination: "hybrid",
      policies,
      telemetry: { onWarning() {} },
    }),
  );
  scope.onTestFinished(async () => {
    for (const node of nodes) await node.close();
    await redis.stop();
  });

  for (const node of nodes) {
    for (const policy of Object.keys(LIMITS)) await waitForCredit(node, policy);
  }
  return { redis, nodes };
}

describe("limits that take no credit are exact", { skip: withoutRedis }, () => {
  const scope = suiteScope();
  let redis: RedisServer;
  let nodes: Limiter[];
  beforeAll(async () => {
    ({ redis, nodes } = await setUp(scope));
  });

  /** Returns the allowed ones of 40 concurrent calls. */
  const flood = async <Answer extends Decision>(call: (node: Limiter) => Promise<Answer>) => {
    const answers = await Promise.all(Array.from({ length: 40 }, (_, at) => call(nodes[at % 2]!)));
    return answers.filter(({ allowed }) => allowed);
  };

  test("after a plan that memory decided, and under an override", async () => {
    for (const policy of Object.keys(RATES_OF_FIVE)) {
      for (const { key, limit } of [
        { key: "ada", limit: 5 },
        { key: "vip-1", limit: 9 },
      ]) {
        const allowed = await flood((node) => node.check({ policy, key }));
        assert.equal(allowed.length, limit, policy);
      }
    }
  });

  test("a denied list takes nothing from its bucket", async () => {
    const list = ["plain", "mixed"].map((policy) => ({ policy, key: "bob" }));

    const allowed = await flood((node) => node.check(list));

    assert.equal(allowed.length, 5);
    assert.equal((await nodes[0]!.peek({ ...list[0]!, cost: 0 })).remaining, 10_000 - 5);
  });

  test("settled permits are free for all nodes", async () => {
    const reserve = (node: Limiter) => node.reserve({ policy: "jobs", key: "ada" });
    const held = await flood(reserve);
    assert.equal(held.length, 5);

    for (const reservation of held) await nodes[0]!.settle(reservation);
    assert.equal((await flood(reserve)).length, 5);
  });

  test("a soft limit marks the requests beyond it", async () => {
    const allowed = await flood((node) => node.check({ policy: "soft", key: "ada" }));

    assert.equal(allowed.length, 40);
    assert.equal(allowed.filter(({ soft }) => soft).length, 40 - 5);
  });

  // This test stops the Redis of all tests, so it must come last.
  test("in an outage, each node counts alone", async () => {
    await redis.stop();

    for (const policy of Object.keys(RATES_OF_FIVE)) {
      const allowed = await flood((node) => node.check({ policy, key: "eve" }));
      assert.deepEqual(
        allowed.map(({ source }) => source),
        Array(2 * 5).fill("fallback"),
        policy,
      );
    }
  });
});
