// Within a region, nodes gossip often. Between regions, only two nodes of each do, and seldom. A limit is split among
// the regions by demand, or by fixed weights. With weights, its counts stay within each region.
//
// Nodes 0 to 3 are in "eu", and 4 to 7 in "us". They gossip every 100 ms of virtual time, and between regions once a
// second. Tests of rates run their load for some seconds before they measure.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createSeededRandom } from "../../../../simulator/src/world/seeded-random.ts";
import { KINDS } from "../../../src/coordination/gossip/wire/layout.ts";
import { fixedWindow, tokenBucket } from "../../../src/index.ts";
import type { PolicyOptions } from "../../../src/policy/policy-options.ts";
import { Cluster } from "./cluster.ts";
import { ask, assertWithinPercent } from "./load.ts";

const RATE = 100;
const bucket = tokenBucket({ capacity: RATE, refill: `${RATE}/s` });
const regionOf = (node: number) => (node < 4 ? "eu" : "us");
const NOON_US = Date.UTC(2026, 0, 1, 12) * 1_000;

async function createCluster(api: PolicyOptions): Promise<Cluster> {
  const day = { limits: [fixedWindow({ limit: 100, window: "1d" })] };
  const cluster = new Cluster({
    policies: { api, day },
    nodes: 8,
    random: createSeededRandom(9),
    startUs: NOON_US,
    region: regionOf,
    regionInterval: "1s",
  });
  await cluster.pass(4_000);
  return cluster;
}

/** Returns 60 requests a second at each node, so that either region alone exceeds the rate. */
function overload(seed: number) {
  return { policy: "api", keys: ["k"], perSecond: 60, random: createSeededRandom(seed) };
}

const nodeOf = (address: string) => Number(address.slice("node-".length));
const crossesRegions = (from: string, to: string) =>
  regionOf(nodeOf(from)) !== regionOf(nodeOf(to));

/** Returns whether a message opens an exchange. Its kind follows two magic bytes and the version. */
const isQuery = (message: Uint8Array) => message[3] === KINDS.indexOf("syn");

/** Counts the messages between and within regions from now on, and notes which policies the former mention. */
function countMessages(cluster: Cluster) {
  const count = { between: 0, within: 0, policies: new Set<string>() };
  cluster.sent = (from, to, message) => {
    if (!crossesRegions(from, to)) {
      count.within += 1;
      return;
    }
    count.between += 1;
    const text = new TextDecoder().decode(message);
    for (const name of ["api", "day"]) if (text.includes(name)) count.policies.add(name);
  };
  return count;
}

test("regions exchange messages through two nodes each, once per interval", {
  tags: "release",
}, async () => {
  const cluster = await createCluster({ limits: [bucket] });
  const count = countMessages(cluster);
  await ask(
    cluster,
    { policy: "api", keys: ["k"], perSecond: 50, random: createSeededRandom(2) },
    10_000,
  );

  // Two nodes of each region ask once a second, and each is answered: three messages at most.
  assert.ok(count.between >= 40 && count.between <= 150, `${count.between} messages`);
  assert.ok(count.within > 10 * count.between, `${count.within} within`);

  const asking = new Set<string>();
  cluster.sent = (from, to, message) => {
    if (crossesRegions(from, to) && isQuery(message)) asking.add(from);
  };
  await cluster.pass(10_000);
  assert.equal(asking.size, 4);
});

test("every region queries every other, for any number of regions and any latency", async () => {
  const pairRegionOf = (node: number) => `region-${Math.floor(node / 2)}`;
  const cluster = new Cluster({
    policies: { api: { limits: [bucket] } },
    nodes: 12,
    random: createSeededRandom(9),
    region: pairRegionOf,
    regionInterval: "1s",
  });
  await cluster.pass(4_000);
  Object.assign(cluster.weather, { latencyUs: 80_000 });
  const pairs = new Set<string>();
  cluster.sent = (from, to, message) => {
    if (isQuery(message)) pairs.add([from, to].map((node) => pairRegionOf(nodeOf(node))).join(" "));
  };
  await cluster.pass(10_000);

  // Each of the six regions queries the other five, and itself.
  assert.equal(pairs.size, 6 * 6);
});

