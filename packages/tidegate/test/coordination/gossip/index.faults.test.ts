// Gossip under faults: networks that lose and repeat messages, nodes that restart, leave or sleep, and clocks that
// differ or step. The nodes together must keep the limit, and no unit that a peer has received may be lost.
//
// Five nodes exchange their counts every 100 ms of virtual time. Tests of rates use the bucket "api", and run their
// load for a few seconds before they measure. Tests of exact counts use "day", a window of 100 units; it is noon, so
// that does not end.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createSeededRandom } from "../../../../simulator/src/world/seeded-random.ts";
import { fixedWindow, tokenBucket } from "../../../src/index.ts";
import { Cluster, type ClusterOptions } from "./cluster.ts";
import { ask, assertWithinPercent, createIdealLimiter } from "./load.ts";

const CAPACITY = 100;
const RATE = 100;
const bucket = { limits: [tokenBucket({ capacity: CAPACITY, refill: `${RATE}/s` })] };
const day = { limits: [fixedWindow({ limit: 100, window: "1d" })] };
const MINUTE_US = 60_000_000;
const HOUR_US = 60 * MINUTE_US;
const NOON_US = Date.UTC(2026, 0, 1, 12) * 1_000;

async function createCluster(options: Partial<ClusterOptions> = {}, seed = 5): Promise<Cluster> {
  const random = createSeededRandom(seed);
  const policies = { api: bucket, day };
  const cluster = new Cluster({ policies, nodes: 5, random, startUs: NOON_US, ...options });
  await cluster.pass(1_000);
  return cluster;
}

/** Returns a load on the policy "api", of this many requests a second at each node. */
const loadOf = (perSecond: number, keys = ["k"], seed = 5) => {
  return { policy: "api", keys, perSecond, random: createSeededRandom(seed, 1) };
};

const remainingAt = async (cluster: Cluster, node: number, policy: string, key = "k") => {
  const { remaining } = await cluster.nodes[node]!.limiter.peek({ policy, key, cost: 0 });
  return remaining;
};

/** Takes this many units on a node, over as many rounds as needed. */
async function take(cluster: Cluster, node: number, units: number, policy: string, key = "k") {
  let left = units;
  for (let round = 0; round < 50 && left > 0; round += 1) {
    left -= await cluster.ask(node, policy, key, left);
    await cluster.pass(100);
  }
  assert.equal(left, 0, "allowed in the end");
}

/** Returns the units of "day" that a node counts for the first keys of "key:0", "key:1" and so on. */
async function countUsed(cluster: Cluster, node: number, keys: number): Promise<number> {
  let used = 0;
  for (let key = 0; key < keys; key += 1) {
    used += 100 - (await remainingAt(cluster, node, "day", `key:${key}`));
  }
  return used;
}

// Overload and bad networks

test("in steady overload all nodes together allow the limit in every second", {
  tags: "long",
}, async () => {
  const cluster = await createCluster();
  const keys = Array.from({ length: 20 }, (_, index) => `user:${index}`);
  const ideal = createIdealLimiter(cluster);
  const load = loadOf(1_200, keys);

  await ask(cluster, load, 4_000, ideal);
  const { units, ideal: max, worstSecond, idealSecond } = await ask(cluster, load, 8_000, ideal);

  assertWithinPercent(1, units, max);
  assert.ok(worstSecond / idealSecond <= 1.04, `${worstSecond} of ${idealSecond} in a second`);
});

