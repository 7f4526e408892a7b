// A node saves its counts as lines of a file: first a snapshot of all keys, and then their changes. Each line is a
// gossip message with registers, the nodes' running totals, and with states, the exact counts of their keys. These
// tests start nodes from files with traffic between their lines, cut by a crash, or joined to older files.
//
// Each key has a quota of 1,000. `askAll()` takes one unit of each key on each of the three nodes, which leaves 997.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { readMessage } from "../../../../src/coordination/gossip/wire/read-message.ts";
import type { Cluster } from "../cluster.ts";
import { askAll, createCluster, expectLeft, MINUTE_MS } from "../quota-cluster.ts";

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
  for (let time = 0; time < 2; time += 1) {
    await askAll(cluster, 1_000);
    await cluster.pass(3_000);
  }

  assert.equal(countStates(cluster.nodes[0]!.save().slice(earlierLines)), 1_000);
});

test("if all nodes are killed and one was saving, each unit comes back once", async () => {
  const cluster = await createCluster();
  await askAll(cluster, 600);
  await cluster.pass(3_000);
  const earlierLines = cluster.nodes[0]!.save().length;
  await askAll(cluster, 1_200);
  await cluster.pass(3_000);
  const files = cluster.nodes.map((node) => node.save());
  assert.ok(
    files[0]!.length > earlierLines + 3,
    "states come lines before some of their registers",
  );

  // Cut the file of node 0 after each line of its last save.
  for (let lines = earlierLines; lines <= files[0]!.length; lines += 1) {
    for (const node of files.keys()) cluster.kill(node);
    for (const [node, file] of files.entries())
      cluster.start(node, node === 0 ? file.slice(0, lines) : file);
    await cluster.pass(5_000);
    // Each `askAll` takes one unit on each of three nodes, and the first 600 keys were asked twice.
    await expectLeft(cluster, 1_200, (key) => (key < 600 ? 994 : 997));
  }
});

test("a save that lasts for several rounds has the key that changes in each", async () => {
  const cluster = await createCluster({ nodes: 1, interval: "100ms" });
  await askAll(cluster, 1);
  await cluster.pass(200);
  const file = cluster.nodes[0]!.save();
  await askAll(cluster, 1_200, 1);
  await cluster.pass(200);
  await cluster.ask(0, "api", "k0", 100);
  await cluster.pass(200);

  // `changes()` writes each line on demand. Between two lines, new keys arrive, and "k0" changes again.
  for (const line of cluster.nodes[0]!.lines.changes()) {
    file.push(line);
    await askAll(cluster, 200, 10_000 * file.length);
    await cluster.pass(110);
    await cluster.ask(0, "api", "k0");
    await cluster.pass(110);
  }

  await restartNode0From(cluster, file);

  const { remaining } = await cluster.nodes[0]!.limiter.peek({ policy: "api", key: "k0", cost: 0 });
  // At least the 100 units from before the save count.
  assert.ok(remaining <= 900, `${remaining} left`);
});

for (const idleMs of [0, 2 * MINUTE_MS]) {
  test(`nodes that start without room for the registers of ${idleMs} ms ago keep their counts`, async () => {
    const roomy = await createCluster();
    await askAll(roomy, 500);
    await roomy.pass(3_000);
    for (const node of roomy.nodes) node.save();
    await roomy.pass(idleMs);
    await askAll(roomy, 1, 500);
    await roomy.pass(3_000);

    const random = createSeededRandom(9);
    const cramped = await createCluster({ maxBytes: 300_000, startUs: roomy.time.nowUs, random });
    for (const node of cramped.nodes.keys()) cramped.kill(node);
    for (const [node, { save }] of roomy.nodes.entries()) cramped.start(node, save());
    await cramped.pass(30_000);

    await expectLeft(cramped, 501, () => 997);
  });
}

test("an old file beside its successor undoes no reset", async () => {
  const cluster = await createCluster();
  await askAll(cluster, 1);
  await cluster.pass(2 * MINUTE_MS);
  const oldFile = cluster.nodes[0]!.save();
  await cluster.nodes[1]!.limiter.reset({ policy: "api", key: "k0" });
  await cluster.pass(2 * MINUTE_MS);

  await restartNode0From(cluster, [...oldFile, ...cluster.nodes[0]!.save()]);

  await expectLeft(cluster, 1, () => 1_000);
});

for (const kind of ["snapshot", "changes"] as const) {
  test(`the ${kind} after a long failure of the disk count no forgotten node twice`, async () => {
    const cluster = await createCluster();
    await askAll(cluster, 1);
    await cluster.pass(3_000);
    const oldFile = cluster.nodes[0]!.save();

    cluster.kill(1);
    cluster.start(1);
    // The peers forget the earlier run of node 1 after ten minutes, but the old file still has its units.
    await cluster.pass(15 * MINUTE_MS);
    await askAll(cluster, 1);
    await cluster.pass(3_000);
    for (const peer of [1, 2]) cluster.kill(peer);

    await restartNode0From(cluster, [...oldFile, ...cluster.nodes[0]!.lines[kind]()]);

    // Two calls of `askAll()` took 6 units.
    await expectLeft(cluster, 1, () => 994);
  });
}

for (const { node, saved } of [
  { node: 0, saved: 0 },
  { node: 0, saved: 2 },
  { node: 1, saved: 2 },
]) {
  test(`a crash after ${saved} lines of a save undoes no reset of node ${node}`, async () => {
    const cluster = await createCluster();
    await askAll(cluster, 600);
    await cluster.pass(3_000);
    const earlierLines = cluster.nodes[0]!.save().length;
    await askAll(cluster, 600);
    await cluster.pass(3_000);
    for (let key = 0; key < 600; key += 1)
      await cluster.nodes[node]!.limiter.reset({ policy: "api", key: `k${key}` });
    await cluster.pass(3_000);

    await restartNode0From(cluster, cluster.nodes[0]!.save().slice(0, earlierLines + saved));

    await expectLeft(cluster, 600, () => 1_000);
  });
}
