// A node that starts has "joined", and is ready, only once it has the counts of its peers, however long their transfer
// takes. But it does not wait for ever: it gives up after 2 s on peers that are down, after 30 s on one that listens
// but sends nothing new, and after a minute if no member is found or lists it.
//
// Time is virtual. In most tests node 0 has exhausted keys, and node 1 is the newcomer.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { fixedWindow } from "../../../../src/index.ts";
import { Cluster } from "../cluster.ts";

const KEYS = 1_500;
/** One request exhausts a key. */
const policies = { day: { limits: [fixedWindow({ limit: 1, window: "1d" })] } };

/** Small messages make a transfer take many round trips. */
function createFirstNode(): Cluster {
  return new Cluster({ policies, nodes: 1, random: createSeededRandom(5), maxMessageBytes: 1_024 });
}

/** Starts a second node beside one with many exhausted keys. Their transfer takes several seconds. */
async function startSlowTransfer(): Promise<Cluster> {
  const cluster = createFirstNode();
  await cluster.pass(500);
  for (let key = 0; key < KEYS; key += 1) assert.equal(await cluster.ask(0, "day", `k${key}`), 1);
  await cluster.pass(2_000);
  cluster.weather.latencyUs = 200_000;
  cluster.members = ["node-0", "node-1"];
  cluster.start(1);
  return cluster;
}

/** Returns the milliseconds until node 1 has joined; a minute at most. */
async function waitUntilJoined(cluster: Cluster): Promise<number> {
  let ms = 0;
  while (ms < 60_000 && !cluster.nodes[1]!.status().joined) {
    await cluster.pass(50);
    ms += 50;
  }
  return ms;
}

test("a node whose state transfer takes long allows no exhausted key once it is ready", async () => {
  const cluster = await startSlowTransfer();
  const ms = await waitUntilJoined(cluster);
  assert.ok(ms > 3_000 && ms < 60_000, `${ms} ms`);

  let allowed = 0;
  for (let key = 0; key < KEYS; key += 1) allowed += await cluster.ask(1, "day", `k${key}`);
  assert.equal(allowed, 0);
});

test("a node is ready two seconds after its state transfer has stalled", async () => {
  const cluster = await startSlowTransfer();
  await cluster.pass(1_500);
  cluster.kill(0);
  const ms = await waitUntilJoined(cluster);
  assert.ok(ms > 1_500 && ms < 2_600, `${ms} ms`);
  const { keys } = cluster.nodes[1]!.status();
  assert.ok(keys > 0 && keys < KEYS, `${keys} keys`);
});

test("a node that all members reject waits until one lists it and has sent the counts", async () => {
  const cluster = await startSlowTransfer();
  cluster.isRejected = true;
  cluster.weather.blocks = () => true;
  await cluster.pass(120_000);
  assert.equal(cluster.nodes[1]!.status().joined, false);

  cluster.isRejected = false;
  cluster.weather.blocks = () => false;
  await waitUntilJoined(cluster);
  for (let key = 0; key < KEYS; key += 1) assert.equal(await cluster.ask(1, "day", `k${key}`), 0);
});

test("nodes that reach each other wait a minute for a member that rejects them", async () => {
  const cluster = new Cluster({ policies, nodes: 3, random: createSeededRandom(5) });
  cluster.isRejected = true;
  cluster.kill(2);
  const joined = () => [0, 1].map((node) => cluster.nodes[node]!.status().joined);

  await cluster.pass(60_000);
  assert.deepEqual(joined(), [false, false]);

  await cluster.pass(2_500);
  assert.deepEqual(joined(), [true, true]);
});

test("a node whose members cannot be found waits a minute for them", async () => {
  const cluster = new Cluster({ policies, nodes: 0, random: createSeededRandom(5) });
  const { status } = cluster.start(0);

  await cluster.pass(59_000);
  assert.equal(status().joined, false);
  await cluster.pass(2_000);
  assert.equal(status().joined, true);
});

