// Nodes usually exchange only their recent counts. A node that lacks older ones copies a peer's whole store, which is a
// state transfer, or loads its own saved file. These tests combine both with late policies, overrides, changed limits,
// resets, ids and full memory. In the end every node must show the same count.
//
// Unless a test says otherwise, three nodes in virtual time share a quota of 1,000 units a month.

import assert from "node:assert/strict";
import { test } from "vitest";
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
const API = { limits: month(QUOTA) };
const REQUEST = { policy: "api", key: "k" };

/** Writes the changes of a node to its file. The first call writes a snapshot, and later ones append to that. */
function updateFile(cluster: Cluster, node: number): void {
  cluster.nodes[node]!.save();
}

async function assertAllHaveLeft(cluster: Cluster, units: number, key = "k"): Promise<void> {
  assert.deepEqual(await remaining(cluster, key), [units, units, units]);
}

// Policies, overrides and plans

for (const how of ["a reload", "a restart from its file"]) {
  test(`a node that gets a policy later than its peers, by ${how}, gets its counts`, async () => {
    const policies: Record<string, typeof API> = { old: { limits: month(5) } };
    const cluster = await createCluster({ policies });
    cluster.nodes[0]!.limiter.setPolicy("api", API);
    await take(cluster, 0, 300);

    // The cluster keeps this object, so a node that starts from now on has the policy.
    policies.api = API;
    for (const node of [1, 2]) {
      updateFile(cluster, node);
      if (how === "a reload") cluster.nodes[node]!.limiter.setPolicy("api", API);
      else cluster.start(node, await stop(cluster, node));
      await cluster.pass(10_000);
    }

    await assertAllHaveLeft(cluster, QUOTA - 300);
  });
}

for (const effect of [{ blocked: true }, { unlimited: true }] as const) {
  test(`units count on all nodes although the key is ${Object.keys(effect)} a moment later`, async () => {
    const cluster = await createCluster();
    const setOverride = (node: number, override: typeof effect | undefined) =>
      cluster.nodes[node]!.limiter.setOverride("api", "k", override);

    setOverride(1, effect);
    await take(cluster, 0, 100);
    assert.equal(await cluster.ask(0, "api", "k", 7), 7);
    for (const node of [0, 2]) setOverride(node, effect);
    await cluster.pass(2 * MINUTE_MS);
    for (const node of [0, 1, 2]) setOverride(node, undefined);

    await assertAllHaveLeft(cluster, QUOTA - 100 - 7);
  });
}

test("counts under a plan, and those of a list, outlast state transfers and files", async () => {
  const plans = {
    pro: [...month(5_000), tokenBucket({ capacity: 9_000, refill: "1/d" })],
  };
  const api = { ...API, plans, overrides: [{ key: "pro", plan: "pro" }] };
  const cluster = await createCluster({ policies: { api } });
  await take(cluster, 0, 3_000, "pro");
  await cluster.pass(MINUTE_MS);
  const list = ["pro", "k"].map((key) => ({ policy: "api", key, cost: 10 }));
  assert.equal((await cluster.nodes[1]!.limiter.check(list)).allowed, true);
  await cluster.pass(2 * MINUTE_MS);

  await restartAll(cluster);
  const files = cluster.nodes.map(({ save }) => save());
  for (const node of [0, 1, 2]) cluster.kill(node);
  for (const node of [0, 1, 2]) cluster.start(node, files[node]);
  await cluster.pass(10_000);

  await assertAllHaveLeft(cluster, 5_000 - 3_000 - 10, "pro");
  await assertAllHaveLeft(cluster, QUOTA - 10);
});

// Quotas beside other limits

const BURST = tokenBucket({ name: "burst", capacity: 5_000, refill: "5000/s" });

