// Rule 6: with `maxOvershoot`, each node keeps a few units of each key to itself.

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
const KEY = { policy: "api", key: "k" };

async function start(options: Partial<PolicyOptions> = {}): Promise<Cluster> {
  const policies = { api: { ...API, ...options }, exact: { limits: [MINUTE] } };
  const cluster = new Cluster({ policies, nodes: 5, random: createSeededRandom(1) });
  await cluster.pass(1_000);
  return cluster;
}

/** Returns the units of the first limit that node 1 has received. */
async function reported(cluster: Cluster, policy = "api"): Promise<number> {
  await cluster.pass(500);
  const { limits } = await cluster.nodes[1]!.limiter.peek({ ...KEY, policy, cost: 0 });
  return limits[0]!.limit - limits[0]!.remaining;
}

for (const { name, options, credit } of [
  // Each of the five nodes has a fifth of the overshoot of 25 units.
  { name: "a node's share of the overshoot", options: {}, credit: 5 },
  { name: "minCredit", options: { minCredit: 8 }, credit: 8 },
  { name: "a calendar window", options: { limits: [MONTH] }, credit: 0 },
  {
    name: "a quota in another unit",
    options: { limits: [MINUTE, { ...MONTH, unit: "tokens" }] },
    credit: 0,
  },
  { name: "thresholds", options: { thresholds: { api: ["80%"] } }, credit: 0 },
] as const) {
  test(`${name}: ${credit} units stay unreported`, async () => {
    const cluster = await start(options);

    await cluster.ask(0, "api", "k", credit);
    assert.equal(cluster.nodes[0]!.status().recentKeys, 0);

    await cluster.ask(0, "api", "k", 3);
    assert.equal(await reported(cluster), 3);

    const { limiter } = cluster.nodes[1]!;
    assert.equal((await limiter.peek(KEY)).estimated, credit > 0 ? true : undefined);
    if (credit === 0) assert.equal((await limiter.usage(KEY)).limits[0]!.used, 3);
    else await assert.rejects(limiter.usage(KEY), /"gossip".*leave maxOvershoot out/);
  });
}

test("credit comes back at the node's share of the rate, and counts on its own node", async () => {
  const cluster = await start();

  await cluster.ask(0, "api", "k", 5);
  // At 5 units a minute, 2 units of credit come back.
  await cluster.pass(24_000);

  assert.equal(await cluster.ask(0, "api", "k", 200), 95);
  assert.equal(await reported(cluster), 93);
});

test("a list has credit only for its policies with the option, and a reservation has none", async () => {
  const cluster = await start();
  const { limiter } = cluster.nodes[0]!;

  await limiter.reserve({ ...KEY, cost: 2 });
  assert.equal(await reported(cluster), 2);

  for (let time = 0; time < 3; time += 1)
    await limiter.check([KEY, KEY, { ...KEY, policy: "exact" }]);
  assert.equal(await reported(cluster), 4);
  assert.equal(await reported(cluster, "exact"), 3);
});

test("a reset clears the units on credit of all nodes", async () => {
  const cluster = await start();
  await cluster.ask(1, "api", "k", 5);

  await cluster.nodes[0]!.limiter.reset(KEY);

  assert.equal(await reported(cluster), 0);
});

test("units on credit do not keep late units from being paid from the overflow", async () => {
  const cluster = await start({ limits: [BUCKET], minCredit: 20 });

  cluster.weather.blocks = () => true;
  await cluster.ask(0, "api", "k", 1, 60);
  await cluster.pass(600);
  await cluster.ask(1, "api", "k", 20);
  cluster.weather.blocks = () => false;

  assert.equal(await reported(cluster), 0);
});

for (const { name, isCut, perSecond, max } of [
  { name: "a flood gets no credit", isCut: false, perSecond: 60, max: 1.05 },
  {
    name: "a caller just above the limit gets the overshoot at most",
    isCut: false,
    perSecond: 27,
    max: 1.25,
  },
  {
    name: "the sides of a partition keep to their shares and their credit",
    isCut: true,
    perSecond: 27,
    max: 1.25,
  },
]) {
  test(name, async () => {
    const cluster = await start({ limits: [BUCKET], partition: "share" });
    if (isCut) cluster.weather.sides = [cluster.members.slice(0, 2), cluster.members.slice(2)];
    const load = { policy: "api", keys: ["k"], perSecond, random: createSeededRandom(2) };

    await ask(cluster, load, 8_000);
    const { units } = await ask(cluster, load, 10_000);

    assert.ok(units >= 950 && units <= 1_000 * max, `${units} units`);
  });
}

test("the table counts in maxBytes from its first use, and takes a sixteenth at most", () => {
  for (const { maxBytes, tableBytes } of [
    { maxBytes: 2 ** 27, tableBytes: 2 ** 22 },
    { maxBytes: 2 ** 20, tableBytes: 2 ** 16 },
  ]) {
    const store = new CountingStore({ maxBytes });
    const cluster = { hasJoined: true, nodes: 5 };
    const credit = new Credit(
      { store, cluster, keys: new CountedKeys(), steady: () => 0 } as never,
      maxBytes,
    );

    assert.equal(store.keys.freeBytes, maxBytes);

    assert.ok(credit.take(createPolicy("api", API), "k", 1));
    assert.equal(store.keys.freeBytes, maxBytes - tableBytes);
  }
});

test("a maxOvershoot of 0, and minCredit alone, are rejected with their remedies", async () => {
  const { limiter } = (await start()).nodes[0]!;
  const set = (options: object) => () => limiter.setPolicy("api", { limits: [MINUTE], ...options });

  assert.throws(set({ maxOvershoot: 0 }), /maxOvershoot .*got 0.*"gossip", leave it out/);
  assert.throws(set({ minCredit: 5 }), /minCredit .*got 5.*add maxOvershoot/);
});