test("if many nodes start at once, none is ready without the counts", async () => {
  const cluster = createFirstNode();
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

// Peers that are paused, slow or down

const FEW_KEYS = 50;

/**
 * Returns a cluster in which only node 0 runs so far. Its keys were exhausted so long ago that ordinary messages no
 * longer have them: a newcomer must copy its store. The transports can tell a paused peer from one that is down.
 */
async function createLoneNode({ members }: { members: number }): Promise<Cluster> {
  const cluster = createFirstNode();
  cluster.isListening = (peer) =>
    cluster.nodes.some(({ address, isDown }) => address === peer && !isDown);
  for (let key = 0; key < FEW_KEYS; key += 1) await cluster.ask(0, "day", `k${key}`);
  await cluster.pass(70_000);
  cluster.members = Array.from({ length: members }, (_, node) => `node-${node}`);
  return cluster;
}

function stateOfNewcomer(cluster: Cluster) {
  const { joined, joinTimedOut, slowPeers, keys } = cluster.nodes[1]!.status();
  return { joined, joinTimedOut, slowPeers, keys };
}

const WAITING = { joined: false, joinTimedOut: false, slowPeers: ["node-0"], keys: 0 };
const COMPLETE = { joined: true, joinTimedOut: false, slowPeers: [], keys: FEW_KEYS };
const TIMED_OUT = { joined: true, joinTimedOut: true, slowPeers: [], keys: 0 };

test("a node waits for a paused peer, and is ready with all its counts", async () => {
  const cluster = await createLoneNode({ members: 2 });
  cluster.nodes[0]!.isAsleep = true;
  cluster.start(1);

  await cluster.pass(20_000);
  assert.deepEqual(stateOfNewcomer(cluster), WAITING);

  cluster.wake(cluster.nodes[0]!);
  await waitUntilJoined(cluster);
  assert.deepEqual(stateOfNewcomer(cluster), COMPLETE);
});

test("a node gives up on a paused peer after 30 seconds, and gets the counts later", async () => {
  const cluster = await createLoneNode({ members: 2 });
  cluster.nodes[0]!.isAsleep = true;
  cluster.start(1);

  await cluster.pass(29_500);
  assert.deepEqual(stateOfNewcomer(cluster), WAITING);

  await cluster.pass(1_000);
  assert.deepEqual(stateOfNewcomer(cluster), { ...TIMED_OUT, slowPeers: ["node-0"] });

  cluster.wake(cluster.nodes[0]!);
  await cluster.pass(2_000);
  assert.equal(stateOfNewcomer(cluster).keys, FEW_KEYS);
});

test("a node stops waiting for a paused peer when that is killed", async () => {
  const cluster = await createLoneNode({ members: 2 });
  cluster.nodes[0]!.isAsleep = true;
  cluster.start(1);
  await cluster.pass(5_000);
  cluster.kill(0);
  await cluster.pass(200);
  assert.deepEqual(stateOfNewcomer(cluster), TIMED_OUT);
});

test("a paused peer delays nothing if another peer has the counts", async () => {
  const cluster = await createLoneNode({ members: 3 });
  cluster.start(2).isAsleep = true;
  cluster.start(1);
  await cluster.pass(500);
  assert.deepEqual(stateOfNewcomer(cluster), COMPLETE);
});

test("a node gets all counts from a peer whose every answer takes seconds", async () => {
  const cluster = await createLoneNode({ members: 2 });
  cluster.weather.latencyUs = 2_000_000;
  cluster.start(1);
  await waitUntilJoined(cluster);
  assert.deepEqual(stateOfNewcomer(cluster), COMPLETE);
});

test("a node that was frozen itself does not take its peers for absent", async () => {
  const cluster = await createLoneNode({ members: 2 });
  cluster.isListening = () => false;
  const newcomer = cluster.start(1);
  newcomer.isAsleep = true;
  await cluster.pass(5_000);

  cluster.wake(newcomer);
  await waitUntilJoined(cluster);
  assert.deepEqual(stateOfNewcomer(cluster), COMPLETE);
});

for (const { files, lines } of [
  { files: "no files", lines: [] },
  { files: "damaged files", lines: ["0 first damaged"] },
] as const) {
  test(`nodes that start together with ${files} wait only two seconds for an absent member`, async () => {
    const cluster = await createLoneNode({ members: 3 });
    cluster.kill(0);
    for (const node of [1, 2]) cluster.start(node, lines);

    await cluster.pass(2_500);
    assert.deepEqual(stateOfNewcomer(cluster), TIMED_OUT);
  });
}
