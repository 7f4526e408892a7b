// Each node reports its units of a key as a running total that only it writes, so a reset cannot set these to 0. It
// publishes a cut instead: the totals at that moment. Only later units count. In whichever order resets, units and
// refunds arrive, all nodes must end with the same count.
//
// Three nodes gossip once a second, in virtual time. By default they share a quota of 1,000 units a month.

import assert from "node:assert/strict";
import { SEED } from "tidegate-test-support/seed";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { below, createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { calendarWindow, fixedWindow, slidingWindow, tokenBucket } from "../../../../src/index.ts";
import type { PolicyOptions } from "../../../../src/policy/policy-options.ts";
import type { Random } from "../../../../src/ports/random.ts";
import type { Cluster } from "../cluster.ts";
import { askAll, createCluster, MINUTE_MS, remaining, stop, take } from "../quota-cluster.ts";

const REQUEST = { policy: "api", key: "k" };
const NODE_0_CUT_OFF = [["node-0"], ["node-1", "node-2"]];
const name = "quota";
const QUOTAS = [
  (limit: number) => calendarWindow({ name, limit, per: "month" }),
  (limit: number) => fixedWindow({ name, limit, window: "30d" }),
  (limit: number) => slidingWindow({ name, limit, window: "30d" }),
  (capacity: number) => tokenBucket({ name, capacity, refill: "1/d" }),
];
/** Each node's clock is ten minutes ahead of the one before. */
const skewUs = (node: number) => node * 600_000_000;
const reset = (cluster: Cluster, node: number) => cluster.nodes[node]!.limiter.reset(REQUEST);

/** Each starts with 20 of 100 units in use, and returns the units that must be left. */
const STORIES: Record<string, (cluster: Cluster) => Promise<number>> = {
  "units just after a reset count, although their node has not received it": async (cluster) => {
    await reset(cluster, 1);
    await cluster.pass(5);
    await take(cluster, 0, 7);
    return 100 - 7;
  },
  "resets on both sides of a partition keep the later units of both": async (cluster) => {
    cluster.weather.sides = NODE_0_CUT_OFF;
    for (const node of [0, 1]) await take(cluster, node, 10);
    for (const node of [0, 2]) await reset(cluster, node);
    for (const node of [0, 1, 2]) await take(cluster, node, 3);
    await cluster.pass(20_000);
    return 100 - 3 * 3;
  },
  "a reset clears the earlier units of the other side of a partition": async (cluster) => {
    cluster.weather.sides = NODE_0_CUT_OFF;
    await take(cluster, 1, 80);
    await cluster.pass(20_000);
    await reset(cluster, 0);
    await take(cluster, 0, 4);
    return 100 - 4;
  },
  "a reset on a node that has not joined yet clears all units": async (cluster) => {
    await cluster.pass(MINUTE_MS);
    await take(cluster, 1, 5);
    await stop(cluster, 2);
    cluster.start(2);
    await reset(cluster, 2);
    return 100;
  },
  "a reset of a key that all nodes are denying frees all of it": async (cluster) => {
    for (let round = 0; round < 10; round += 1) {
      for (const node of [0, 1, 2]) await cluster.ask(node, "api", "k", 20);
      await cluster.pass(1_000);
    }
    await reset(cluster, 1);
    let left = 100;
    for (let round = 0; round < 5; round += 1) {
      for (const node of [0, 1, 2]) left -= await cluster.ask(node, "api", "k");
      await cluster.pass(1_000);
    }
    return left;
  },
  "a refund of units that a reset has cleared removes no later ones": async (cluster) => {
    cluster.weather.sides = NODE_0_CUT_OFF;
    await reset(cluster, 1);
    await cluster.nodes[0]!.limiter.refund({ ...REQUEST, cost: 15 });
    await take(cluster, 2, 6);
    return 100 - 6;
  },
  "a reset clears a debt, although idle nodes have published it lately": async (cluster) => {
    cluster.weather.sides = NODE_0_CUT_OFF;
    await cluster.pass(10_000);
    for (const node of [0, 2]) await take(cluster, node, 70);
    cluster.weather.sides = [];
    await cluster.pass(5_000);
    for (const node of [0, 2]) await cluster.ask(node, "api", "k", 20);
    await cluster.pass(1_500);
    await reset(cluster, 1);
    await take(cluster, 1, 3);
    return 100 - 3;
  },
  "a refund counts if it arrives together with the units of another node": async (cluster) => {
    for (const { taker, refunder } of [
      { taker: 1, refunder: 2 },
      { taker: 2, refunder: 1 },
    ]) {
      cluster.weather.sides = NODE_0_CUT_OFF;
      await take(cluster, taker, 40);
      await cluster.nodes[refunder]!.limiter.refund({ ...REQUEST, cost: 40 });
      await cluster.pass(3_000);
      cluster.weather.sides = [];
      await cluster.pass(5_000);
    }
    return 100 - 20;
  },
};

for (const quota of QUOTAS) {
  const options = { policies: { api: { limits: [quota(100)] } }, skewUs };
  const { algorithm } = quota(100);
  for (const [title, story] of Object.entries(STORIES)) {
    test(`${algorithm}: ${title}`, async () => {
      const cluster = await createCluster(options);
      await take(cluster, 0, 20);

      const left = await story(cluster);
      cluster.weather.sides = [];
      await cluster.pass(10_000);

      assert.deepEqual(await remaining(cluster), [left, left, left]);
    });
  }

  test(`${algorithm}: nodes agree after a reset that comes 5 ms after a burst on another node`, async () => {
    for (const node of [1, 2]) {
      const cluster = await createCluster(options);
      await cluster.ask(0, "api", "k", 100);
      await cluster.pass(5);
      await reset(cluster, node);
      await cluster.pass(10_000);

      assert.equal(new Set(await remaining(cluster)).size, 1);
    }
  });
}

test("a late reset does not charge units again that a bucket has refilled", async () => {
  const limits = [tokenBucket({ capacity: 100, refill: "100/m" })];
  const cluster = await createCluster({ policies: { api: { limits } } });
  cluster.weather.sides = NODE_0_CUT_OFF;
  await reset(cluster, 0);
  // 2 units in 2 s are less than the refill.
  for (let time = 0; time < 50; time += 1) await take(cluster, 1, 2);
  cluster.weather.sides = [];
  await cluster.pass(5_000);

  assert.deepEqual(await remaining(cluster), [100, 100, 100]);
});

test("a reset of a limit that is split by region leaves the other region as it is", async () => {
  const cluster = await createCluster({
    policies: { api: { limits: [QUOTAS[0]!(200)], regions: { eu: 1, us: 1 } } },
    region: (node) => (node === 0 ? "eu" : "us"),
  });
  for (const node of [0, 1]) await take(cluster, node, 10);
  await reset(cluster, 0);
  await take(cluster, 1, 5);

  // Each region has half of the 200 units.
  assert.deepEqual(await remaining(cluster), [100, 85, 85]);
});

test("nodes agree on a reset that arrives after they have compacted later units", async () => {
  const cluster = await createCluster();
  await take(cluster, 1, 20);
  cluster.weather.sides = NODE_0_CUT_OFF;
  // Nodes 1 and 2 no longer list node 0. So they do not wait for it before they compact, which drops their totals.
  cluster.membersOf = (address) => (address === "node-0" ? cluster.members : NODE_0_CUT_OFF[1]!);
  await reset(cluster, 0);
  await take(cluster, 1, 5);
  await cluster.pass(2 * MINUTE_MS);
  await take(cluster, 2, 3);
  cluster.weather.sides = [];
  cluster.membersOf = () => cluster.members;
  await cluster.pass(30_000);

  assert.equal(new Set(await remaining(cluster)).size, 1);
});

test("a reset arrives although a full message ends between it and a later write of its key", async () => {
  const cluster = await createCluster({ maxMessageBytes: 1_024 });
  await take(cluster, 0, 20);
  cluster.weather.sides = NODE_0_CUT_OFF;
  await reset(cluster, 0);
  for (let key = 0; key < 100; key += 1) await cluster.ask(0, "api", `other-${key}`);
  await cluster.pass(5_000);
  await take(cluster, 0, 5);
  cluster.weather.sides = [];
  await cluster.pass(30_000);

  assert.deepEqual(await remaining(cluster), [995, 995, 995]);
});

test("the messages about busy keys shrink again once all nodes have their resets", async () => {
  const cluster = await createCluster();
  const countBytesOfMinute = async () => {
    const before = cluster.bytes;
    for (let second = 0; second < 60; second += 1) {
      await askAll(cluster, 20);
      await cluster.pass(1_000);
    }
    return cluster.bytes - before;
  };

  const usual = await countBytesOfMinute();
  for (let key = 0; key < 20; key += 1)
    await cluster.nodes[0]!.limiter.reset({ ...REQUEST, key: `k${key}` });
  await countBytesOfMinute();
  const later = await countBytesOfMinute();

  assert.ok(later < 1.1 * usual, `${later} bytes instead of ${usual}`);
});

// Random histories

const KEYS = ["a", "b", "c", "d", "e", "f"];
const LIMIT = 1_000;
const EXTRA = fixedWindow({ name: "extra", limit: 100_000, window: "1m" });
const EVENTS = ["split", "heal", "restart", "join", "reload", "idle", "none", "none"] as const;

function pick<Item>(random: Random, list: readonly Item[]): Item {
  return list[below(random, list.length)]!;
}

/** Lets a random event happen to a random node. A reload gives it the policy `reloaded`. */
async function causeEvent(
  cluster: Cluster,
  random: Random,
  reloaded: PolicyOptions,
): Promise<void> {
  const { weather, nodes } = cluster;
  const node = below(random, nodes.length);
  const event = pick(random, EVENTS);

  if (event === "split") weather.sides = [[`node-${node}`]];
  if (event === "heal") weather.sides = [];
  if (event === "restart") cluster.start(node, await stop(cluster, node));
  if (event === "join" && nodes.length === 3) cluster.members.push(cluster.start(3).address);
  if (event === "reload") nodes[node]!.limiter.setPolicy("api", reloaded);
  if (event === "idle") await cluster.pass(pick(random, [10_000, 35_000]));
}

/** Resets a random key (one time in eight) or asks for it, and keeps its allowed units in `sinceReset`. */
async function makeCall(
  cluster: Cluster,
  random: Random,
  sinceReset: Map<string, number>,
): Promise<void> {
  const key = pick(random, KEYS);
  const isReset = below(random, 8) === 0;
  if (isReset) {
    await pick(random, cluster.nodes).limiter.reset({ ...REQUEST, key });
    sinceReset.set(key, 0);
  } else {
    const allowed = await cluster.ask(below(random, cluster.nodes.length), "api", key, 2);
    sinceReset.set(key, sinceReset.get(key)! + allowed);
  }
  await cluster.pass(pick(random, [5, 5, 300]));
}

for (let number = 0; number < sized(200, 4); number += 1) {
  test(`history ${number + 1}: nodes agree, and count at least the units after the last reset`, async () => {
    const random = createSeededRandom(SEED + number);
    const quota = QUOTAS[number % QUOTAS.length]!;
    const api = { limits: [quota(LIMIT)], partition: pick(random, ["full", "share"] as const) };
    const reloaded = { ...api, limits: [EXTRA, quota(2 * LIMIT)] };
    const cluster = await createCluster({
      policies: { api },
      random,
      skewUs,
      maxMessageBytes: 1_024,
    });
    cluster.weather.loss = pick(random, [0, 0.05]);
    cluster.weather.repeats = 0.1;
    cluster.weather.latencyUs = pick(random, [500, 50_000]);

    const sinceReset = new Map(KEYS.map((key) => [key, 0]));
    for (let step = 0; step < 25; step += 1) {
      await causeEvent(cluster, random, reloaded);
      for (let call = 0; call < 10; call += 1) await makeCall(cluster, random, sinceReset);
    }

    cluster.weather.sides = [];
    for (const { limiter } of cluster.nodes) limiter.setPolicy("api", api);
    await cluster.pass(30_000);

    for (const [key, units] of sinceReset) {
      const used = (await remaining(cluster, key)).map((left) => LIMIT - left);
      assert.equal(new Set(used).size, 1, `${key}: the nodes count ${used}`);
      assert.ok(used[0]! >= units, `${key}: ${used}, at least ${units}`);
    }
  });
}
