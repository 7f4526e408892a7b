// Gossip nodes keep their counts in memory. A node that starts gets them by a state transfer from its peers, or from
// the file that it has saved. That must neither hand out used units again nor count them twice, also if memory is
// short.
//
// Unless a test says otherwise, three nodes share a quota of 1,000 units a month for the key "k", in virtual time.
// `take(cluster, node, units)` uses units on one node, and `remaining()` lists what each running node has left.
// `restartAll()` is a rolling restart in which each node comes back with an empty memory.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { readMessage } from "../../../../src/coordination/gossip/wire/read-message.ts";
import { fixedWindow, tokenBucket } from "../../../../src/index.ts";
import type { Cluster } from "../cluster.ts";
import {
  createCluster,
  MINUTE_MS,
  month,
  remaining,
  restartAll,
  stop,
  take,
} from "../quota-cluster.ts";

const QUOTA = 1_000;
const HOUR_US = 3_600_000_000;

/** Asserts that all three nodes run, and have these units left of a key. */
async function assertLeftOnAll(cluster: Cluster, units: number, key = "k"): Promise<void> {
  assert.deepEqual(await remaining(cluster, key), [units, units, units], key);
}

/** Listens to the gossip for five seconds. Returns the most nodes that the digest of a message has listed. */
async function countKnownNodes(cluster: Cluster): Promise<number> {
  let listed = 0;
  cluster.sent = (_from, _to, message) => {
    listed = Math.max(readMessage(message).digest.length, listed);
  };
  await cluster.pass(5_000);
  return listed;
}

// Rolling restarts

test("a rolling restart long after a node was replaced hands out nothing", async () => {
  const cluster = await createCluster();
  await take(cluster, 0, 1);
  await take(cluster, 1, 900);
  cluster.kill(1);
  cluster.start(1);
  await cluster.pass(15 * MINUTE_MS);

  assert.equal(await countKnownNodes(cluster), 3, "the replaced node is forgotten");

  await restartAll(cluster);
  await assertLeftOnAll(cluster, QUOTA - 1 - 900);
});

for (const [name, limits] of Object.entries({
  window: month(1_000_000),
  bucket: [tokenBucket({ capacity: 1_000_000, refill: "2/h" })],
})) {
  test(`trap 46: ${name}: rolling restarts eat nothing, whatever the wall clocks of the nodes`, async () => {
    // The wall clocks of the nodes are two hours apart.
    const skewUs = (node: number) => node * 2 * HOUR_US;
    const cluster = await createCluster({ policies: { api: { limits } }, skewUs });
    for (const node of [0, 1, 2, 0]) await take(cluster, node, 1);
    for (const waitMs of [0, 2 * MINUTE_MS]) {
      await cluster.pass(waitMs);

      await restartAll(cluster);
      await assertLeftOnAll(cluster, 1_000_000 - 4);
    }
  });
}

test("a state transfer matches windows by their age", async () => {
  const policies = { api: { limits: [fixedWindow({ limit: 100, window: "10m" })] } };
  const cluster = await createCluster({ policies, skewUs: (node) => node * HOUR_US });
  await take(cluster, 0, 30);
  await cluster.pass(2 * MINUTE_MS);

  await restartAll(cluster);
  await assertLeftOnAll(cluster, 100 - 30);

  // The window ends ten minutes after it began, not ten minutes after the restart.
  await cluster.pass(8 * MINUTE_MS);
  await assertLeftOnAll(cluster, 100);
});

/** Versions of the policy under which the key does not use its quota for a while. */
const INTERLUDES = {
  "a block": { limits: month(QUOTA), overrides: [{ key: "k", blocked: true as const }] },
  "other limits": { limits: [tokenBucket({ name: "burst", capacity: 50, refill: "50/s" })] },
};

for (const [name, interlude] of Object.entries(INTERLUDES)) {
  test(`a quota outlasts a rolling restart during ${name}`, async () => {
    const cluster = await createCluster();
    await take(cluster, 0, 600);
    await cluster.pass(2 * MINUTE_MS);

    const applyInterlude = (node: number) =>
      cluster.nodes[node]!.limiter.setPolicy("api", interlude);
    for (const node of [0, 1, 2]) applyInterlude(node);
    await cluster.pass(20_000);
    await cluster.ask(0, "api", "k");
    await cluster.pass(2 * MINUTE_MS);
    await restartAll(cluster, applyInterlude);
    for (const { limiter } of cluster.nodes) limiter.setPolicy("api", { limits: month(QUOTA) });

    await assertLeftOnAll(cluster, QUOTA - 600);
  });
}

