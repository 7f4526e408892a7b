// With the coordination "gossip", each node decides in its own memory, and the nodes exchange their counts every 100
// ms. These tests make each kind of call on one of three nodes, and expect all three to show its effect.
//
// Time is virtual, and the network has no faults. `cluster.ask(node, policy, key, times, cost)` sends requests at one
// instant, and returns the allowed units.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createSeededRandom } from "../../../../simulator/src/world/seeded-random.ts";
import {
  calendarWindow,
  fixedWindow,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "../../../src/index.ts";
import type { PolicyOptions } from "../../../src/policy/policy-options.ts";
import { Cluster, type ClusterOptions } from "./cluster.ts";

/** Long enough for the counts of each node to reach the others. */
const SPREAD_MS = 600;
const NOON_US = Date.UTC(2026, 0, 1, 12) * 1_000;

/** Creates three nodes that have met. It is noon, so that no daily window ends during a test. */
async function createCluster(
  policies: Readonly<Record<string, PolicyOptions>>,
  options: Partial<ClusterOptions> = {},
): Promise<Cluster> {
  const random = createSeededRandom(17);
  const cluster = new Cluster({ policies, nodes: 3, random, startUs: NOON_US, ...options });
  await cluster.pass(1_000);
  return cluster;
}

/** Takes this many units on a node, over as many rounds as needed. */
async function take(cluster: Cluster, node: number, units: number, policy = "api", key = "k") {
  let left = units;
  for (let round = 0; round < 50 && left > 0; round += 1) {
    left -= await cluster.ask(node, policy, key, left);
    await cluster.pass(100);
  }
  assert.equal(left, 0, "allowed in the end");
}

const remainingAt = async (cluster: Cluster, node: number, policy: string, key = "k") => {
  const { remaining } = await cluster.nodes[node]!.limiter.peek({ policy, key, cost: 0 });
  return remaining;
};

/** Returns the remaining units on each node, after all have exchanged their counts. */
async function remaining(cluster: Cluster, policy: string, key = "k"): Promise<number[]> {
  await cluster.pass(SPREAD_MS);
  return Promise.all(cluster.nodes.map((_, node) => remainingAt(cluster, node, policy, key)));
}

/** Changes the policy "api", after all nodes have exchanged their counts. */
async function setOnAll(cluster: Cluster, options: PolicyOptions): Promise<void> {
  await cluster.pass(SPREAD_MS);
  for (const { limiter } of cluster.nodes) limiter.setPolicy("api", options);
}

/** Sends `perNode` requests for "k" to all nodes at once, in each of some rounds. Returns the allowed units. */
async function flood(
  cluster: Cluster,
  { rounds, perNode, gapMs }: { rounds: number; perNode: number; gapMs: number },
) {
  let allowed = 0;
  for (let round = 0; round < rounds; round += 1) {
    for (const node of [0, 1, 2]) allowed += await cluster.ask(node, "api", "k", perNode);
    await cluster.pass(gapMs);
  }
  return allowed;
}

const day = (limit: number) => [fixedWindow({ limit, window: "1d" })];

// Each kind of limit

const LIMITS = {
  "fixed window": fixedWindow({ limit: 100, window: "1d" }),
  "sliding window": slidingWindow({ limit: 100, window: "1d" }),
  "calendar window": calendarWindow({ limit: 100, per: "day" }),
  bucket: tokenBucket({ capacity: 100, refill: "1/d" }),
};

for (const [name, limit] of Object.entries(LIMITS)) {
  test(`${name}: allowed requests of every node count, and all together keep the limit`, async () => {
    const cluster = await createCluster({ api: { limits: [limit] } });

    await take(cluster, 0, 10);
    assert.deepEqual(await remaining(cluster, "api"), [90, 90, 90]);

    await take(cluster, 1, 20);
    assert.deepEqual(await remaining(cluster, "api"), [70, 70, 70]);

    const allowed = 10 + 20 + (await flood(cluster, { rounds: 60, perNode: 5, gapMs: 100 }));

    // After 90 units, each node still has room for its 5 requests, and knows nothing yet of the other 10.
    assert.equal(allowed, 105);
    assert.equal(await cluster.ask(1, "api", "other", 10, 3), 30, "another key has its own limit");
  });

  test(`${name}: a new node has the current state before its ping() resolves`, async () => {
    const cluster = await createCluster({ api: { limits: [limit] } });
    await take(cluster, 0, 60);

    cluster.members.push("node-3");
    const joined = cluster.start(3).limiter.ping();
    await cluster.pass(200);
    await joined;

    const known = await remainingAt(cluster, 3, "api");
    assert.ok(known >= 38 && known <= 40, `${known} remain`);
  });
}

test("allowed requests of one window do not count in the next", async () => {
  const cluster = await createCluster({
    api: { limits: [fixedWindow({ limit: 30, window: "10s" })] },
  });
  // With the second of the set-up, this ends the first window.
  await cluster.pass(9_000);

  for (let window = 0; window < 3; window += 1) {
    const allowed = await flood(cluster, { rounds: 50, perNode: 2, gapMs: 200 });
    assert.ok(allowed >= 29 && allowed <= 34, `${allowed} in window ${window}`);
  }
});

test("several limits of a policy apply together, each with the allowed requests of all nodes", async () => {
  const cluster = await createCluster({
    api: {
      limits: [
        tokenBucket({ capacity: 50, refill: "50/s", name: "burst" }),
        fixedWindow({ limit: 120, window: "1d", name: "day" }),
      ],
    },
  });

  const allowed = await flood(cluster, { rounds: 50, perNode: 3, gapMs: 100 });

  // The day allows 120. The nodes may exceed that by up to the nine requests of one instant.
  assert.equal(allowed, 126);
  const denied = await cluster.nodes[1]!.limiter.check({ policy: "api", key: "k" });
  assert.partialDeepStrictEqual(denied, { allowed: false, limitName: "day" });
});

// Overrides and shadow mode

test("overrides: unlimited, blocked, other limits, and the next one after an end", async () => {
  const trialEndsMs = NOON_US / 1_000 + 5_000;
  const cluster = await createCluster({
    api: {
      limits: day(10),
      overrides: [
        { key: "free", unlimited: true },
        { key: "evil", blocked: true },
        { key: "vip-*", limits: day(50) },
        { key: "trial", unlimited: true, until: trialEndsMs },
      ],
    },
  });

  assert.equal(await cluster.ask(0, "api", "free", 100), 100);
  assert.equal(await cluster.ask(0, "api", "evil", 3), 0);

  await take(cluster, 0, 30, "api", "vip-1");
  assert.deepEqual(await remaining(cluster, "api", "vip-1"), [20, 20, 20]);

  assert.equal(await cluster.ask(0, "api", "trial", 100), 100);
  // Another node receives the key while it is unlimited there, and must still count it afterwards.
  await cluster.pass(5_000);
  await take(cluster, 0, 6, "api", "trial");
  const [first, ...others] = await remaining(cluster, "api", "trial");
  assert.deepEqual(others, [first, first]);
});

test("a shadow policy allows everything, and charges only units that its limits allow", async () => {
  const cluster = await createCluster({ api: { limits: day(10), shadow: true } });

  assert.equal(await cluster.ask(0, "api", "k", 4), 4);
  assert.deepEqual(await remaining(cluster, "api"), [6, 6, 6]);

  assert.equal(await cluster.ask(1, "api", "k", 20), 20);
  assert.deepEqual(await remaining(cluster, "api"), [0, 0, 0]);
});

// Reservations, refunds and ids

test("reserved, settled and refunded units count on all nodes", async () => {
  const cluster = await createCluster({ api: { limits: day(100) } });
  const request = { policy: "api", key: "k" };
  const { limiter } = cluster.nodes[0]!;

  const overestimated = await limiter.reserve({ ...request, cost: 30 });
  assert.deepEqual(await remaining(cluster, "api"), [70, 70, 70]);

  await limiter.settle(overestimated, 10);
  assert.deepEqual(await remaining(cluster, "api"), [90, 90, 90]);

  const underestimated = await limiter.reserve({ ...request, cost: 5 });
  await limiter.settle(underestimated, 25);
  assert.deepEqual(await remaining(cluster, "api"), [65, 65, 65]);

  await limiter.refund({ ...request, cost: 15 });
  assert.deepEqual(await remaining(cluster, "api"), [80, 80, 80]);
});

test("a refund of another node's units hides no later units", async () => {
  const cluster = await createCluster({ api: { limits: day(100) } });
  const request = { policy: "api", key: "k", cost: 10 };

  await cluster.nodes[0]!.limiter.check(request);
  assert.deepEqual(await remaining(cluster, "api"), [90, 90, 90]);

  await cluster.nodes[1]!.limiter.refund(request);
  assert.deepEqual(await remaining(cluster, "api"), [100, 100, 100]);

  await cluster.nodes[1]!.limiter.check(request);
  assert.deepEqual(await remaining(cluster, "api"), [90, 90, 90]);
});

test("refunded units are available at once on the node that refunded them", async () => {
  const cluster = await createCluster({ api: { limits: day(10) } });
  const { limiter } = cluster.nodes[0]!;
  const request = { policy: "api", key: "k" };
  await cluster.pass(500);
  for (let round = 0; round < 20; round += 1) {
    await cluster.ask(0, "api", "k", 3);
    await cluster.pass(100);
  }
  assert.equal((await limiter.check(request)).allowed, false);

  await limiter.refund({ ...request, cost: 4 });
  assert.equal(await cluster.ask(0, "api", "k", 6), 4);
  assert.deepEqual(await remaining(cluster, "api"), [0, 0, 0]);
});

test("a request with the same id is charged and sent once", async () => {
  const cluster = await createCluster({ api: { limits: day(100) } });
  const { limiter } = cluster.nodes[0]!;

  for (let time = 0; time < 5; time += 1) {
    const { allowed } = await limiter.check({ policy: "api", key: "k", cost: 7 }, { id: "one" });
    assert.equal(allowed, true);
  }

  assert.deepEqual(await remaining(cluster, "api"), [93, 93, 93]);
});

// Lists and peeks

test("several keys together: either all are charged on all nodes, or none", async () => {
  const cluster = await createCluster({ user: { limits: day(10) }, org: { limits: day(15) } });
  const userAndOrg = [
    { policy: "user", key: "u", cost: 4 },
    { policy: "org", key: "o", cost: 4 },
  ];

  assert.equal((await cluster.nodes[0]!.limiter.check(userAndOrg)).allowed, true);
  // After this time the nodes expect no more demand from the first one.
  await cluster.pass(1_500);
  assert.equal((await cluster.nodes[1]!.limiter.check(userAndOrg)).allowed, true);
  await cluster.pass(SPREAD_MS);
  // The organisation has room for a third request, but the user has not.
  assert.equal((await cluster.nodes[2]!.limiter.check(userAndOrg)).allowed, false);

  assert.deepEqual(await remaining(cluster, "user", "u"), [2, 2, 2]);
  assert.deepEqual(await remaining(cluster, "org", "o"), [7, 7, 7]);
});

test("a peek takes nothing, and returns the same decision as a check", async () => {
  const cluster = await createCluster({ api: { limits: day(10) } });
  const { limiter } = cluster.nodes[0]!;

  const peeked = await limiter.peek({ policy: "api", key: "k", cost: 10 });
  assert.equal(peeked.allowed, true);
  assert.equal(cluster.nodes[0]!.status().keys, 0, "a key that was only peeked at is not counted");
  assert.equal((await limiter.peek({ policy: "api", key: "k", cost: 11 })).retryAfterMs, null);

  await take(cluster, 0, 10);
  await cluster.pass(SPREAD_MS);
  const denied = await cluster.nodes[1]!.limiter.peek({ policy: "api", key: "k" });
  assert.partialDeepStrictEqual(denied, { allowed: false, remaining: 0, source: "local" });
  assert.equal(denied.limits[0]!.name, denied.limitName);
  assert.partialDeepStrictEqual(denied.limits[0], { limit: 10, remaining: 0 });

  const freeCheck = await cluster.nodes[1]!.limiter.check({ policy: "api", key: "k", cost: 0 });
  assert.equal("limits" in freeCheck, false);
});

test("nodes that have exchanged all counts show the same remaining units", async () => {
  const limits = [tokenBucket({ capacity: 30, refill: "1/h" })];
  const cluster = await createCluster({ api: { limits } });
  const keys = Array.from({ length: 50 }, (_, index) => `key-${index}`);

  for (const node of [0, 1, 2]) {
    for (const key of keys) assert.equal(await cluster.ask(node, "api", key, 3), 3);
    // Peeks keep the key in use while the nodes publish its counts at different times.
    for (let round = 0; round < 5; round += 1) {
      await cluster.pass(50);
      for (const { limiter } of cluster.nodes) {
        for (const key of keys) await limiter.peek({ policy: "api", key });
      }
    }
  }

  // Each of the three nodes took 3 of the 30 units.
  for (const key of keys) assert.deepEqual(await remaining(cluster, "api", key), [21, 21, 21], key);
});

// Resets, and policies that change at run time

test("a reset applies to all nodes, and later allowed requests count", async () => {
  const cluster = await createCluster({ api: { limits: day(10) } });
  for (const node of [0, 1, 2]) await cluster.ask(node, "api", "k", 3);
  await cluster.pass(SPREAD_MS);

  await cluster.nodes[2]!.limiter.reset({ policy: "api", key: "k" });
  assert.deepEqual(await remaining(cluster, "api"), [10, 10, 10]);

  assert.equal(await cluster.ask(2, "api", "k", 2), 2);
  assert.deepEqual(await remaining(cluster, "api"), [8, 8, 8]);
});

test("limits that change at run time keep their counts, and are still exchanged", async () => {
  const cluster = await createCluster({ api: { limits: day(10) } });
  const setLimits = (limits: PolicyOptions["limits"]) => {
    for (const { limiter } of cluster.nodes) limiter.setPolicy("api", { limits });
  };
  await take(cluster, 0, 6);

  setLimits(day(20));
  assert.deepEqual(await remaining(cluster, "api"), [14, 14, 14]);

  await cluster.ask(1, "api", "k", 2);
  assert.deepEqual(await remaining(cluster, "api"), [12, 12, 12]);

  setLimits([...day(20), tokenBucket({ name: "bucket", capacity: 50, refill: "1/d" })]);
  await cluster.ask(2, "api", "k", 3);
  assert.deepEqual(await remaining(cluster, "api"), [9, 9, 9]);

  setLimits(day(20));
  await cluster.ask(2, "api", "k", 1);
  assert.deepEqual(await remaining(cluster, "api"), [8, 8, 8]);
});

test("a key that was reset once is not reset again when its limits change", async () => {
  const cluster = await createCluster({ api: { limits: day(10) } });
  await cluster.nodes[0]!.limiter.reset({ policy: "api", key: "k" });
  await cluster.pass(SPREAD_MS);
  for (const node of [0, 1, 2]) await cluster.ask(node, "api", "k", 2);
  await cluster.pass(SPREAD_MS);

  for (const { limiter } of cluster.nodes) {
    limiter.setPolicy("api", {
      limits: [...day(10), tokenBucket({ name: "bucket", capacity: 50, refill: "1/d" })],
    });
  }
  await cluster.ask(0, "api", "k", 1);

  // Since the reset, the nodes have taken 3 × 2 + 1 units.
  assert.deepEqual(await remaining(cluster, "api"), [3, 3, 3]);
});

test("the state of a policy that one node alone has is forwarded by the others", async () => {
  const cluster = await createCluster({ api: { limits: day(10) } });
  for (const node of [0, 2]) cluster.nodes[node]!.limiter.setPolicy("new", { limits: day(10) });

  await take(cluster, 0, 4, "new");
  await cluster.pass(SPREAD_MS);
  assert.equal(await remainingAt(cluster, 2, "new"), 6);
  assert.equal(cluster.nodes[1]!.status().keys, 1);

  cluster.nodes[1]!.limiter.setPolicy("new", { limits: day(10) });
  await cluster.ask(0, "new", "k", 1);
  await cluster.pass(SPREAD_MS);
  assert.equal(
    await remainingAt(cluster, 1, "new"),
    5,
    "also the units that arrived before the node had the policy",
  );
});

test("a cost above the limit is always denied, and never counted", async () => {
  const cluster = await createCluster({ api: { limits: day(10) } });

  const decision = await cluster.nodes[0]!.limiter.check({ policy: "api", key: "k", cost: 11 });

  assert.partialDeepStrictEqual(decision, { allowed: false, retryAfterMs: null });
  assert.deepEqual(await remaining(cluster, "api"), [10, 10, 10]);
});

test("a reset of a blocked key applies to all nodes", async () => {
  const api = { limits: day(10) };
  const cluster = await createCluster({ api });
  const request = { policy: "api", key: "k" };
  await take(cluster, 0, 6);

  await setOnAll(cluster, { ...api, overrides: [{ key: "k", blocked: true }] });
  await cluster.nodes[2]!.limiter.reset(request);
  await setOnAll(cluster, api);

  assert.deepEqual(await remaining(cluster, "api"), [10, 10, 10]);
});

test("a block keeps the counts of the override that it interrupts, until a reset", async () => {
  const limits = [tokenBucket({ capacity: 10, refill: "10/s" })];
  const api = { limits, overrides: [{ key: "k", limits: day(100) }] };
  const cluster = await createCluster({ api });
  await take(cluster, 0, 60);

  await setOnAll(cluster, { limits, overrides: [{ key: "k", blocked: true }] });
  await cluster.pass(20_000);
  await setOnAll(cluster, api);
  assert.deepEqual(await remaining(cluster, "api"), [40, 40, 40]);

  await setOnAll(cluster, { limits, overrides: [{ key: "k", blocked: true }] });
  await cluster.nodes[0]!.limiter.reset({ policy: "api", key: "k" });
  await setOnAll(cluster, api);
  assert.deepEqual(await remaining(cluster, "api"), [100, 100, 100]);
});

test("an override with a limit that needs a store is rejected", async () => {
  const cluster = await createCluster({ api: { limits: day(10) } });
  const overrides = [{ key: "k", limits: [slidingLog({ limit: 5, window: "1m" })] }];

  await assert.rejects(setOnAll(cluster, { limits: day(10), overrides }), {
    field: "policies.api.overrides[0].limits",
  });
});