test("the same holds with a third of all messages lost and a third of the rest duplicated", {
  tags: "long",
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

test("a stopped node is considered unreachable after a second, even with slow messages", async () => {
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
  await take(cluster, 4, 60, "day");
  await cluster.pass(500);

  cluster.kill(4);
  await cluster.pass(300);
  const { limiter } = cluster.start(4);
  const joined = limiter.ping();
  await cluster.pass(500);
  await joined;

  assert.equal(await remainingAt(cluster, 4, "day"), 40);

  await take(cluster, 4, 10, "day");
  await cluster.pass(500);
  for (const node of [0, 1, 2, 3]) assert.equal(await remainingAt(cluster, node, "day"), 30);

  assert.equal(cluster.nodes[0]!.status().peers.length, 4);
  assert.ok(cluster.nodes[0]!.status().peers.every(({ state }) => state === "reachable"));
});

test("a node that restarts every second adds little load, and its allowed requests stay counted", {
  tags: "long",
}, async () => {
  const cluster = await createCluster();

  for (let life = 0; life < 9; life += 1) {
    await take(cluster, 4, 10, "day");
    await cluster.pass(400);
    cluster.kill(4);
    cluster.start(4);
    await cluster.pass(600);
  }

  for (const node of [0, 1, 2, 3, 4])
    assert.equal(await remainingAt(cluster, node, "day"), 100 - 9 * 10);
});

test("a node that leaves first sends its unsent counts", async () => {
  const cluster = await createCluster();
  await take(cluster, 2, 5, "day");

  // All these units come within one round, just before the node closes.
  let allowed = 0;
  for (let key = 0; key < 300; key += 1) allowed += await cluster.ask(2, "day", `key:${key}`);
  allowed += await cluster.ask(2, "day", "k", 10);

  const closed = cluster.nodes[2]!.limiter.close();
  await cluster.pass(600);
  await closed;
  await cluster.pass(500);

  let counted = await countUsed(cluster, 0, 300);
  // The first 5 units of "k" are not in `allowed`.
  counted += 95 - (await remainingAt(cluster, 0, "day"));
  assert.equal(counted, allowed);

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
  tags: "long",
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

// Clocks

test("clock skew and a clock step do not affect buckets, and hardly affect windows", {
  tags: "long",
}, async () => {
  const skewsUs = [0, 40_000, -250_000, HOUR_US, 7];
  const policies = {
    api: bucket,
    day,
    minute: { limits: [fixedWindow({ limit: 300, window: "1m" })] },
  };
  const cluster = await createCluster({ policies, skewUs: (node) => skewsUs[node]! });
  const load = loadOf(60);

  await ask(cluster, load, 3_000);
  const before = await ask(cluster, load, 5_000);
  assertWithinPercent(3, before.units, 5 * RATE);

  for (const step of [-2 * HOUR_US, 1.5 * MINUTE_US, 20 * MINUTE_US]) {
    skewsUs[1]! += step;
    const { units } = await ask(cluster, load, 10_000);
    const max = 10 * RATE + CAPACITY;
    assert.ok(units >= 9.5 * RATE && units <= max, `${units} after a step of ${step}`);
  }

  for (let node = 0; node < 5; node += 1) await take(cluster, node, 20, "minute");
  await cluster.pass(500);
  const left = await Promise.all(
    [0, 1, 2, 3, 4].map((node) => remainingAt(cluster, node, "minute")),
  );
  // Node 3's clock is an hour ahead, so its windows begin with the others'. Those of node 1 no longer do.
  for (const node of [0, 2, 3, 4]) assert.equal(left[node], 300 - 5 * 20, `${left}`);
});

test("gossip continues after the only clock is stepped back an hour", async () => {
  let stepUs = 0;
  const cluster = await createCluster({ skewUs: () => stepUs, hasSteadyClock: false, nodes: 3 });

  stepUs = -HOUR_US;
  await cluster.pass(500);
  cluster.kill(2);
  await cluster.pass(2_000);

  assert.equal(cluster.nodes[0]!.changes.at(-1)!.peer.state, "unreachable");

  await take(cluster, 0, 10, "day");
  await cluster.pass(500);
  assert.equal(await remainingAt(cluster, 1, "day"), 90);
});

// Memory, traffic and speed

test("unused keys are eventually dropped on all nodes", { tags: "long" }, async () => {
  const cluster = await createCluster();

  for (let key = 0; key < 500; key += 1) await cluster.ask(key % 5, "api", `key:${key}`);
  await cluster.pass(500);
  for (const { status } of cluster.nodes) assert.equal(status().keys, 500);

  await cluster.pass(180_000);
  for (const { status } of cluster.nodes) {
    assert.equal(status().keys, 0);
    assert.equal(status().keysWaiting, 0);
    assert.deepEqual([...status().debts()], [{ keys: 0, units: 0 }]);
  }
});

test("a key that becomes active again is sent alone, without the node's full state", async () => {
  const slow = { limits: [tokenBucket({ capacity: 100, refill: "1/m" })] };
  const cluster = await createCluster({ policies: { api: bucket, day, slow }, nodes: 3 });

  for (let key = 0; key < 400; key += 1) await cluster.ask(0, "slow", `key:${key}`, 2);
  // Another node considers the key unused earlier than the node that reported it, and forgets it.
  await cluster.pass(1_000);
  for (let key = 0; key < 50; key += 1) {
    await cluster.nodes[1]!.limiter.refund({ policy: "slow", key: `key:${key}`, cost: 1 });
  }
  cluster.weather.blocks = (from) => from === "node-1";
  await cluster.pass(100_000);
  cluster.weather.blocks = () => false;
  await cluster.pass(2_000);

  cluster.bytes = 0;
  for (let key = 0; key < 50; key += 1) await cluster.ask(0, "slow", `key:${key}`);
  await cluster.pass(1_000);

  assert.ok(cluster.bytes < 40_000, `${cluster.bytes} bytes`);
});

test("a count reaches a hundred nodes in slightly more rounds than their logarithm", {
  tags: "long",
}, async () => {
  const cluster = new Cluster({
    policies: { api: bucket, day },
    nodes: 100,
    random: createSeededRandom(3),
    startUs: NOON_US,
  });
  await cluster.pass(2_000);
  assert.equal(await cluster.ask(17, "day", "k"), 1);

  let rounds = 0;
  for (let uninformed = 99; uninformed > 0 && rounds < 20; rounds += 1) {
    await cluster.pass(100);
    const known = await Promise.all(
      cluster.nodes.map((_, node) => remainingAt(cluster, node, "day")),
    );
    uninformed = known.filter((remaining) => remaining === 100).length;
  }

  assert.ok(rounds <= 9, `${rounds} rounds`);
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
  assert.equal(allowed, 100);

  await limiter.refund({ ...request, cost: 5 });
  assert.equal((await limiter.check({ ...request, cost: 5 })).allowed, true);

  for (let key = 0; key < 50; key += 1) await limiter.check({ policy: "api", key: `key:${key}` });
  await cluster.pass(180_000);
  assert.equal(status().keys, 1, "and it removes unused keys");
  await limiter.close();
});