test("a new node gets the counts of a policy that only one of its peers has", async () => {
  for (let seed = 0; seed < 3; seed += 1) {
    const cluster = await createCluster({
      policies: { old: { limits: month(5) } },
      random: createSeededRandom(seed),
    });
    cluster.nodes[0]!.limiter.setPolicy("api", { limits: month(QUOTA) });
    await take(cluster, 0, 10);
    await cluster.pass(2 * MINUTE_MS);

    await stop(cluster, 1);
    const { limiter } = cluster.start(1);
    limiter.setPolicy("api", { limits: month(QUOTA) });
    await cluster.pass(10_000);

    assert.equal((await limiter.peek({ policy: "api", key: "k", cost: 0 })).remaining, QUOTA - 10);
  }
});

// Saved files

test("if all nodes are killed at once, their files bring each unit back once", async () => {
  const cluster = await createCluster();
  await take(cluster, 0, 100);
  await cluster.pass(2 * MINUTE_MS);
  await take(cluster, 1, 20);

  // No message arrives any more, so only the file of node 2 has its three units.
  cluster.weather.blocks = () => true;
  await take(cluster, 2, 3);
  const files = cluster.nodes.map(({ save }) => save());

  for (const node of [0, 1, 2]) cluster.kill(node);
  await cluster.pass(24 * 60 * MINUTE_MS);

  cluster.weather.blocks = () => false;
  cluster.start(0, files[0]);
  assert.deepEqual(await remaining(cluster), [QUOTA - 100 - 20], "without a peer");

  for (const node of [1, 2]) cluster.start(node, files[node]);
  await cluster.pass(10_000);
  await assertLeftOnAll(cluster, QUOTA - 100 - 20 - 3);
});

test("a file that is cut at any line, or lacks one, gives no unit twice", async () => {
  const cluster = await createCluster({ nodes: 2 });
  for (let time = 0; time < 4; time += 1) {
    await take(cluster, time % 2, 10);
    await cluster.pass(time * 30_000);
    cluster.nodes[1]!.save();
  }
  const file = await stop(cluster, 1);

  const left = QUOTA - 4 * 10;
  for (const line of file.keys()) {
    const cutAtLine = file.slice(0, line);
    const withoutLine = file.toSpliced(line, 1);

    for (const lines of [cutAtLine, withoutLine]) {
      cluster.start(1, lines);
      await cluster.pass(10_000);
      assert.deepEqual(await remaining(cluster), [left, left], `line ${line}`);

      await stop(cluster, 1);
    }
  }
});

const kill = async (cluster: Cluster, node: number) => cluster.kill(node);

for (const { name, end, unreachableMs } of [
  { name: "stopped", end: stop, unreachableMs: 30 * MINUTE_MS },
  { name: "was killed", end: kill, unreachableMs: MINUTE_MS },
] as const) {
  test(`the old file of a node that ${name} undoes no reset or refund, and adds nothing`, async () => {
    const cluster = await createCluster();

    // Each key uses 100 units. Its name says what happens to it later.
    for (const key of ["reset", "usedAgain", "refunded", "k"])
      for (const node of [1, 2]) await take(cluster, node, 50, key);
    await end(cluster, 2);
    const file = cluster.nodes[2]!.save();
    await cluster.pass(10_000);

    // While node 2 is down, the counts of its file become outdated.
    await take(cluster, 1, 5, "usedAgain");
    const { limiter } = cluster.nodes[0]!;
    for (const key of ["reset", "usedAgain"]) await limiter.reset({ policy: "api", key });
    await limiter.refund({ policy: "api", key: "refunded", cost: 40 });
    await cluster.pass(5_000);
    await take(cluster, 1, 7, "usedAgain");
    await cluster.pass(unreachableMs);

    cluster.start(2, file);
    await cluster.pass(10_000);

    await assertLeftOnAll(cluster, QUOTA, "reset");
    await assertLeftOnAll(cluster, QUOTA - 7, "usedAgain");
    await assertLeftOnAll(cluster, QUOTA - 100 + 40, "refunded");
    await assertLeftOnAll(cluster, QUOTA - 100, "k");
  });
}

// Partitions. Messages arrive only within each of `weather.sides`.

