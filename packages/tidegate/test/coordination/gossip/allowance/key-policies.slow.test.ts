// Peers send only the names and counts of keys, so each node looks up the limits by itself. Counts may then arrive
// while a node still applies other limits to the key: after `setPolicy`, or if an override matches a long key, which
// arrives as a hash. No unit may be lost or handed out twice by that.
//
// Two nodes run in virtual time. Most tests take all units on one node, and then expect none on the other.

import assert from "node:assert/strict";
import { test, vi } from "vitest";
import { createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { ActiveKeyOf } from "../../../../src/coordination/gossip/counts/active-key.ts";
import { fixedWindow, tokenBucket } from "../../../../src/index.ts";
import type { PolicyOptions } from "../../../../src/policy/policy-options.ts";
import { Cluster } from "../cluster.ts";

const KEYS = {
  "a short key": "vip-1",
  "a long key": `vip-${"t".repeat(300)}`,
  "a key that looks like a hash": "sha256:1f2e",
};

const LIMITS = {
  "fixed window": (limit: number) => fixedWindow({ limit, window: "1d" }),
  bucket: (limit: number) => tokenBucket({ capacity: limit, refill: `${limit}/d` }),
};

async function createCluster(api: PolicyOptions): Promise<Cluster> {
  const cluster = new Cluster({ nodes: 2, random: createSeededRandom(5), policies: { api } });
  await cluster.pass(1_000);
  return cluster;
}

/** Asks a node for 2,000 units over six seconds, which is more than any limit here. Returns the allowed ones. */
async function takeAll(cluster: Cluster, node: number, key: string): Promise<number> {
  let allowed = 0;
  for (let round = 0; round < 20; round += 1) {
    allowed += await cluster.ask(node, "api", key, 100);
    await cluster.pass(300);
  }
  return allowed;
}

async function exhaustOnBothNodes(cluster: Cluster, key: string): Promise<void> {
  for (let round = 0; round < 20; round += 1) {
    await cluster.ask(round % 2, "api", key, 2);
    await cluster.pass(300);
  }
}

function setOnAllNodes(cluster: Cluster, api: PolicyOptions): void {
  for (const { limiter } of cluster.nodes) limiter.setPolicy("api", api);
}

/** The nodes learn of each other's units late, so a count may be off by a few. */
function assertNear(units: number, expected: number) {
  assert.ok(Math.abs(units - expected) <= 5, `${units} units, expected about ${expected}`);
}

for (const [limitName, limit] of Object.entries(LIMITS)) {
  for (const [keyName, key] of Object.entries(KEYS)) {
    for (const overrides of [[], [{ key: "other", limits: [limit(5)] }]]) {
      const name = `${limitName}, ${keyName}, ${overrides.length} overrides`;
      test(`${name}: all nodes together keep a raised limit`, async () => {
        const cluster = await createCluster({ limits: [limit(10)], overrides });
        await exhaustOnBothNodes(cluster, key);

        setOnAllNodes(cluster, { limits: [limit(1_000)], overrides });

        // The old limit was used up. That must count as 10 units, and not as all of the new limit.
        assertNear(await takeAll(cluster, 0, key), 990);
        assertNear(await takeAll(cluster, 1, key), 0);
      });
    }
  }

  test(`${limitName}: all nodes together keep an override of a long key`, async () => {
    const overrides = [{ key: "vip-*", limits: [limit(1_000)] }];
    const cluster = await createCluster({ limits: [limit(10)], overrides });

    assertNear(await takeAll(cluster, 0, KEYS["a long key"]), 1_000);
    assertNear(await takeAll(cluster, 1, KEYS["a long key"]), 0);
  });
}

test("a change and its undo hand out nothing on any node", async () => {
  const quota = { limits: [fixedWindow({ name: "quota", limit: 100, window: "1d" })] };
  const cluster = await createCluster(quota);
  assertNear(await takeAll(cluster, 0, "k"), 100);

  setOnAllNodes(cluster, {
    limits: [tokenBucket({ name: "burst", capacity: 50, refill: "50/s" })],
  });
  assert.ok((await takeAll(cluster, 1, "k")) > 100);

  setOnAllNodes(cluster, quota);
  for (const node of [0, 1]) assertNear(await takeAll(cluster, node, "k"), 0);
});

test("a node that lists other limits, in another order, counts the units of its peer", async () => {
  const minute = fixedWindow({ limit: 100, window: "1m" });
  const day = fixedWindow({ limit: 1_000, window: "1d" });
  const cluster = await createCluster({ limits: [minute, day] });
  const limits = [fixedWindow({ limit: 500, window: "1h" }), day, minute];
  cluster.nodes[0]!.limiter.setPolicy("api", { limits });
  await cluster.pass(120_000);

  assertNear(await takeAll(cluster, 0, "k"), 100);
  assertNear(await takeAll(cluster, 1, "k"), 0);
});

test("after a bucket is lowered, no node waits for more than one refill", async () => {
  const bucket = (capacity: number) => ({ limits: [tokenBucket({ capacity, refill: "1/s" })] });
  const cluster = await createCluster(bucket(1_000));
  assert.equal(await cluster.ask(0, "api", "k", 1_000), 1_000);
  await cluster.pass(500);

  setOnAllNodes(cluster, bucket(10));
  for (const node of [0, 1]) assert.equal(await cluster.ask(node, "api", "k", 1), 0);

  // An empty bucket of 10 refills in 10 s. A debt of the old 1,000 units would take far longer.
  await cluster.pass(10_000);
  for (const node of [0, 1]) assert.equal(await cluster.ask(node, "api", "k", 2), 2);
});

test("forgiven units are charged for other limits, but not for the same ones compiled again", async () => {
  const cluster = await createCluster({ limits: [LIMITS.bucket(10)] });
  await exhaustOnBothNodes(cluster, "k");
  const takeForgiven = vi.spyOn(ActiveKeyOf.prototype, "takeForgiven");

  for (const limit of [10, 20]) {
    setOnAllNodes(cluster, { limits: [LIMITS.bucket(limit)] });
    await cluster.ask(0, "api", "k", 1);
    assert.equal(takeForgiven.mock.calls.length > 0, limit !== 10);
  }
});
