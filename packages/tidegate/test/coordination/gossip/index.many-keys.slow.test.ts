// The memory of nodes that have many keys in use. Besides its count, a recent key has registers: the running totals
// that the nodes exchange. To save memory, an idle register is compacted, which removes it once all nodes have counted
// it. No unit may be lost by that.
//
// Each key has a quota of 1,000 units a month, and the nodes run in virtual time.
// @module-tag release
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { test } from "vitest";
import { askAll, createCluster, expectLeft, remaining } from "./quota-cluster.ts";

// This gets `gc()` without a flag on the command line: V8 exposes it in contexts that are created afterwards.
setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

/** Returns the memory in use after a garbage collection. */
function usedBytes(): number {
  collectGarbage();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

test("keys with one request on each of three nodes take less than 500 bytes on average", async () => {
  const cluster = await createCluster({ interval: "100ms" });
  const before = usedBytes();
  const KEYS = 60_000;
  const bytesPerKeyAndNode = () => (usedBytes() - before) / (3 * KEYS);

  for (let key = 0; key < KEYS; key += 1) {
    for (const node of [0, 1, 2]) await cluster.ask(node, "api", `customer-${key}`);
    if (key % 200 === 0) await cluster.pass(100);
  }
  const inTraffic = bytesPerKeyAndNode();
  await cluster.pass(5_000);
  const idle = bytesPerKeyAndNode();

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
  const expectedLeft = new Array<number>(200).fill(1_000);
  /** Asks node 0 once for each key, or for two thirds of them. */
  const askKeys = async (skippedThird?: number) => {
    for (const key of expectedLeft.keys())
      if (key % 3 !== skippedThird) expectedLeft[key]! -= await cluster.ask(0, "api", `k${key}`);
  };

  // An idle register is compacted after about 30 seconds. Try pauses on both sides of that.
  for (let idleMs = 29_500; idleMs < 30_100; idleMs += 50) {
    await askKeys();
    await cluster.pass(idleMs);
    for (let round = 0; round < 8; round += 1) {
      await askKeys(round % 3);
      await cluster.pass(100);
    }
    await cluster.pass(3_000);
  }

  await expectLeft(cluster, expectedLeft.length, (key) => expectedLeft[key]!);
});