test("a request counts once although a state transfer has just brought its key under other limits", async () => {
  const cluster = await createCluster({ nodes: 2 });
  cluster.nodes[0]!.limiter.setPolicy("api", { limits: [...API.limits, BURST] });
  await take(cluster, 0, 100);

  await stop(cluster, 1);
  cluster.start(1);
  const beforeAnyMessageMs = 0.1;
  const untilTransferredMs = 50;
  await cluster.pass(beforeAnyMessageMs);
  assert.equal(await cluster.ask(1, "api", "k"), 1);
  await cluster.pass(untilTransferredMs);
  assert.equal(await cluster.ask(1, "api", "k", 1, 49), 49);
  await cluster.pass(10_000);

  const left = QUOTA - 100 - 1 - 49;
  assert.deepEqual(await remaining(cluster), [left, left]);
});

test("units from just before a change of limits reach a peer that was cut off", async () => {
  const cluster = await createCluster();
  cluster.weather.sides = [["node-0", "node-1"], ["node-2"]];
  assert.equal(await cluster.ask(0, "api", "k", 12), 12);
  cluster.nodes[0]!.limiter.setPolicy("api", { limits: [...API.limits, BURST] });
  await cluster.pass(2_000);
  await take(cluster, 0, 5);
  cluster.weather.sides = [];
  await cluster.pass(10_000);

  await assertAllHaveLeft(cluster, QUOTA - 12 - 5);
});

test("a settlement returns units to the quota on all nodes, although the burst limit is full again", async () => {
  const limits = [tokenBucket({ name: "burst", capacity: 500, refill: "500/s" }), ...API.limits];
  const cluster = await createCluster({ policies: { api: { limits } } });
  const { limiter } = cluster.nodes[0]!;
  const reservation = await limiter.reserve({ ...REQUEST, cost: 200 });
  await cluster.pass(10_000);

  await limiter.settle(reservation, 30);
  await cluster.pass(10_000);

  for (const node of cluster.nodes)
    assert.equal(
      (await node.limiter.peek({ ...REQUEST, cost: 0 })).limits[1]!.remaining,
      QUOTA - 30,
    );
});

test("units after the reset of an idle key reach the peers, although it was used in two windows", async () => {
  const limits = [fixedWindow({ limit: 1_000, window: "20s" })];
  const cluster = await createCluster({ policies: { api: { limits } }, interval: "100ms" });
  await take(cluster, 0, 50);
  // With the 10 s of the set-up and the 2 s of `take()`, this crosses the end of the window.
  await cluster.pass(8_500);
  await take(cluster, 0, 5);
  await cluster.pass(5_000);

  await cluster.nodes[0]!.limiter.reset(REQUEST);
  await take(cluster, 0, 4);

  await assertAllHaveLeft(cluster, 1_000 - 4);
});

const DURING_PARTITION: Record<string, (cluster: Cluster) => unknown> = {
  "nothing else": () => undefined,
  "a change of limits": ({ nodes }) =>
    nodes[0]!.limiter.setPolicy("api", { ...API, partition: "share" }),
  "a reset": async (cluster) => {
    await cluster.nodes[0]!.limiter.reset(REQUEST);
    await take(cluster, 0, 10);
  },
};

for (const [name, happen] of Object.entries(DURING_PARTITION)) {
  test(`a quota beside a burst limit converges after a partition under "share", after ${name}`, async () => {
    const api = { limits: [...API.limits, BURST], partition: "share" as const };
    const cluster = await createCluster({ policies: { api } });
    cluster.weather.sides = [["node-0", "node-1"], ["node-2"]];
    await cluster.pass(20_000);
    await take(cluster, 0, 10);
    await happen(cluster);
    await take(cluster, 0, 10);
    cluster.weather.sides = [];
    await cluster.pass(MINUTE_MS);

    await assertAllHaveLeft(cluster, QUOTA - 10 - 10);
  });
}

// Resets during a long transfer