test("split by demand: all regions together allow the limit, and a single active one all of it", {
  tags: "release",
}, async () => {
  const cluster = await createCluster({ limits: [bucket] });
  const load = overload(3);
  await ask(cluster, load, 8_000);
  const { units } = await ask(cluster, load, 15_000);
  assertWithinPercent(5, units, 15 * RATE);

  const usLoad = { ...load, nodes: [4, 5, 6, 7] };
  await ask(cluster, usLoad, 8_000);
  const byUsAlone = await ask(cluster, usLoad, 10_000);
  assertWithinPercent(5, byUsAlone.units, 10 * RATE);
});

test("before they detect a partition, two regions allow between one limit and two", {
  tags: "release",
}, async () => {
  for (const seed of [5, 6, 7]) {
    const cluster = await createCluster({ limits: [bucket] });
    const load = overload(seed);
    await ask(cluster, load, 10_000);

    cluster.weather.blocks = crossesRegions;
    let total = 0;
    for (let second = 1; second <= 7; second += 1) {
      const { units } = await ask(cluster, load, 1_000);
      total += units;
      assert.ok(units >= 0.85 * RATE, `${units} in second ${second}`);
      assert.ok(total <= 2 * second * RATE, `${total} in ${second} s`);
    }
  }
});

test("allowed requests of one region count in another within a few intervals", async () => {
  const cluster = await createCluster({ limits: [bucket] });
  for (let time = 0; time < 30; time += 1) {
    await cluster.ask(0, "day", "k", 1);
    await cluster.pass(100);
  }
  await cluster.pass(3_000);

  const left = await Promise.all(
    cluster.nodes.map(({ limiter }) => limiter.peek({ policy: "day", key: "k", cost: 0 })),
  );
  assert.deepEqual(
    left.map(({ remaining }) => remaining),
    cluster.nodes.map(() => 100 - 30),
  );
});

test("split by weights: each region allows its part, and sends nothing to others", async () => {
  const cluster = await createCluster({ limits: [bucket], regions: { eu: 3, us: 1 } });
  const load = overload(4);
  await ask(cluster, load, 3_000);
  const count = countMessages(cluster);
  const { byNode } = await ask(cluster, load, 10_000);

  const sum = (nodes: readonly number[]) => nodes.reduce((total, units) => total + units, 0);
  const eu = sum(byNode.slice(0, 4));
  const us = sum(byNode.slice(4));
  // Ten seconds of the rate, split 3 to 1.
  assertWithinPercent(4, eu, 7.5 * RATE);
  assertWithinPercent(6, us, 2.5 * RATE);
  assert.deepEqual([...count.policies], []);

  await cluster.ask(0, "day", "k", 1);
  await cluster.pass(3_000);
  assert.deepEqual([...count.policies], ["day"], "others travel");
});

test("partitioned regions each continue, and share the limit again after the partition", {
  tags: "release",
}, async () => {
  const cluster = await createCluster({ limits: [bucket] });
  const load = overload(5);
  await ask(cluster, load, 5_000);

  cluster.weather.blocks = crossesRegions;
  await ask(cluster, load, 10_000);
  const apart = await ask(cluster, load, 10_000);
  // Each region allows the whole rate for 10 s, and perhaps one bucket.
  assert.ok(apart.units <= 2 * 11 * RATE && apart.units >= 1.9 * 10 * RATE, `${apart.units}`);

  cluster.weather.blocks = () => false;
  await ask(cluster, load, 5_000);
  const { units } = await ask(cluster, load, 10_000);
  assertWithinPercent(5, units, 10 * RATE);
});