test("a node that was cut off and no member for a while adds its units to those of the others", async () => {
  const cluster = await createCluster();
  cluster.weather.sides = [["node-0", "node-1"], ["node-2"]];
  cluster.membersOf = (address) => (address === "node-2" ? cluster.members : ["node-0", "node-1"]);
  await take(cluster, 0, 100);
  await take(cluster, 2, 30);
  await cluster.pass(20 * MINUTE_MS);

  cluster.weather.sides = [];
  await cluster.pass(20_000);
  await assertLeftOnAll(cluster, QUOTA - 100 - 30);
  const warnings = cluster.nodes.flatMap((node) => node.warnings);
  assert.deepEqual(warnings, []);
});

test("a member that was unreachable until the memory of the others was full gets the exact counts", async () => {
  const cluster = await createCluster({ maxBytes: 100_000 });
  cluster.weather.sides = [["node-0", "node-1"], ["node-2"]];
  await take(cluster, 2, 5, "k0");
  for (let key = 0; key < 200; key += 1) {
    for (const node of [0, 1]) await cluster.ask(node, "api", `k${key}`);
    await cluster.pass(2_000);
  }
  assert.ok(cluster.nodes[0]!.status().recentKeys < 150, "many of the 200 keys were compacted");

  cluster.weather.sides = [];
  await cluster.pass(30_000);
  await assertLeftOnAll(cluster, QUOTA - 5 - 2, "k0");
  for (let key = 1; key < 200; key += 1) await assertLeftOnAll(cluster, QUOTA - 2, `k${key}`);
});

test("if both sides of a partition had to compact, each key gets its higher count, with a warning", async () => {
  const cluster = await createCluster({ nodes: 2, maxBytes: 100_000 });
  cluster.weather.blocks = () => true;
  for (let key = 0; key < 200; key += 1) {
    // Each key uses one unit on one side and two on the other. The sides take turns to have the higher count.
    for (const node of [0, 1]) await cluster.ask(node, "api", `k${key}`, 1 + ((key + node) % 2));
    await cluster.pass(2_000);
  }

  cluster.weather.blocks = () => false;
  await cluster.pass(30_000);
  for (const key of ["k0", "k1"])
    assert.deepEqual(await remaining(cluster, key), [QUOTA - 2, QUOTA - 2]);
  assert.ok(cluster.nodes.some(({ warnings }) => warnings.includes("TIDEGATE_COUNTS_MERGED")));
});

// Floods of new keys

test("a flood of keys stays within the memory, and no limited key is forgotten", async () => {
  const cluster = await createCluster({
    maxBytes: 300_000,
    interval: "100ms",
    policies: { api: { limits: month(3) } },
  });
  await take(cluster, 0, 3);

  for (let key = 0; key < 6_000; key += 1) {
    await cluster.ask(key % 3, "api", `flood-${key}`);
    if (key % 10 === 0) await cluster.pass(100);
  }
  for (const { status } of cluster.nodes) assert.ok(status().keys < 3_000, `${status().keys} keys`);

  await restartAll(cluster);
  await assertLeftOnAll(cluster, 0);
});

test("during a flood of keys on all nodes, a used key keeps its whole limit and its exact count", async () => {
  // A full store evicts the fullest buckets first, but cannot tell windows apart.
  const policies = { api: { limits: [tokenBucket({ capacity: QUOTA, refill: "1/d" })] } };
  const cluster = await createCluster({ policies, maxBytes: 300_000, interval: "100ms" });
  await take(cluster, 0, 900);
  await cluster.pass(2 * MINUTE_MS);

  let allowed = 0;
  for (let round = 0; round < 50; round += 1) {
    for (let key = 0; key < 150; key += 1) {
      await cluster.ask(key % 3, "api", `flood-${round}-${key}`);
      const isTurnOfUsedKey = key === 100 && round >= 10;
      if (isTurnOfUsedKey) allowed += await cluster.ask(round % 3, "api", "k");
    }
    await cluster.pass(100);
    for (const { status } of cluster.nodes) {
      assert.ok(status().recentKeys < 600, `${status().recentKeys} keys`);
      assert.equal(status().lacksCounts, false);
    }
  }
  assert.ok(cluster.nodes.every(({ status }) => status().keysWaiting > 0));
  await cluster.pass(10_000);

  assert.equal(allowed, 40, "one request in each of the last 40 rounds");
  await assertLeftOnAll(cluster, QUOTA - 900 - 40);
});
