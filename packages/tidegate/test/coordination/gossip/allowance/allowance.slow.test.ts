// Nodes exchange their counts in rounds, here every 100 ms, and a burst could spend the limit on each node before the
// next one. So a node that has spent much of a key reports it early. A caller within its limit must be served, a flood
// must be stopped before the next round, and the extra messages must be bounded.
//
// Unless a test says otherwise, five nodes in virtual time share a limit of 100 units.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { calendarWindow, fixedWindow, slidingWindow, tokenBucket } from "../../../../src/index.ts";
import type { PolicyOptions } from "../../../../src/policy/policy-options.ts";
import { Cluster } from "../cluster.ts";
import { ask as runLoad } from "../load.ts";

const bucket = tokenBucket({ capacity: 100, refill: "100/m" });
const day = fixedWindow({ limit: 1_000_000, window: "1d" });

async function createCluster(api: PolicyOptions, nodes = 5): Promise<Cluster> {
  const cluster = new Cluster({ policies: { api }, nodes, random: createSeededRandom(1) });
  await cluster.pass(1_000);
  return cluster;
}

interface Burst {
  /** Each turn goes to the next of the first `nodes` nodes. Default of all fields: 1. */
  readonly turns?: number;
  readonly nodes?: number;
  readonly perTurn?: number;
  readonly cost?: number;
  /** The pause after each turn. */
  readonly gapMs?: number;
}

/** Sends the requests of a burst, and returns the allowed units. */
async function send(
  cluster: Cluster,
  key: string,
  { turns = 1, nodes = 1, perTurn = 1, cost = 1, gapMs = 1 }: Burst,
) {
  let units = 0;
  for (let turn = 0; turn < turns; turn += 1) {
    units += await cluster.ask(turn % nodes, "api", key, perTurn, cost);
    await cluster.pass(gapMs);
  }
  return units;
}

async function countMessages(cluster: Cluster, work: () => Promise<unknown>): Promise<number> {
  let messages = 0;
  cluster.sent = () => void messages++;
  await work();
  return messages;
}

/** Bursts that must get all units that fit the limit. */
const SERVED_BURSTS: readonly { key: string; burst: Burst; units: number }[] = [
  { key: "at once", burst: { perTurn: 120 }, units: 100 },
  { key: "large", burst: { turns: 4, cost: 30 }, units: 3 * 30 },
  { key: "large, in turns", burst: { turns: 3, nodes: 3, cost: 30, gapMs: 20 }, units: 3 * 30 },
  { key: "two connections", burst: { turns: 40, nodes: 2 }, units: 40 },
  { key: "two pages", burst: { turns: 2, nodes: 2, perTurn: 40, gapMs: 200 }, units: 2 * 40 },
];

const ONE_SECOND_OF_CALM: Burst = { turns: 20, nodes: 5, gapMs: 50 };
const FLOOD: Burst = { turns: 1_000, nodes: 5, gapMs: 0.2 };
/** The units that the nodes may allow of `FLOOD` beyond the limit, while their early reports travel. */
const MAX_EXCESS = 35;

for (const [name, limits] of Object.entries({
  "a bucket": [bucket],
  "a fixed window": [fixedWindow({ limit: 100, window: "1m" })],
  "a sliding window": [slidingWindow({ limit: 100, window: "1m" })],
  "a calendar window": [calendarWindow({ limit: 100, per: "month" })],
  "the second limit of a policy": [day, bucket],
})) {
  test(`${name} serves bursts within the limit`, async () => {
    const cluster = await createCluster({ limits }, 10);

    for (const { key, burst, units } of SERVED_BURSTS)
      assert.equal(await send(cluster, key, burst), units, key);

    // A caller that moves from node 1 to node 0 gets its burst there.
    await cluster.ask(1, "api", "moved");
    await cluster.pass(300);
    assert.equal(await send(cluster, "moved", { turns: 90 }), 90);
  });

  test(`${name} stops a flood before the next round`, async () => {
    const cluster = await createCluster({ limits });
    // The first node allows the whole limit, and its early report reaches the next one within 15 ms.
    for (const [key, burst] of Object.entries({
      "many calls": { perTurn: 100 },
      "one call": { cost: 100 },
    })) {
      const hops = { turns: 5, nodes: 5, gapMs: 15, ...burst };
      assert.equal(await send(cluster, key, hops), 100);
    }

    const units =
      (await send(cluster, "k", ONE_SECOND_OF_CALM)) + (await send(cluster, "k", FLOOD));
    assert.ok(units >= 95 && units <= 100 + MAX_EXCESS, `${units} of 100`);
  });
}

test("a list of checks gets its burst, and the peers count all its keys", async () => {
  const cluster = await createCluster({ limits: [bucket] });
  const list = ["user", "tenant"].map((key) => ({ policy: "api", key, cost: 25 }));

  for (const expected of [true, true, true, true, false])
    assert.equal((await cluster.nodes[0]!.limiter.check(list)).allowed, expected);

  await cluster.pass(3);
  for (const { limiter } of cluster.nodes)
    for (const request of list) assert.equal((await limiter.peek(request)).remaining, 0);
});

// Debts: units beyond the limit are repaid from the refill

/** No report can arrive in time, so each of the five nodes allows the whole bucket. */
const ON_ALL_NODES: Burst = { turns: 5, nodes: 5, perTurn: 100, gapMs: 0 };
const tenASecond = tokenBucket({ capacity: 100, refill: "10/s" });

