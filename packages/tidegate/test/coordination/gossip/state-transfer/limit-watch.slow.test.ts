// Some nodes try a daily limit in place of the monthly one, and are rolled back. They must then count like their peers.

import assert from "node:assert/strict";
import { test } from "vitest";
import { calendarWindow } from "../../../../src/index.ts";
import type { Cluster } from "../cluster.ts";
import { createCluster, MINUTE_MS, month, remaining, stop, take } from "../quota-cluster.ts";

const MONTHLY = { limits: month(1_000) };
const DAILY = { limits: [calendarWindow({ limit: 800, per: "day" })] };

/** All four nodes spend 50 units before the trial, and 100 during it. The key "late" is first used during it. */
async function runTrial(trialNodes: readonly number[]): Promise<Cluster> {
  const cluster = await createCluster({ nodes: 4 });
  for (const node of cluster.nodes.keys()) await take(cluster, node, 50);

  for (const node of trialNodes) cluster.nodes[node]!.limiter.setPolicy("api", DAILY);
  for (const node of cluster.nodes.keys()) {
    await take(cluster, node, 100);
    await take(cluster, node, 10, "late");
  }
  await cluster.pass(10 * MINUTE_MS);
  return cluster;
}

async function assertAllAgree(cluster: Cluster): Promise<void> {
  await cluster.pass(15_000);
  assert.deepEqual(await remaining(cluster), Array(4).fill(1_000 - 4 * 150));
  assert.deepEqual(await remaining(cluster, "late"), Array(4).fill(1_000 - 4 * 10));
  assert.deepEqual(
    cluster.nodes.flatMap(({ warnings }) => warnings),
    [],
  );
}

for (const trialNodes of [[0], [0, 1, 2]]) {
  test(`nodes that are rolled back get the count of their peers: ${trialNodes.length} of 4`, async () => {
    const cluster = await runTrial(trialNodes);
    for (const node of trialNodes) cluster.nodes[node]!.limiter.setPolicy("api", MONTHLY);
    await assertAllAgree(cluster);
  });
}

test("a node that is rolled back by a restart does not trust its file", async () => {
  const cluster = await runTrial([0]);
  cluster.start(0, await stop(cluster, 0));
  await assertAllAgree(cluster);
});

test("a new node gets the right count even if it copies the store of a node on trial", async () => {
  const cluster = await runTrial([0, 1]);
  await stop(cluster, 2);
  cluster.weather.blocks = (from, to) => [from, to].sort().join() === "node-2,node-3";
  cluster.start(2);
  await cluster.pass(5_000);

  cluster.weather.blocks = () => false;
  await cluster.pass(30_000);
  assert.equal((await remaining(cluster))[2], 1_000 - 4 * 150);
});

test("units that are spent during the rollback count once", async () => {
  const cluster = await runTrial([0]);
  cluster.nodes[0]!.limiter.setPolicy("api", MONTHLY);
  for (let step = 0; step < 40; step += 1) {
    assert.equal(await cluster.ask(step % 4, "api", "k"), 1);
    await cluster.pass(200);
  }

  await cluster.pass(15_000);
  assert.deepEqual(await remaining(cluster), Array(4).fill(1_000 - 4 * 150 - 40));
});
