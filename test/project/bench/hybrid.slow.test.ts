// The benchmark of coordination at a small size: its ideal limiter, its load, and its counts of real nodes on a real
// Redis. No test here depends on the speed of the machine.

import assert from "node:assert/strict";
import { test } from "node:test";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { onlyLong } from "tidegate-test-support/size";
import { runWorkload } from "../../../bench/src/hybrid/run-workload.ts";
import { CONTENDERS, type Workload } from "../../../bench/src/hybrid/workloads.ts";
import { allowedByIdeal } from "../../../bench/src/traffic/ideal.ts";
import { createSchedule } from "../../../bench/src/traffic/schedule.ts";

const WORKLOAD: Workload = {
  title: "Small",
  keys: 3,
  zipf: 1,
  capacity: 40,
  refillPerSecond: 10,
};

test("the ideal limiter decides all nodes' requests in order of time, each key separately", () => {
  const workload = { ...WORKLOAD, keys: 2, capacity: 2, refillPerSecond: 1 };
  const asked = (...requests: readonly (readonly [atMs: number, key: number])[]) => ({
    askedUs: Uint32Array.from(requests, ([atMs]) => 1_000 * atMs),
    keys: Uint32Array.from(requests, ([, key]) => key),
  });
  const rows = [
    { nodes: [], allowed: [0, 0] },
    { nodes: [asked([0, 0], [0, 0], [0, 0])], allowed: [2, 0] },
    { nodes: [asked([0, 0], [0, 1]), asked([0, 0], [0, 1], [0, 1])], allowed: [2, 2] },
    // The other node's two requests come first. A unit has returned at 1,001 ms, but not at 999.
    { nodes: [asked([999, 0], [1_001, 0]), asked([0, 0], [1, 0])], allowed: [3, 0] },
    { nodes: [asked([0, 1], [1, 1], [10_000, 1], [10_001, 1], [10_002, 1])], allowed: [0, 4] },
  ];
  for (const { nodes, allowed } of rows) {
    assert.deepEqual([...allowedByIdeal(workload, nodes)], allowed);
  }
});

test("a schedule follows its rate and Zipf's law, in order of time", () => {
  const options = { seed: 7, perSecond: 6_000, durationMs: 1_000, keys: 3, zipf: 1 };
  const { dueUs, keys } = createSchedule(options);
  assert.equal(dueUs.length, 6_000);
  assert.deepEqual(dueUs, dueUs.toSorted());
  assert.ok(dueUs.at(-1)! < 1e6 && dueUs.at(-1)! > 0.99e6);
  const counts = [0, 1, 2].map((key) => keys.filter((one) => one === key).length);
  // 1, 1/2 and 1/3 are in the ratio 6 : 3 : 2.
  for (const [key, share] of [6, 3, 2].entries()) {
    assert.ok(Math.abs(counts[key]! - (6_000 * share) / 11) < 200, `${counts}`);
  }
  assert.deepEqual(createSchedule(options), { dueUs, keys });
  assert.notDeepEqual(createSchedule({ ...options, seed: 8 }).dueUs, dueUs);
});

for (const contender of CONTENDERS) {
  test(`${contender}: sends requests to all nodes and counts the allowed ones`, {
    skip: onlyLong || withoutRedis,
  }, async () => {
    const result = await runWorkload({
      contender,
      workload: WORKLOAD,
      nodes: 2,
      perSecond: 600,
      durationMs: 1_000,
      warmUpMs: 200,
      settleMs: 0,
      seed: 1,
    });
    const { allowed, ideal, over, redis, bySource, latencyMs } = result;
    assert.equal(result.rejection, undefined);
    assert.equal(result.requests, 600);
    const answers = Object.values(bySource).reduce((sum, count) => sum + count, 0);
    assert.equal(answers, 600);
    assert.equal(latencyMs.filter((ms) => ms > 0).length, 600);
    assert.ok(ideal >= 120 && ideal < 600, `the ideal allows ${ideal} of 600`);
    assert.ok(allowed >= 120 && allowed < 600, `${allowed} of 600`);
    assert.ok(redis.calls > 0 && redis.calls <= 600, `${redis.calls} calls`);
    assert.ok(redis.updates > 0 && redis.updates < redis.inside, `${JSON.stringify(redis)}`);
    assert.ok(redis.cpuUs >= 0);
    // The recipe has two full local buckets for each key besides the one in Redis, so it must exceed the limit.
    if (contender === "recipe") assert.ok(over > 0, "nothing over the limit");
    else assert.equal(over, 0);
  });
}
