// During a network partition, the sides cannot exchange counts. With `partition: "full"`, each side allows the whole
// limit; with "share", only the part that matches its number of nodes. After healing, the excess is a debt that is
// repaid from the refill, and then the limit holds again.
//
// Five nodes run in virtual time. By default, each gets 100 requests a second for one key, so each alone could use the
// whole rate. Three seconds of load empty the bucket before a partition begins.

import assert from "node:assert/strict";
import { isFullSize, sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { createSeededRandom } from "../../../../simulator/src/world/seeded-random.ts";
import { fixedWindow, tokenBucket } from "../../../src/index.ts";
import type { Partition } from "../../../src/policy/policy-options.ts";
import { Cluster } from "./cluster.ts";
import { ask, assertWithinPercent } from "./load.ts";

const CAPACITY = 100;
const RATE = 100;
const DAY_LIMIT = 300;
const NOON_US = Date.UTC(2026, 0, 1, 12) * 1_000;

/** The least part of the rate that the sides must use. These are tolerances for random traffic, not exact bounds. */
const MIN_USE = { full: 0.93, share: 0.7, oneWayFull: 0.9, oneWayShare: 0.72 };

const SIDES = {
  "two sides": [
    ["node-0", "node-1", "node-2"],
    ["node-3", "node-4"],
  ],
  "three sides": [["node-0", "node-1"], ["node-2"], ["node-3", "node-4"]],
  "every node alone": [["node-0"], ["node-1"], ["node-2"], ["node-3"], ["node-4"]],
};

async function createCluster(partition: Partition, seed: number): Promise<Cluster> {
  const cluster = new Cluster({
    policies: {
      api: { limits: [tokenBucket({ capacity: CAPACITY, refill: `${RATE}/s` })], partition },
      day: { limits: [fixedWindow({ limit: DAY_LIMIT, window: "1d" })], partition },
    },
    nodes: 5,
    random: createSeededRandom(seed),
    startUs: NOON_US,
  });
  await cluster.pass(1_000);
  return cluster;
}

const loadOf = (seed: number, { perSecond = 100, policy = "api" } = {}) => {
  return { policy, keys: ["k"], perSecond, random: createSeededRandom(seed, 1) };
};

/** Heals the network, and asserts that the limit holds again: within 2 %, once the debt is repaid. */
async function healAndAssertLimit(
  cluster: Cluster,
  load: ReturnType<typeof loadOf>,
): Promise<void> {
  cluster.weather.sides = [];
  cluster.weather.blocks = () => false;
  // The first 1.5 s cover the time that an empty bucket takes to fill. They may allow their refill, and about one
  // bucket that is spent before the nodes agree.
  const repaying = await ask(cluster, load, (1_000 * CAPACITY) / RATE + 500);
  const max = 1.5 * RATE + 1.1 * CAPACITY;
  assert.ok(repaying.units <= max, `${repaying.units} of ${max} while it is repaid`);

  // The units that a share has held back are handed out over a few seconds.
  await ask(cluster, load, 2_000);
  const { units } = await ask(cluster, load, 10_000);
  assertWithinPercent(2, units, 10 * RATE);

  for (const { status } of cluster.nodes) {
    assert.ok(status().peers.every(({ state }) => state === "reachable"));
    // `debts()` yields running sums.
    const totalDebt = [...status().debts()].at(-1)!;
    assert.ok(totalDebt.units <= CAPACITY);
  }
}

const PARTITION_SECONDS = sized(20, 5);
const SEEDS = isFullSize ? [1, 2] : [1];

for (const [name, sides] of Object.entries(SIDES)) {
  const tags = sides.length > 2 ? "release" : [];
  test(`${name}, "full": each side enforces the whole limit`, { tags }, async () => {
    for (const seed of SEEDS) {
      const cluster = await createCluster("full", seed);
      const load = loadOf(seed);
      await ask(cluster, load, 3_000);

      cluster.weather.sides = sides;
      // Time until each side has noticed the partition.
      await ask(cluster, load, 2_000);
      const { units } = await ask(cluster, load, 1_000 * PARTITION_SECONDS);

      const max = sides.length * (CAPACITY + PARTITION_SECONDS * RATE);
      assert.ok(units <= max, `${units} of ${max}`);

      const usable = sides.length * PARTITION_SECONDS * RATE;
      assert.ok(units >= MIN_USE.full * usable, `${units} of ${usable}`);
      await healAndAssertLimit(cluster, load);
    }
  });

  test(`${name}, "share": all sides together keep the limit`, { tags }, async () => {
    for (const seed of SEEDS) {
      const cluster = await createCluster("share", seed);
      const load = loadOf(seed);
      await ask(cluster, load, 3_000);

      cluster.weather.sides = sides;
      const { units } = await ask(cluster, load, 1_000 * PARTITION_SECONDS);

      // Each further side may add half a second of the rate, since it notices the partition late.
      const max = CAPACITY + PARTITION_SECONDS * RATE + 0.5 * RATE * (sides.length - 1);
      assert.ok(units <= max, `${units} of ${max}`);
      assert.ok(units >= MIN_USE.share * PARTITION_SECONDS * RATE, `${units} of ${max}`);
      await healAndAssertLimit(cluster, load);
    }
  });
}

/** The nodes need some time to notice a partition, and to agree after it. These units may pass meanwhile. */
const UNITS_UNTIL_NOTICED = 60;
const UNITS_UNTIL_AGREED = 15;

for (const { partition, rule, max } of [
  { partition: "full", rule: "once on each side", max: 2 * DAY_LIMIT },
  { partition: "share", rule: "once in total", max: DAY_LIMIT + UNITS_UNTIL_NOTICED },
] as const) {
  test(`"${partition}" allows the limit of a window at most ${rule}`, {
    tags: "release",
  }, async () => {
    const cluster = await createCluster(partition, 4);
    const load = loadOf(4, { perSecond: 20, policy: "day" });
    const before = await ask(cluster, load, 1_500);

    cluster.weather.sides = SIDES["two sides"];
    const { units } = await ask(cluster, load, 20_000);
    const total = before.units + units;
    assert.ok(total <= max && total >= (2 * DAY_LIMIT) / 3, `${total} of ${max}`);

    cluster.weather.sides = [];
    await cluster.pass(1_000);
    const healed = await ask(cluster, load, 3_000);
    const unused = Math.max(DAY_LIMIT - total, 0);
    assert.ok(healed.units <= unused + UNITS_UNTIL_AGREED, `${healed.units} more after healing`);
  });
}

test('"share": a cost above the share passes when the share is full, and is repaid', async () => {
  const limits = [tokenBucket({ capacity: 100, refill: "100/s" })];
  const policies = { api: { limits, partition: "share" as const } };
  const cluster = new Cluster({ policies, nodes: 2, random: createSeededRandom(1) });
  await cluster.pass(1_000);

  // The share of the remaining node is 50 units, and 50 a second. That makes 1,000 in 20 s.
  cluster.kill(1);
  await cluster.pass(2_000);

  assert.equal(await cluster.ask(0, "api", "k", 1, 100), 100);
  const { units } = await ask(
    cluster,
    { ...loadOf(1, { perSecond: 20 }), nodes: [0], cost: 100 },
    20_000,
  );
  assert.ok(units >= 800 && units <= 1_000, `${units} of 1,000`);
});

for (const { partition, limitsAllowed, minUse } of [
  { partition: "full", limitsAllowed: 2, minUse: MIN_USE.oneWayFull },
  { partition: "share", limitsAllowed: 1, minUse: MIN_USE.oneWayShare },
] as const) {
  test(`"${partition}": a one-way partition allows no more than a two-way one, and heals`, {
    tags: "release",
  }, async () => {
    const cluster = await createCluster(partition, 6);
    const load = loadOf(6);
    await ask(cluster, load, 3_000);

    // Nodes 3 and 4 still receive all messages, but theirs do not reach the others.
    const unheard = new Set(["node-3", "node-4"]);
    cluster.weather.blocks = (from, to) => unheard.has(from) && !unheard.has(to);
    const { units } = await ask(cluster, load, 20_000);

    const max = limitsAllowed * (CAPACITY + 20 * RATE) + RATE;
    assert.ok(units <= max && units >= minUse * 20 * RATE, `${units} of ${max}`);
    await healAndAssertLimit(cluster, load);
  });
}

test("if the sides change during a partition, the worst split bounds the allowed requests", {
  tags: "release",
}, async () => {
  const cluster = await createCluster("full", 7);
  const load = loadOf(7);
  await ask(cluster, load, 3_000);

  let units = 0;
  for (const sides of [...Object.values(SIDES), []]) {
    cluster.weather.sides = sides;
    units += (await ask(cluster, load, 5_000)).units;
  }

  // The number of sides in each of the four phases of 5 s.
  const sideCounts = [2, 3, 5, 1];
  const max = sideCounts.reduce((sum, count) => sum + count * (CAPACITY + 5 * RATE), 0);
  assert.ok(units <= max, `${units} of ${max}`);
  await healAndAssertLimit(cluster, load);
});

test('an idle side keeps its part under "share", and has it when requests arrive', {
  tags: "release",
}, async () => {
  const cluster = await createCluster("share", 8);
  const load = loadOf(8);
  await ask(cluster, load, 3_000);

  cluster.weather.sides = SIDES["two sides"];
  await ask(cluster, load, 2_000);

  // The sides have 60 % and 40 % of the nodes. Each gets requests while the other is idle.
  const largerSide = await ask(cluster, { ...load, nodes: [0, 1, 2] }, 10_000);
  assert.ok(
    largerSide.units <= 0.65 * 10 * RATE + CAPACITY,
    `${largerSide.units} by one side alone`,
  );

  const smallerSide = await ask(cluster, { ...load, nodes: [3, 4] }, 10_000);
  assert.ok(smallerSide.units >= 0.3 * 10 * RATE, `${smallerSide.units} by the other`);
  await healAndAssertLimit(cluster, load);
});
