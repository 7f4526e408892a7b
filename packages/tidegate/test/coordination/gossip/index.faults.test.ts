// Gossip under faults: networks that lose and repeat messages, and nodes that restart, leave or sleep. The nodes
// together must keep the limit, and no unit that a peer has received may be lost.
//
// Five nodes exchange their counts every 100 ms of virtual time. Tests of rates use the bucket "api", and run their
// load for a few seconds before they measure. Tests of exact counts use "day", a window of 100 units.

import assert from "node:assert/strict";
import { test } from "vitest";
import type { Cluster } from "./cluster.ts";
import {
  CAPACITY,
  createCluster,
  DAY_LIMIT,
  loadOf,
  RATE,
  remainingAt,
  take,
} from "./five-nodes.ts";
import { ask, assertWithinPercent, createIdealLimiter } from "./load.ts";

/** Returns the units of "day" that a node counts for the first keys of "key:0", "key:1" and so on. */
async function countUsed(cluster: Cluster, node: number, keys: number): Promise<number> {
  let used = 0;
  for (let key = 0; key < keys; key += 1) {
    used += DAY_LIMIT - (await remainingAt(cluster, { node, key: `key:${key}` }));
  }
  return used;
}

// Overload and bad networks

test("in steady overload all nodes together allow the limit in every second", {
  tags: "release",
}, async () => {
  const cluster = await createCluster();
  const keys = Array.from({ length: 20 }, (_, index) => `user:${index}`);
  const ideal = createIdealLimiter(cluster);
  const load = loadOf(1_200, keys);

  await ask(cluster, load, 4_000, ideal);
  const allowed = await ask(cluster, load, 8_000, ideal);

  assertWithinPercent(1, allowed.units, allowed.ideal);
  const peakRatio = allowed.worstSecond / allowed.idealSecond;
  assert.ok(
    peakRatio <= 1.04,
    `the busiest second had ${peakRatio} times that of an exact limiter`,
  );
});

test("the nodes keep the limit although 30 % of the messages are lost and 30 % are repeated", {
  tags: "release",
}, async () => {
  const cluster = await createCluster();
  Object.assign(cluster.weather, { loss: 0.3, repeats: 0.3, latencyUs: 5_000 });
  const load = loadOf(1_000, ["a", "b", "c", "d", "e"]);

  await ask(cluster, load, 3_000);
  const { units } = await ask(cluster, load, 10_000);

  const idealUnits = load.keys.length * 10 * RATE;
  assertWithinPercent(3, units, idealUnits);
  const unreachable = cluster.nodes[0]!.changes.filter(({ peer }) => peer.state === "unreachable");
  assert.equal(unreachable.length, 0, "no node is unreachable for the others");
});

// Nodes that stop, restart, leave or sleep

test("a stopped node is considered unreachable within 1.7 s, even with slow messages", async () => {
  for (const latencyUs of [500, 45_000]) {
    const cluster = await createCluster();
    cluster.weather.latencyUs = latencyUs;
    await cluster.pass(2_000);

    cluster.kill(4);
    await cluster.pass(1_700);

    for (const { changes } of cluster.nodes.slice(0, 4)) {
      const peer = changes.at(-1)?.peer;
      assert.equal(peer?.address, "node-4", `${latencyUs} us`);
      assert.equal(peer?.state, "unreachable", `${latencyUs} us`);
    }
  }
});

test("a node that restarts with empty memory recovers its counts from peers", async () => {
  const cluster = await createCluster();
  await take(cluster, { node: 4, units: 60 });
  await cluster.pass(500);

  cluster.kill(4);
  await cluster.pass(300);
  const { limiter } = cluster.start(4);
  const joined = limiter.ping();
  await cluster.pass(500);
  await joined;

  assert.equal(await remainingAt(cluster, { node: 4 }), DAY_LIMIT - 60);

  await take(cluster, { node: 4, units: 10 });
  await cluster.pass(500);
  for (const node of [0, 1, 2, 3])
    assert.equal(await remainingAt(cluster, { node }), DAY_LIMIT - 60 - 10);

  assert.equal(cluster.nodes[0]!.status().peers.length, 4);
  assert.ok(cluster.nodes[0]!.status().peers.every(({ state }) => state === "reachable"));
});

