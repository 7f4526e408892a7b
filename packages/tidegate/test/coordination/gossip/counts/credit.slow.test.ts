// With `maxOvershoot`, each node gives each key a small credit. Units on credit count on that node, but are never
// reported to its peers, which saves messages about the many quiet keys.
//
// Five nodes in virtual time share 100 units a minute, with an overshoot of 25 %. So each has a credit of 5 units,
// which comes back at 5 a minute. Most tests spend on node 0, and look at what node 1 has received.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import {
  calendarWindow,
  fixedWindow,
  type PolicyOptions,
  tokenBucket,
} from "../../../../src/index.ts";
import { Cluster } from "../cluster.ts";
import { ask as runLoad } from "../load.ts";

const LIMIT = 100;
const CREDIT = 5;
const MINUTE = fixedWindow({ limit: LIMIT, window: "1m" });
const MONTH = calendarWindow({ limit: LIMIT, per: "month" });
const REFILL_PER_SECOND = 100;
const BUCKET = tokenBucket({ capacity: LIMIT, refill: `${REFILL_PER_SECOND}/s` });
const API = { limits: [MINUTE], maxOvershoot: 0.25 };
const REQUEST = { policy: "api", key: "k" };

async function createCluster(options: Partial<PolicyOptions> = {}): Promise<Cluster> {
  const policies = { api: { ...API, ...options }, exact: { limits: [MINUTE] } };
  const cluster = new Cluster({ policies, nodes: 5, random: createSeededRandom(1) });
  await cluster.pass(1_000);
  return cluster;
}

/** Returns the units of the first limit that node 1 has received. */
async function reportedUnits(cluster: Cluster, policy = "api"): Promise<number> {
  await cluster.pass(500);
  const { limits } = await cluster.nodes[1]!.limiter.peek({ ...REQUEST, policy, cost: 0 });
  return limits[0]!.limit - limits[0]!.remaining;
}

/** Sends requests for the key to one node. Returns the allowed units. */
function spend(cluster: Cluster, { node = 0, times = 1, cost = 1 }): Promise<number> {
  return cluster.ask(node, REQUEST.policy, REQUEST.key, times, cost);
}

for (const { name, options, credit } of [
  { name: "a node's share of the overshoot", options: {}, credit: CREDIT },
  { name: "minCredit", options: { minCredit: 8 }, credit: 8 },
]) {
  test(`${name} stays unreported, and only further units reach the peers`, async () => {
    const cluster = await createCluster(options);

    await spend(cluster, { times: credit });
    assert.equal(cluster.nodes[0]!.status().recentKeys, 0);

    await spend(cluster, { times: 3 });
    assert.equal(await reportedUnits(cluster), 3);
  });

  test(`with ${name} as credit, decisions are estimates, and usage() is rejected`, async () => {
    const cluster = await createCluster(options);
    await spend(cluster, { times: credit + 3 });
    await cluster.pass(500);

    const { limiter } = cluster.nodes[1]!;
    assert.equal((await limiter.peek(REQUEST)).estimated, true);
    await assert.rejects(limiter.usage(REQUEST), /"gossip".*leave maxOvershoot out/);
  });
}

for (const { name, options } of [
  { name: "a calendar window", options: { limits: [MONTH] } },
  { name: "a quota in another unit", options: { limits: [MINUTE, { ...MONTH, unit: "tokens" }] } },
  { name: "thresholds", options: { thresholds: { api: ["80%"] } } },
] as const) {
  test(`a policy with ${name} gets no credit, so its counts are exact`, async () => {
    const cluster = await createCluster(options);
    assert.equal(cluster.nodes[0]!.status().recentKeys, 0);

    await spend(cluster, { times: 3 });

    assert.equal(await reportedUnits(cluster), 3);
    const { limiter } = cluster.nodes[1]!;
    assert.equal((await limiter.peek(REQUEST)).estimated, undefined);
    assert.equal((await limiter.usage(REQUEST)).limits[0]!.used, 3);
  });
}

test("credit comes back at the node's share of the rate, and counts on its own node", async () => {
  const cluster = await createCluster();
  const regainedCredit = 2;

  await spend(cluster, { times: CREDIT });
  await cluster.pass((60_000 * regainedCredit) / CREDIT);

  assert.equal(await spend(cluster, { times: 2 * LIMIT }), LIMIT - CREDIT);
  assert.equal(await reportedUnits(cluster), LIMIT - CREDIT - regainedCredit);
});

test("a list has credit only for its policies with the option, and a reservation has none", async () => {
  const cluster = await createCluster();
  const { limiter } = cluster.nodes[0]!;

  await limiter.reserve({ ...REQUEST, cost: 2 });
  assert.equal(await reportedUnits(cluster), 2);

  for (let time = 0; time < 3; time += 1)
    await limiter.check([REQUEST, REQUEST, { ...REQUEST, policy: "exact" }]);
  // The lists took 6 units of "api". Two of the three fit the credit of 5, so 2 more units are reported.
  assert.equal(await reportedUnits(cluster), 4);
  assert.equal(await reportedUnits(cluster, "exact"), 3);
});

test("a reset clears the units on credit of all nodes", async () => {
  const cluster = await createCluster();
  await spend(cluster, { node: 1, times: CREDIT });

  await cluster.nodes[0]!.limiter.reset(REQUEST);

  assert.equal(await reportedUnits(cluster), 0);
});

test("a late report costs nothing once its units have refilled, even if the receiver has used its credit", async () => {
  const credit = 20;
  const lateUnits = 60;
  const cluster = await createCluster({ limits: [BUCKET], minCredit: credit });

  // All messages are lost for as long as these units take to refill.
  cluster.weather.blocks = () => true;
  await spend(cluster, { node: 0, cost: lateUnits });
  await cluster.pass((1_000 * lateUnits) / REFILL_PER_SECOND);
  await spend(cluster, { node: 1, times: credit });
  cluster.weather.blocks = () => false;

  assert.equal(await reportedUnits(cluster), 0);
});

// `perSecond` is the rate at each of the five nodes.
for (const { name, sides, perSecond, maxExcess } of [
  { name: "a flood gets no credit", sides: [], perSecond: 60, maxExcess: 0.05 },
  {
    name: "a caller just above the limit gets the overshoot at most",
    sides: [],
    perSecond: 27,
    maxExcess: API.maxOvershoot,
  },
  {
    name: "the sides of a partition keep to their shares and their credit",
    sides: [
      ["node-0", "node-1"],
      ["node-2", "node-3", "node-4"],
    ],
    perSecond: 27,
    maxExcess: API.maxOvershoot,
  },
]) {
  test(name, async () => {
    const cluster = await createCluster({ limits: [BUCKET], partition: "share" });
    cluster.weather.sides = sides;
    const load = { policy: "api", keys: ["k"], perSecond, random: createSeededRandom(2) };

    // The first run empties the bucket.
    await runLoad(cluster, load, 8_000);
    const { units } = await runLoad(cluster, load, 10_000);

    const refill = 10 * REFILL_PER_SECOND;
    assert.ok(units >= 0.95 * refill && units <= (1 + maxExcess) * refill, `${units} units`);
  });
}

test("a maxOvershoot of 0, and minCredit alone, are rejected with their remedies", async () => {
  const { limiter } = (await createCluster()).nodes[0]!;
  const set = (options: object) => () => limiter.setPolicy("api", { limits: [MINUTE], ...options });

  assert.throws(set({ maxOvershoot: 0 }), /maxOvershoot .*got 0.*"gossip", leave it out/);
  assert.throws(set({ minCredit: 5 }), /minCredit .*got 5.*add maxOvershoot/);
});