/** Returns a cluster with the key "k" and enough others for a state transfer of some seconds. */
async function createLargeCluster(): Promise<Cluster> {
  const cluster = await createCluster({ maxMessageBytes: 1_024 });
  await take(cluster, 0, 400);
  for (let key = 0; key < 1_000; key += 1) await cluster.ask(0, "api", `other-${key}`);
  await cluster.pass(2 * MINUTE_MS);
  cluster.weather.latencyUs = 200_000;
  return cluster;
}

/** Asserts that, four seconds on, the state transfer to a node has begun but not ended. */
async function expectCopying(cluster: Cluster, node: number): Promise<void> {
  await cluster.pass(4_000);
  const { keys, lacksCounts } = cluster.nodes[node]!.status();
  assert.ok(keys > 0, "the transfer has begun");
  assert.ok(lacksCounts, `the transfer has ended, with ${keys} keys`);
}

test("a reset during a state transfer reaches the new node", async () => {
  const cluster = await createLargeCluster();
  cluster.kill(2);
  cluster.start(2);
  await expectCopying(cluster, 2);

  await cluster.nodes[0]!.limiter.reset(REQUEST);
  await cluster.pass(MINUTE_MS);

  await assertAllHaveLeft(cluster, QUOTA);
});

for (const askedNode of [0, 2]) {
  test(`an old file undoes no reset of a key that node ${askedNode} uses during the state transfer`, async () => {
    const cluster = await createLargeCluster();
    const file = await stop(cluster, 2);

    await cluster.nodes[0]!.limiter.reset(REQUEST);
    await cluster.pass(2 * MINUTE_MS);

    cluster.start(2, file);
    await expectCopying(cluster, 2);
    while (cluster.nodes[2]!.status().lacksCounts) await take(cluster, askedNode, 1);
    await cluster.pass(MINUTE_MS);

    const [left, ...others] = await remaining(cluster);
    assert.ok(left! > 950 && left! < 1_000, `${left} left`);
    assert.deepEqual(others, [left, left]);
  });
}

async function floodWithMoreKeysEachSecond(cluster: Cluster): Promise<void> {
  for (let keys = 5; keys <= 100; keys += 5) {
    await cluster.pass(1_000);
    for (let key = 0; key < keys; key += 1) await cluster.ask(0, "api", `flood-${key}`);
  }
}

test("a reset reaches the peers while a flood of keys fills the memory", async () => {
  const cluster = await createCluster({ maxBytes: 100_000 });
  await take(cluster, 0, 1_000);
  await cluster.pass(2 * MINUTE_MS);
  await floodWithMoreKeysEachSecond(cluster);

  await cluster.nodes[0]!.limiter.reset(REQUEST);
  await cluster.pass(MINUTE_MS);

  await assertAllHaveLeft(cluster, QUOTA);
});

for (const part of ["snapshot", "changes"]) {
  test(`ids and reservations outlast a restart in the ${part} of a file`, async () => {
    const cluster = await createCluster();
    const limiter = () => cluster.nodes[0]!.limiter;
    // The first save is the snapshot. After it, the id and the reservation are saved as changes.
    if (part === "changes") updateFile(cluster, 0);
    await limiter().check({ ...REQUEST, cost: 5 }, { id: "once" });
    const reservation = await limiter().reserve({ ...REQUEST, cost: 100 }, { ttl: "10m" });

    // The check of 5 and the settlement of 30 count once, although both are repeated after each restart.
    const restartAndRepeat = async () => {
      cluster.start(0, await stop(cluster, 0));
      await cluster.pass(10_000);
      assert.equal((await limiter().check({ ...REQUEST, cost: 5 }, { id: "once" })).allowed, true);
      updateFile(cluster, 0);
      assert.equal((await limiter().settle(reservation, 30)).settled, true);
      await cluster.pass(10_000);
      await assertAllHaveLeft(cluster, QUOTA - 5 - 30);
    };
    await restartAndRepeat(); // The reservation is still open.
    await restartAndRepeat(); // Now it is settled.
  });
}
