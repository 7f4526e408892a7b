import assert from "node:assert/strict";
import { test } from "node:test";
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
  const send = async (times: number) => {
    for (let time = 0; time < times; time += 1) {
      for (const [key, units] of left)
        left.set(key, units - (await cluster.ask(below(random, 4), "api", key)));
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

test("levels from before a burst give none of its units back", async () => {
  const policies = { api: { limits: [tokenBucket({ capacity: 100, refill: "1/d" })] } };
  const cluster = new Cluster({ policies, nodes: 5, random: createSeededRandom(1) });
  await cluster.pass(2_500);
  for (const node of [1, 2, 3, 4]) await cluster.ask(node, "api", "k");
  await cluster.pass(130);
  await cluster.ask(1, "api", "k", 10);
  await cluster.ask(0, "api", "k", 100);
  await cluster.pass(100);
  for (let time = 0; time < 40; time += 1) {
    assert.equal(await cluster.ask(0, "api", "k"), 0);
    await cluster.pass(30);
  }
});
