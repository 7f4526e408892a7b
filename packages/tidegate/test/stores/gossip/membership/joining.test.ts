// A new node is ready only with the counts of the others, however long their transfer takes.

import assert from "node:assert/strict";
import { test } from "node:test";
import { createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { fixedWindow } from "../../../../src/index.ts";
import { Cluster } from "../cluster.ts";

const KEYS = 1_500;

/** Starts a second node beside one with many exhausted keys. Their transfer takes several seconds. */
async function startSecond(): Promise<Cluster> {
  const policies = { day: { limits: [fixedWindow({ limit: 1, window: "1d" })] } };
  const random = createSeededRandom(5);
  const cluster = new Cluster({ policies, nodes: 1, random, maxMessageBytes: 1_024 });
  await cluster.pass(500);
  for (let key = 0; key < KEYS; key += 1) assert.equal(await cluster.ask(0, "day", `k${key}`), 1);
  await cluster.pass(2_000);
  cluster.weather.latencyUs = 200_000;
  cluster.members = ["node-0", "node-1"];
  cluster.start(1);
  return cluster;
}

/** Returns the milliseconds until the second node has joined. */
async function untilJoined(cluster: Cluster): Promise<number> {
  let ms = 0;
  for (; ms < 60_000 && !cluster.nodes[1]!.status().joined; ms += 50) await cluster.pass(50);
  return ms;
}

test("a node whose state transfer takes long allows no exhausted key once it is ready", async () => {
  const cluster = await startSecond();
  const ms = await untilJoined(cluster);
  assert.ok(ms > 3_000 && ms < 60_000, `${ms} ms`);
  let allowed = 0;
  for (let key = 0; key < KEYS; key += 1) allowed += await cluster.ask(1, "day", `k${key}`);
  assert.equal(allowed, 0);
});

test("a node is ready two seconds after its state transfer has stalled", async () => {
  const cluster = await startSecond();
  await cluster.pass(1_500);
  cluster.kill(0);
  const ms = await untilJoined(cluster);
  assert.ok(ms > 1_500 && ms < 2_600, `${ms} ms`);
  const { keys } = cluster.nodes[1]!.status();
  assert.ok(keys > 0 && keys < KEYS, `${keys} keys`);
});

test("a node that all members refuse waits until one lists it and has sent the counts", async () => {
  const cluster = await startSecond();
  cluster.isRefused = true;
  cluster.weather.blocks = () => true;
  await cluster.pass(120_000);
  assert.equal(cluster.nodes[1]!.status().joined, false);
  cluster.isRefused = false;
  cluster.weather.blocks = () => false;
  await untilJoined(cluster);
  for (let key = 0; key < KEYS; key += 1) assert.equal(await cluster.ask(1, "day", `k${key}`), 0);
});

test("nodes that reach each other wait a minute for a member that refuses them", async () => {
  const policies = { day: { limits: [fixedWindow({ limit: 1, window: "1d" })] } };
  const cluster = new Cluster({ policies, nodes: 3, random: createSeededRandom(5) });
  cluster.isRefused = true;
  cluster.kill(2);
  const joined = () => [0, 1].map((node) => cluster.nodes[node]!.status().joined);
  await cluster.pass(60_000);
  assert.deepEqual(joined(), [false, false]);
  await cluster.pass(2_500);
  assert.deepEqual(joined(), [true, true]);
});

test("a node whose members cannot be found waits a minute for them", async () => {
  const policies = { day: { limits: [fixedWindow({ limit: 1, window: "1d" })] } };
  const cluster = new Cluster({ policies, nodes: 0, random: createSeededRandom(5) });
  const { status } = cluster.start(0);
  await cluster.pass(59_000);
  assert.equal(status().joined, false);
  await cluster.pass(2_000);
  assert.equal(status().joined, true);
});

test("if many nodes start at once, none is ready without the counts", async () => {
  const policies = { day: { limits: [fixedWindow({ limit: 1, window: "1d" })] } };
  const cluster = new Cluster({
    policies,
    nodes: 1,
    random: createSeededRandom(5),
    maxMessageBytes: 1_024,
  });
  for (let key = 0; key < 600; key += 1) await cluster.ask(0, "day", `k${key}`);
  await cluster.pass(70_000);
  cluster.weather.latencyUs = 100_000;
  cluster.members = Array.from({ length: 13 }, (_, node) => `node-${node}`);
  for (let node = 1; node < 13; node += 1) cluster.start(node);
  for (let ms = 0; cluster.nodes.some(({ status }) => !status().joined); ms += 100) {
    assert.ok(ms < 30_000, "all are ready in the end");
    await cluster.pass(100);
    for (const { status } of cluster.nodes) assert.ok(!status().joined || status().keys === 600);
  }
});