test("the units of a node that restarts every second stay counted", {
  tags: "release",
}, async () => {
  const cluster = await createCluster();

  for (let restart = 0; restart < 9; restart += 1) {
    await take(cluster, { node: 4, units: 10 });
    await cluster.pass(400);
    cluster.kill(4);
    cluster.start(4);
    await cluster.pass(600);
  }

  for (const node of [0, 1, 2, 3, 4])
    assert.equal(await remainingAt(cluster, { node }), DAY_LIMIT - 9 * 10);
});

test("a node that leaves first sends its unsent counts", async () => {
  const cluster = await createCluster();
  await take(cluster, { node: 2, units: 5 });

  // All these units come within one round, just before the node closes.
  let allowed = 5;
  for (let key = 0; key < 300; key += 1) allowed += await cluster.ask(2, "day", `key:${key}`);
  allowed += await cluster.ask(2, "day", "k", 10);

  const closed = cluster.nodes[2]!.limiter.close();
  await cluster.pass(600);
  await closed;
  await cluster.pass(500);

  const usedOfK = DAY_LIMIT - (await remainingAt(cluster, { node: 0, key: "k" }));
  assert.equal((await countUsed(cluster, 0, 300)) + usedOfK, allowed);

  const change = cluster.nodes[0]!.changes.at(-1)!;
  assert.equal(change.peer.state, "left");
  assert.equal(change.reachable, 4);
  assert.equal(change.nodes, 4);
});

test("a node that leaves over a bad network with small messages still sends them", async () => {
  const cluster = await createCluster({ maxMessageBytes: 1_024, nodes: 3 });
  Object.assign(cluster.weather, { loss: 0.2, latencyUs: 2_000 });
  for (let key = 0; key < 400; key += 1) await cluster.ask(2, "day", `key:${key}`);

  const closed = cluster.nodes[2]!.limiter.close();
  await cluster.pass(1_000);
  await closed;
  await cluster.pass(3_000);

  for (const node of [0, 1]) {
    assert.equal(await countUsed(cluster, node, 400), 400);
  }
});

test("a closed node sends and answers nothing", async () => {
  const cluster = await createCluster({ nodes: 2 });
  const closed = cluster.nodes[1]!.limiter.close();
  await cluster.pass(600);
  await closed;

  let sent = 0;
  cluster.sent = (from) => {
    if (from === "node-1") sent += 1;
  };
  // The test cluster mutes a closed node. Deliver messages to it again, so that it must keep silent by itself.
  cluster.nodes[1]!.isDown = false;
  await cluster.pass(5_000);

  assert.equal(sent, 0);
});

test("a node that slept for 30 s continues, without wrong denials or excess", {
  tags: "release",
}, async () => {
  const cluster = await createCluster();
  const load = loadOf(60);
  await ask(cluster, load, 3_000);

  const sleeper = cluster.nodes[3]!;
  sleeper.isAsleep = true;
  await ask(cluster, { ...load, nodes: [0, 1, 2, 4] }, 30_000);
  cluster.wake(sleeper);

  const afterWaking = await ask(cluster, load, 2_000);
  assert.ok(afterWaking.units <= 2 * RATE + 2 * CAPACITY, `${afterWaking.units}`);
  assert.equal(sleeper.changes.filter(({ peer }) => peer.state === "unreachable").length, 0);

  const later = await ask(cluster, load, 5_000);
  assertWithinPercent(3, later.units, 5 * RATE);
});

test("if the transport cannot open, ping() reports the reason and the node decides alone", async () => {
  const cluster = await createCluster({ nodes: 2 });
  cluster.openError = new Error("the address is in use");

  const { limiter, status } = cluster.start(1);
  await assert.rejects(limiter.ping(), /the address is in use/);

  await cluster.pass(2_000);
  const request = { policy: "day", key: "k" };
  let allowed = 0;
  for (let time = 0; time < 120; time += 1) {
    if ((await limiter.check(request)).allowed) allowed += 1;
  }
  assert.equal(allowed, DAY_LIMIT);

  await limiter.refund({ ...request, cost: 5 });
  assert.equal((await limiter.check({ ...request, cost: 5 })).allowed, true);

  for (let key = 0; key < 50; key += 1) await limiter.check({ policy: "api", key: `key:${key}` });
  await cluster.pass(180_000);
  assert.equal(status().keys, 1, "and it removes unused keys");
  await limiter.close();
});
