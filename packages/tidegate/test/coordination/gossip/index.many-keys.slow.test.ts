// The memory of nodes that have many keys in use.

import assert from "node:assert/strict";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { test } from "vitest";
import { askAll, createCluster, expectLeft, remaining } from "./quota-cluster.ts";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

/** Returns the memory in use after a garbage collection. */
function bytes(): number {
  collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

test("keys with one request on each of three nodes take less than 500 bytes on average", {
  tags: "release",
}, async () => {
  const cluster = await createCluster({ interval: "100ms" });
  const before = bytes();
  const KEYS = 60_000;

  for (let key = 0; key < KEYS; key += 1) {
    for (const node of [0, 1, 2]) await cluster.ask(node, "api", `customer-${key}`);
    if (key % 200 === 0) await cluster.pass(100);
  }
  const inTraffic = (bytes() - before) / (3 * KEYS);
  await cluster.pass(5_000);
  const idle = (bytes() - before) / (3 * KEYS);

  assert.ok(inTraffic < 500, `${inTraffic} bytes in traffic`);
  assert.ok(idle < 250, `${idle} bytes when idle`);
  assert.deepEqual(await remaining(cluster, "customer-0"), [997, 997, 997]);
});

test("of many keys, each leaves the gossip within two seconds of its last request", async () => {
  const cluster = await createCluster({ interval: "100ms" });
  for (let round = 0; round < 45; round += 1) {
    await askAll(cluster, 200, 200 * round);
    await cluster.pass(100);
    // Two seconds are 20 rounds of 200 new keys.
    for (const { status } of cluster.nodes)
      assert.ok(status().recentKeys <= 20 * 200, `${status().recentKeys} keys`);
  }
});

test("full messages close no register that comes into use just before it is compacted", async () => {
  const cluster = await createCluster({ nodes: 4, interval: "100ms", maxMessageBytes: 1_024 });
  Object.assign(cluster.weather, { loss: 0.15, latencyUs: 10_000 });
  const left = new Array<number>(200).fill(1_000);
  const ask = async (skipped?: number) => {
    for (const key of left.keys())
      if (key % 3 !== skipped) left[key]! -= await cluster.ask(0, "api", `k${key}`);
  };

  // An idle register is compacted after about 30 seconds. Try pauses on both sides of that.
  for (let idleMs = 29_500; idleMs < 30_100; idleMs += 50) {
    await ask();
    await cluster.pass(idleMs);
    for (let round = 0; round < 8; round += 1) {
      await ask(round % 3);
      await cluster.pass(100);
    }
    await cluster.pass(3_000);
  }

  await expectLeft(cluster, left.length, (key) => left[key]!);
});
