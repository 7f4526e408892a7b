// With `maxOvershoot`, each node gives each key a small credit. Units on credit count on that node, but are never
// reported to its peers, which saves messages about the many quiet keys.
//
// Five nodes in virtual time share 100 units a minute, with an overshoot of 25 %. So each has a credit of 5 units,
// which comes back at 5 a minute. Most tests spend on node 0, and look at what node 1 has received.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { CountedKeys } from "../../../../src/coordination/gossip/counts/counted-keys.ts";
import { CountingStore } from "../../../../src/coordination/gossip/counts/counting-store.ts";
import { Credit } from "../../../../src/coordination/gossip/counts/credit.ts";
import {
  calendarWindow,
  fixedWindow,
  type PolicyOptions,
  tokenBucket,
} from "../../../../src/index.ts";
import { createPolicy } from "../../../../src/policy/policy.ts";
import { Cluster } from "../cluster.ts";
import { ask } from "../load.ts";

const MINUTE = fixedWindow({ limit: 100, window: "1m" });
const MONTH = calendarWindow({ limit: 100, per: "month" });
const BUCKET = tokenBucket({ capacity: 100, refill: "100/s" });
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

for (const { name, options, credit } of [
  { name: "a node's share of the overshoot", options: {}, credit: 5 },
  { name: "minCredit", options: { minCredit: 8 }, credit: 8 },
  // Quotas and thresholds get no credit.
  { name: "a calendar window", options: { limits: [MONTH] }, credit: 0 },
  {
    name: "a quota in another unit",
    options: { limits: [MINUTE, { ...MONTH, unit: "tokens" }] },
    credit: 0,
  },
  { name: "thresholds", options: { thresholds: { api: ["80%"] } }, credit: 0 },
] as const) {
  test(`${name}: ${credit} units stay unreported`, async () => {
    const cluster = await createCluster(options);

    await cluster.ask(0, "api", "k", credit);
    assert.equal(cluster.nodes[0]!.status().recentKeys, 0);

    await cluster.ask(0, "api", "k", 3);
    assert.equal(await reportedUnits(cluster), 3);

    const { limiter } = cluster.nodes[1]!;
    // With credit, no node has the exact count. So a decision is marked as estimated, and `usage()` refuses.
    assert.equal((await limiter.peek(REQUEST)).estimated, credit > 0 ? true : undefined);
    if (credit === 0) assert.equal((await limiter.usage(REQUEST)).limits[0]!.used, 3);
    else await assert.rejects(limiter.usage(REQUEST), /"gossip".*leave maxOvershoot out/);
  });
}

test("credit comes back at the node's share of the rate, and counts on its own node", async () => {
  const cluster = await createCluster();

  await cluster.ask(0, "api", "k", 5);
  // At 5 units a minute, 2 units of credit come back.
  await cluster.pass(24_000);

  assert.equal(await cluster.ask(0, "api", "k", 200), 95);
  assert.equal(await reportedUnits(cluster), 95 - 2);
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
  await cluster.ask(1, "api", "k", 5);

  await cluster.nodes[0]!.limiter.reset(REQUEST);

  assert.equal(await reportedUnits(cluster), 0);
});

test("units on credit do not keep late units from being paid from the overflow", async () => {
  const cluster = await createCluster({ limits: [BUCKET], minCredit: 20 });

  // The 60 units of node 0 arrive 600 ms late. The full bucket of node 1 has lost 60 units of refill meanwhile, its
  // overflow, which pays for them. Its own 20 units on credit must not hide that it was full.
  cluster.weather.blocks = () => true;
  await cluster.ask(0, "api", "k", 1, 60);
  await cluster.pass(600);
  await cluster.ask(1, "api", "k", 20);
  cluster.weather.blocks = () => false;

  assert.equal(await reportedUnits(cluster), 0);
});

// `perSecond` is the rate at each of the five nodes. The bucket refills 1,000 units in the 10 s that are measured.
for (const { name, isPartitioned, perSecond, maxOfLimit } of [
  { name: "a flood gets no credit", isPartitioned: false, perSecond: 60, maxOfLimit: 1.05 },
  {
    name: "a caller just above the limit gets the overshoot at most",
    isPartitioned: false,
    perSecond: 27,
    maxOfLimit: 1.25,
  },
  {
    name: "the sides of a partition keep to their shares and their credit",
    isPartitioned: true,
    perSecond: 27,
    maxOfLimit: 1.25,
  },
]) {
  test(name, async () => {
    const cluster = await createCluster({ limits: [BUCKET], partition: "share" });
    if (isPartitioned)
      cluster.weather.sides = [cluster.members.slice(0, 2), cluster.members.slice(2)];
    const load = { policy: "api", keys: ["k"], perSecond, random: createSeededRandom(2) };

    await ask(cluster, load, 8_000);
    const { units } = await ask(cluster, load, 10_000);

    assert.ok(units >= 950 && units <= 1_000 * maxOfLimit, `${units} units`);
  });
}

test("the table of credits counts in maxBytes from its first use, and takes a sixteenth at most", () => {
  const KIB = 1_024;
  const MIB = 1_024 * KIB;
  for (const { maxBytes, tableBytes } of [
    { maxBytes: 128 * MIB, tableBytes: 4 * MIB }, // Its full size.
    { maxBytes: MIB, tableBytes: 64 * KIB },
  ]) {
    const store = new CountingStore({ maxBytes });
    const cluster = { hasJoined: true, nodes: 5 };
    const partialContext = { store, cluster, keys: new CountedKeys(), steady: () => 0 };
    const credit = new Credit(partialContext as never, maxBytes);

    assert.equal(store.keys.freeBytes, maxBytes);

    assert.ok(credit.take(createPolicy("api", API), "k", 1));
    assert.equal(store.keys.freeBytes, maxBytes - tableBytes);
  }
});

test("a maxOvershoot of 0, and minCredit alone, are rejected with their remedies", async () => {
  const { limiter } = (await createCluster()).nodes[0]!;
  const set = (options: object) => () => limiter.setPolicy("api", { limits: [MINUTE], ...options });

  assert.throws(set({ maxOvershoot: 0 }), /maxOvershoot .*got 0.*"gossip", leave it out/);
  assert.throws(set({ minCredit: 5 }), /minCredit .*got 5.*add maxOvershoot/);
});
