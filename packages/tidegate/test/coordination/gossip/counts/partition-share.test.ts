// With `partition: "share"`, each side of a partition spends only its nodes' part of the units that remain.

import assert from "node:assert/strict";
import { test } from "vitest";
import { below, createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { tokenBucket } from "../../../../src/index.ts";
import { Cluster } from "../cluster.ts";
import { remaining } from "../quota-cluster.ts";

test('after a partition under "share", every node counts exactly the allowed units', async () => {
  const random = createSeededRandom(1);
  const limits = [tokenBucket({ capacity: 100, refill: "1/d" })];
  const policies = { api: { limits, partition: "share" as const } };
  const cluster = new Cluster({ policies, nodes: 4, random });
  const left = new Map(Array.from({ length: 30 }, (_, key) => [`${key}`, 100]));
  /** Sends requests for each key to random nodes, and subtracts the allowed ones from `left`. */
  const send = async (times: number) => {
    for (let time = 0; time < times; time += 1) {
      for (const [key, units] of left) {
        const allowed = await cluster.ask(below(random, 4), "api", key);
        left.set(key, units - allowed);
      }
      await cluster.pass(150);
    }
  };

  await cluster.pass(1_000);
  await send(7);
  cluster.weather.sides = [["node-0", "node-1"]];
  await send(25);
  cluster.weather.sides = [];
  await send(7);
  await cluster.pass(3_000);

  for (const [key, units] of left)
    assert.deepEqual(await remaining(cluster, key), [units, units, units, units]);
});

test("a side gets the part of its nodes, or one larger request, and the rest when the partition heals", async () => {
  const limits = [tokenBucket({ capacity: 100, refill: "1/d" })];
  const policies = { api: { limits, partition: "share" as const } };
  const cluster = new Cluster({ policies, nodes: 5, random: createSeededRandom(1) });
  await cluster.pass(1_000);
  assert.equal(await cluster.ask(0, "api", "k", 50), 50);
  await cluster.pass(500);

  cluster.weather.sides = [["node-0", "node-1"]];
  await cluster.pass(2_000);
  assert.equal(await cluster.ask(0, "api", "k", 50), 20, "two fifths of the remaining 50");
  assert.equal(await cluster.ask(0, "api", "large", 2, 45), 45);

  await cluster.pass(500);
  assert.equal(await cluster.ask(1, "api", "k", 50), 0, "the nodes of a side have one share");
  const denied = await cluster.nodes[0]!.limiter.check({ policy: "api", key: "k" });
  assert.equal(denied.retryAfterMs, 1_000);

  cluster.weather.sides = [];
  await cluster.pass(2_000);
  assert.equal(await cluster.ask(0, "api", "k", 50), 30);
});