test("a burst on all nodes at once is repaid, so repeating it gains nothing", async () => {
  const cluster = await createCluster({ limits: [tenASecond] });

  const allowed = [];
  for (let burst = 0; burst < 3; burst += 1) {
    allowed.push(await send(cluster, "k", ON_ALL_NODES));
    await cluster.pass(19_000);
  }

  // The debt of 400 units takes 40 s to repay, and the bucket is full again after 50 s. By now 57 s have passed.
  assert.deepEqual(allowed, [500, 0, 0]);
  assert.equal(await cluster.ask(0, "api", "k", 100), 100);
});

const RESTARTS = {
  "its peers": (cluster: Cluster) => {
    cluster.kill(0);
    return cluster.start(0);
  },
  "its saved counts": (cluster: Cluster) => {
    const lines = cluster.nodes[0]!.save();
    for (const node of cluster.nodes.keys()) cluster.kill(node);
    return cluster.start(0, lines);
  },
};

for (const [source, restart] of Object.entries(RESTARTS)) {
  test(`a restarted node gets a debt of several buckets from ${source}`, async () => {
    const cluster = await createCluster({ limits: [tenASecond] });
    await send(cluster, "k", ON_ALL_NODES);
    // By then the nodes have dropped the totals that they exchanged. The debt is only in their stores.
    await cluster.pass(33_000);

    const { limiter } = restart(cluster);
    await cluster.pass(1_000);

    const { retryAfterMs } = await limiter.check({ policy: "api", key: "k" });
    // The burst left a debt of 400 units, and 34 s have refilled 340 of them. The rest takes 6 s.
    assert.ok(retryAfterMs! > 5_000 && retryAfterMs! < 7_000, `${retryAfterMs}`);
  });
}

test("a caller at 95 % of a fast bucket is never denied, nor after a partition", async () => {
  const cluster = await createCluster({
    limits: [tokenBucket({ capacity: 100, refill: "2000/s" })],
  });
  // 19 requests in 10 ms are 1,900 a second. The middle phase is the partition.
  for (const sides of [[], [["node-0", "node-1"]], []]) {
    cluster.weather.sides = sides;
    assert.equal(
      await send(cluster, "k", { turns: 200, nodes: 5, perTurn: 19, gapMs: 10 }),
      200 * 19,
    );
  }
});

test("a burst gets the whole limit of a policy that only one node has", async () => {
  const cluster = await createCluster({ limits: [bucket] });
  cluster.nodes[0]!.limiter.setPolicy("new", { limits: [bucket] });
  assert.equal(await cluster.ask(0, "new", "k", 120), 100);
});

// The number of messages

/** Messages of five nodes in a second: up to 11 rounds, with two exchanges of three messages. */
const ROUND_MESSAGES = 5 * 11 * 2 * 3;

test("a key that lives on its refill triggers no updates", async () => {
  const fast = tokenBucket({ capacity: 100, refill: "100/s" });
  for (const nodes of [[0], [0, 1, 2, 3, 4]]) {
    const cluster = await createCluster({ limits: [day, fast] });
    const load = {
      policy: "api",
      keys: ["k"],
      perSecond: 300,
      nodes,
      random: createSeededRandom(2),
    };
    await runLoad(cluster, load, 2_000);

    const messages = await countMessages(cluster, () => runLoad(cluster, load, 1_000));
    assert.ok(messages <= ROUND_MESSAGES, `${messages} messages`);
  }
});

test("thousands of bursting keys are served with a bounded number of messages", {
  tags: "release",
}, async () => {
  const cluster = await createCluster({ limits: [bucket] });

  const messages = await countMessages(cluster, async () => {
    for (let key = 0; key < 2_000; key += 1) {
      assert.equal(await cluster.ask(key % 5, "api", `${key}`, 2, 30), 60);
      await cluster.pass(0.5);
    }
  });

  // Each of the five nodes may add a burst of 32 exchanges and 100 in the second, of three messages each.
  assert.ok(messages <= ROUND_MESSAGES + 5 * (32 + 100) * 3, `${messages} messages`);
});

test("early reports to a slow peer share the exchange that is under way", async () => {
  const cluster = await createCluster({ limits: [bucket] }, 2);
  cluster.weather.latencyUs = 15_000;
  const keys = [..."abcdefghij"];

  const messages = await countMessages(cluster, async () => {
    for (const key of keys) await send(cluster, key, { cost: 100, gapMs: 2 });
  });
  // A request and its answer for the reports, and for a round of each node.
  assert.ok(messages <= 6, `${messages} messages`);

  await cluster.pass(45);
  for (const key of keys) assert.equal(await cluster.ask(1, "api", key), 0);
});

test("after a lost request, a later report of the same round carries both keys", async () => {
  const policies = { api: { limits: [bucket] } };
  const random = createSeededRandom(1);
  const cluster = new Cluster({ policies, nodes: 2, interval: "1s", random });
  await cluster.pass(1_300);

  cluster.weather.loss = 1;
  await send(cluster, "lost", { cost: 100, gapMs: 60 });

  cluster.weather.loss = 0;
  await send(cluster, "next", { cost: 100, gapMs: 5 });

  for (const key of ["lost", "next"]) assert.equal(await cluster.ask(1, "api", key, 1, 100), 0);
});
