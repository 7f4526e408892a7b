// What gossip costs in memory, traffic and time. The nodes exchange their counts in rounds, every 100 ms of virtual
// time. They share the bucket "api", and the window "day".

import assert from "node:assert/strict";
import { test } from "vitest";
import { createSeededRandom } from "../../../../simulator/src/world/seeded-random.ts";
import { tokenBucket } from "../../../src/index.ts";
import { Cluster } from "./cluster.ts";
import { createCluster, DAY_LIMIT, NOON_US, POLICIES, remainingAt } from "./five-nodes.ts";

test("unused keys are eventually dropped on all nodes", { tags: "release" }, async () => {
  const cluster = await createCluster();

  for (let key = 0; key < 500; key += 1) await cluster.ask(key % 5, "api", `key:${key}`);
  await cluster.pass(500);
  for (const { status } of cluster.nodes) assert.equal(status().keys, 500);

  await cluster.pass(180_000);
  for (const { status } of cluster.nodes) {
    assert.equal(status().keys, 0);
    assert.equal(status().keysWaiting, 0);
    assert.deepEqual([...status().debts()], [{ keys: 0, units: 0 }]);
  }
});

test("a key that becomes active again is sent alone, without the node's full state", async () => {
  const slow = { limits: [tokenBucket({ capacity: 100, refill: "1/m" })] };
  const cluster = await createCluster({ policies: { ...POLICIES, slow }, nodes: 3 });

  for (let key = 0; key < 400; key += 1) await cluster.ask(0, "slow", `key:${key}`, 2);
  await cluster.pass(1_000);

  // Node 1 refunds 50 keys while nobody hears it. So it takes them for unused earlier than node 0, and forgets them.
  for (let key = 0; key < 50; key += 1) {
    await cluster.nodes[1]!.limiter.refund({ policy: "slow", key: `key:${key}`, cost: 1 });
  }
  cluster.weather.blocks = (from) => from === "node-1";
  await cluster.pass(100_000);
  cluster.weather.blocks = () => false;
  await cluster.pass(2_000);

  cluster.bytes = 0;
  for (let key = 0; key < 50; key += 1) await cluster.ask(0, "slow", `key:${key}`);
  await cluster.pass(1_000);

  const maxBytesPerKey = 800;
  assert.ok(cluster.bytes < 50 * maxBytesPerKey, `${cluster.bytes} bytes`);
});

test("a count reaches a hundred nodes in slightly more rounds than their logarithm", {
  tags: "release",
}, async () => {
  const cluster = new Cluster({
    policies: POLICIES,
    nodes: 100,
    random: createSeededRandom(3),
    startUs: NOON_US,
  });
  await cluster.pass(2_000);
  assert.equal(await cluster.ask(17, "day", "k"), 1);

  let rounds = 0;
  for (let uninformed = 99; uninformed > 0 && rounds < 20; rounds += 1) {
    await cluster.pass(100);
    const known = await Promise.all(cluster.nodes.map((_, node) => remainingAt(cluster, { node })));
    uninformed = known.filter((remaining) => remaining === DAY_LIMIT).length;
  }

  assert.ok(rounds <= 9, `${rounds} rounds`);
});
