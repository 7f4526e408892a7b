// Refunds that cross a reset on the network. resets.slow.test.ts has more stories, for all algorithms.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createCluster, month, remaining, take } from "../quota-cluster.ts";

const KEY = { policy: "api", key: "k" };

/** Three nodes have counted 20 of 100 units on node 0, and a partition then cuts that node off. */
async function createPartition() {
  const cluster = await createCluster({ policies: { api: { limits: month(100) } } });
  await take(cluster, 0, 20);
  cluster.weather.sides = [["node-0"]];
  return {
    cluster,
    limiterOf: (node: number) => cluster.nodes[node]!.limiter,
    async heal() {
      cluster.weather.sides = [];
      await cluster.pass(10_000);
    },
  };
}

test("a refund of units that a reset has cleared removes no later ones", async () => {
  const { cluster, limiterOf, heal } = await createPartition();
  await limiterOf(1).reset(KEY);
  await limiterOf(0).refund({ ...KEY, cost: 15 });
  await take(cluster, 2, 6);

  await heal();

  assert.deepEqual(await remaining(cluster), [94, 94, 94]);
});

for (const { resetter, refunder } of [
  { resetter: 1, refunder: 2 },
  { resetter: 2, refunder: 1 },
]) {
  test(`a refund after a reset on node ${resetter} counts, although both arrive together`, async () => {
    const { cluster, limiterOf, heal } = await createPartition();
    await limiterOf(resetter).reset(KEY);
    await take(cluster, resetter, 10);
    await limiterOf(refunder).refund({ ...KEY, cost: 4 });
    await cluster.pass(3_000);

    await heal();

    assert.deepEqual(await remaining(cluster), [94, 94, 94]);
  });
}
