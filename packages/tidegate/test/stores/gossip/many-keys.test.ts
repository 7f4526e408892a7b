// The memory and the files of nodes that have many keys in use.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { onlyLong } from "../../../../../test/support/size.ts";
import { slidingWindow } from "../../../src/index.ts";
import { readMessage } from "../../../src/stores/gossip/read-message.ts";
import type { Cluster } from "./cluster.ts";
import { createCluster, remaining } from "./quota-cluster.ts";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

function bytes(): number {
  collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

/** Sends one request for each of some keys to each node. */
async function askAll(cluster: Cluster, keys: number, from = 0): Promise<void> {
  for (let key = from; key < from + keys; key += 1)
    for (const node of cluster.nodes.keys()) await cluster.ask(node, "api", `k${key}`);
}

function countStates(lines: readonly string[]): number {
  const messages = lines.filter((line) => !line.startsWith("[")).map((line) => line.split(" ")[2]!);
  return messages.flatMap((text) => readMessage(Buffer.from(text, "base64")).page!.states).length;
}

test("keys with one request on each of three nodes take less than 500 bytes on average", {
  skip: onlyLong,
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
  assert.ok(inTraffic < 500 && idle < 250, `${inTraffic} and ${idle} bytes`);
  assert.deepEqual(await remaining(cluster, "customer-0"), [997, 997, 997]);
});

test("keys that stay in use beyond the end of their windows keep the bound in real bytes", {
  skip: onlyLong,
}, async () => {
  const maxBytes = 12_000_000;
  const limits = (["2s", "3s"] as const).map((window) => slidingWindow({ limit: 1_000, window }));
  const cluster = await createCluster({
    policies: { api: { limits } },
    maxBytes,
    interval: "100ms",
  });
  const before = bytes();
  for (let round = 0; round < 60; round += 1) {
    await askAll(cluster, 700, 700 * (round % 10));
    await cluster.pass(100);
  }
  const fill = (bytes() - before) / (cluster.nodes.length * maxBytes);
  assert.ok(fill > 0.7 && fill < 1, `${fill} of the bound`);
});

test("of many keys, each leaves the gossip within two seconds of its last request", async () => {
  const cluster = await createCluster({ interval: "100ms" });
  for (let round = 0; round < 45; round += 1) {
    await askAll(cluster, 200, 200 * round);
    await cluster.pass(100);
    for (const { status } of cluster.nodes)
      assert.ok(status().recentKeys <= 20 * 200, `${status().recentKeys} keys`);
  }
});

test("a save has the state of a key once, however many nodes have counted it", async () => {
  const cluster = await createCluster();
  const { length } = cluster.nodes[0]!.save();
  for (const _ of ["first write", "last write"]) {
    await askAll(cluster, 1_000);
    await cluster.pass(3_000);
  }
  assert.equal(countStates(cluster.nodes[0]!.save().slice(length)), 1_000);
});

test("if all nodes are killed and one was saving, each unit comes back once", async () => {
  const cluster = await createCluster();
  await askAll(cluster, 600);
  await cluster.pass(3_000);
  const { length } = cluster.nodes[0]!.save();
  await askAll(cluster, 1_200);
  await cluster.pass(3_000);
  const files = cluster.nodes.map((node) => node.save());
  assert.ok(files[0]!.length > length + 3, "states come lines before some of their registers");
  for (let lines = length; lines <= files[0]!.length; lines += 1) {
    for (const node of files.keys()) cluster.kill(node);
    for (const [node, file] of files.entries())
      cluster.start(node, node === 0 ? file.slice(0, lines) : file);
    await cluster.pass(5_000);
    for (let key = 0; key < 1_200; key += 13) {
      const left = key < 600 ? 994 : 997;
      assert.deepEqual(await remaining(cluster, `k${key}`), [left, left, left], `${lines} lines`);
    }
  }
});
