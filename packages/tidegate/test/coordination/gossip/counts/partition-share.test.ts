// During a network partition, each side would spend the whole limit of a key. With `partition: "share"`, a side with 2
// of 5 nodes may spend only 2/5 of the units that the key has left.
//
// The bucket has 100 units, and refills too slowly to matter. Each partition cuts off nodes 0 and 1 from the others.

import assert from "node:assert/strict";
import { test } from "vitest";
import { below, createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { tokenBucket } from "../../../../src/index.ts";
import { Cluster } from "../cluster.ts";
import { remaining } from "../quota-cluster.ts";

const limits = [tokenBucket({ capacity: 100, refill: "1/d" })];
const policies = { api: { limits, partition: "share" as const } };
const SIDES = [["node-0", "node-1"]];

test('after a partition under "share", every node counts exactly the allowed units', async () => {
  const random = createSeededRandom(1);
  const cluster = new Cluster({ policies, nodes: 4, random });
  const expectedByKey = new Map(Array.from({ length: 30 }, (_, key) => [`${key}`, 100]));
  /** Sends requests for each key to random nodes, and subtracts the allowed ones from `expectedByKey`. */
  const sendRounds = async (rounds: number) => {
    for (let round = 0; round < rounds; round += 1) {
      for (const [key, units] of expectedByKey) {
        const allowed = await cluster.ask(below(random, 4), "api", key);
        expectedByKey.set(key, units - allowed);
      }
      await cluster.pass(150);
    }
  };

  await cluster.pass(1_000);
  await sendRounds(7);
  cluster.weather.sides = SIDES;
  await sendRounds(25);
  cluster.weather.sides = [];
  await sendRounds(7);
  await cluster.pass(3_000);

  for (const [key, units] of expectedByKey)
    assert.deepEqual(await remaining(cluster, key), [units, units, units, units]);
});

test("a side gets the part of its nodes, or one larger request, and the rest when the partition heals", async () => {
  const cluster = new Cluster({ policies, nodes: 5, random: createSeededRandom(1) });
  await cluster.pass(1_000);
  assert.equal(await cluster.ask(0, "api", "k", 50), 50);
  await cluster.pass(500);

  cluster.weather.sides = SIDES;
  await cluster.pass(2_000);
  assert.equal(await cluster.ask(0, "api", "k", 50), 20, "two fifths of the remaining 50");
  // The share of an unused key is 40. One request of 45 passes all the same, but no second one.
  assert.equal(await cluster.ask(0, "api", "large", 2, 45), 45);

  await cluster.pass(500);
  assert.equal(await cluster.ask(1, "api", "k", 50), 0, "the nodes of a side have one share");
  const denied = await cluster.nodes[0]!.limiter.check({ policy: "api", key: "k" });
  assert.equal(denied.retryAfterMs, 1_000);

  cluster.weather.sides = [];
  await cluster.pass(2_000);
  assert.equal(await cluster.ask(0, "api", "k", 50), 100 - 50 - 20);
});
