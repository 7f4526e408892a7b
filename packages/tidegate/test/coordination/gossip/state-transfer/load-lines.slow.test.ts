// A node saves its counts as lines of a file: first a snapshot of all keys, and then their changes. Each line is a
// gossip message with registers, the nodes' running totals, and with states, the exact counts of their keys. These
// tests start nodes from files with traffic between their lines, cut by a crash, or joined to older files.
//
// `askAll()` takes one unit of each key on each of the three nodes.
// @module-tag release

import assert from "node:assert/strict";
import { test } from "vitest";
import { createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { readMessage } from "../../../../src/coordination/gossip/wire/read-message.ts";
import type { Cluster } from "../cluster.ts";
import { askAll, createCluster, expectLeft, MINUTE_MS } from "../quota-cluster.ts";

const QUOTA = 1_000;
const UNITS_PER_ASK_ALL = 3;
/** Long enough for all nodes to get each other's counts. */
const SPREAD_MS = 3_000;
/** Long enough for the nodes to drop the registers of an idle key, so that only its state is left. */
const IDLE_MS = 2 * MINUTE_MS;

/** Takes one unit of each key on each node, and lets the counts spread. */
async function spend(
  cluster: Cluster,
  { keys, firstKey = 0 }: { keys: number; firstKey?: number },
) {
  await askAll(cluster, keys, firstKey);
  await cluster.pass(SPREAD_MS);
}

/** Lets each node write its snapshot, so that its later saves append changes. */
function writeSnapshots(cluster: Cluster): void {
  for (const node of cluster.nodes) node.save();
}

/** Kills node 0, starts it from the lines of a file, and lets the nodes converge. */
async function restartNode0From(cluster: Cluster, lines: readonly string[]): Promise<void> {
  cluster.kill(0);
  cluster.start(0, lines);
  await cluster.pass(20_000);
}

/** Counts the states of keys in a file. A line of gossip has a number, a mark, and a message in base64. */
function countStates(lines: readonly string[]): number {
  const messages = lines.filter((line) => !line.startsWith("[")).map((line) => line.split(" ")[2]!);
  return messages.flatMap((text) => readMessage(Buffer.from(text, "base64")).page!.states).length;
}

test("a save has the state of a key once, however many nodes have counted it", async () => {
  const cluster = await createCluster();
  const earlierLines = cluster.nodes[0]!.save().length;
  for (let time = 0; time < 2; time += 1) await spend(cluster, { keys: 1_000 });

  assert.equal(countStates(cluster.nodes[0]!.save().slice(earlierLines)), 1_000);
});

test("if all nodes are killed while one is saving, each unit counts once after their restart", async () => {
  const cluster = await createCluster();
  await spend(cluster, { keys: 600 });
  const earlierLines = cluster.nodes[0]!.save().length;
  await spend(cluster, { keys: 1_200 });
  const files = cluster.nodes.map((node) => node.save());
  assert.ok(files[0]!.length > earlierLines + 3, "the last save has several lines to cut between");

  for (let cutAt = earlierLines; cutAt <= files[0]!.length; cutAt += 1) {
    for (const node of files.keys()) cluster.kill(node);
    for (const [node, file] of files.entries())
      cluster.start(node, node === 0 ? file.slice(0, cutAt) : file);
    await cluster.pass(5_000);

    await expectLeft(cluster, 1_200, (key) => QUOTA - (key < 600 ? 2 : 1) * UNITS_PER_ASK_ALL);
  }
});

test("a slow save includes a key, even if that changes again between any two lines", async () => {
  const cluster = await createCluster({ nodes: 1, interval: "100ms" });
  const addKeys = ({ keys, firstKey }: { keys: number; firstKey: number }) =>
    askAll(cluster, keys, firstKey);
  const useBusyKey = ({ times }: { times: number }) => cluster.ask(0, "api", "k0", times);
  const roundMs = 110;

  await useBusyKey({ times: 1 });
  await cluster.pass(200);
  const file = cluster.nodes[0]!.save();
  await addKeys({ keys: 1_200, firstKey: 1 });
  await cluster.pass(200);
  await useBusyKey({ times: 100 });
  await cluster.pass(200);

  // `changes()` writes each line on demand.
  for (const line of cluster.nodes[0]!.lines.changes()) {
    file.push(line);
    const firstUnusedKey = 10_000 * file.length;
    await addKeys({ keys: 200, firstKey: firstUnusedKey });
    await cluster.pass(roundMs);
    await useBusyKey({ times: 1 });
    await cluster.pass(roundMs);
  }

  await restartNode0From(cluster, file);

  const { remaining } = await cluster.nodes[0]!.limiter.peek({ policy: "api", key: "k0", cost: 0 });
  assert.ok(remaining <= QUOTA - 100, `${remaining} left`);
});

for (const { age, idleMs } of [
  { age: "recent", idleMs: 0 },
  { age: "old", idleMs: IDLE_MS },
]) {
  test(`nodes keep their counts if they restart with too little memory for their ${age} registers`, async () => {
    const roomy = await createCluster();
    await spend(roomy, { keys: 500 });
    writeSnapshots(roomy);
    await roomy.pass(idleMs);
    await spend(roomy, { keys: 1, firstKey: 500 });

    const random = createSeededRandom(9);
    const cramped = await createCluster({ maxBytes: 300_000, startUs: roomy.time.nowUs, random });
    for (const node of cramped.nodes.keys()) cramped.kill(node);
    for (const [node, { save }] of roomy.nodes.entries()) cramped.start(node, save());
    await cramped.pass(30_000);

    await expectLeft(cramped, 501, () => QUOTA - UNITS_PER_ASK_ALL);
  });
}

test("a reset holds if a node loads a file from before it together with one from after it", async () => {
  const cluster = await createCluster();
  await askAll(cluster, 1);
  await cluster.pass(IDLE_MS);
  const oldFile = cluster.nodes[0]!.save();
  await cluster.nodes[1]!.limiter.reset({ policy: "api", key: "k0" });
  await cluster.pass(IDLE_MS);

  await restartNode0From(cluster, [...oldFile, ...cluster.nodes[0]!.save()]);

  await expectLeft(cluster, 1, () => QUOTA);
});

for (const kind of ["snapshot", "changes"] as const) {
  test(`the units of an ended peer count once, if both an old file and the new ${kind} include them`, async () => {
    const cluster = await createCluster();
    await spend(cluster, { keys: 1 });
    const oldFile = cluster.nodes[0]!.save();

    cluster.kill(1);
    cluster.start(1);
    // The peers forget the earlier run of node 1 after ten minutes, but the old file still has its units.
    await cluster.pass(15 * MINUTE_MS);
    await spend(cluster, { keys: 1 });
    for (const peer of [1, 2]) cluster.kill(peer);

    await restartNode0From(cluster, [...oldFile, ...cluster.nodes[0]!.lines[kind]()]);

    await expectLeft(cluster, 1, () => QUOTA - 2 * UNITS_PER_ASK_ALL);
  });
}

for (const { resetOn, savedLines } of [
  { resetOn: 0, savedLines: 0 },
  { resetOn: 0, savedLines: 2 },
  { resetOn: 1, savedLines: 2 },
]) {
  test(`resets on node ${resetOn} hold if node 0 crashes after ${savedLines} lines of its next save`, async () => {
    const cluster = await createCluster();
    const keys = 600;
    await spend(cluster, { keys });
    const earlierLines = cluster.nodes[0]!.save().length;
    await spend(cluster, { keys });
    for (let key = 0; key < keys; key += 1) {
      await cluster.nodes[resetOn]!.limiter.reset({ policy: "api", key: `k${key}` });
    }
    await cluster.pass(SPREAD_MS);

    await restartNode0From(cluster, cluster.nodes[0]!.save().slice(0, earlierLines + savedLines));

    await expectLeft(cluster, keys, () => QUOTA);
  });
}
