// With gossip, each node decides alone, and learns of its peers' units late. While a key is over its limit, the nodes
// thin out its requests: they pass only a fraction, which depends on the demand. These tests combine that, and the
// other rules of docs/design/gossip-protocol.md, with lists, costs, refunds and changed limits.
//
// The clusters run in virtual time. `cluster.ask(node, policy, key, times, cost)` returns the allowed units.

import assert from "node:assert/strict";
import { test } from "vitest";
import { fixedWindow, type Limiter, tokenBucket } from "../../../../src/index.ts";
import type { Cluster, ClusterOptions } from "../cluster.ts";
import { createCluster, remaining, stop } from "../quota-cluster.ts";

const request = { policy: "api", key: "k" };
const CALLS_PER_SECOND = 50;
const bucketPolicy = (capacity: number, refill: string) => ({
  limits: [tokenBucket({ capacity, refill })],
});
const createFiveNodes = (policies: ClusterOptions["policies"]) =>
  createCluster({ policies, nodes: 5, interval: "100ms" });

type Call = (limiter: Limiter) => Promise<{ allowed: boolean }>;

/** Makes calls at a steady rate, on each node in turn. Returns how many were allowed. */
async function countAllowed(
  cluster: Cluster,
  { seconds }: { seconds: number },
  call: Call,
): Promise<number> {
  let allowed = 0;
  for (let time = 0; time < seconds * CALLS_PER_SECOND; time += 1) {
    if ((await call(cluster.nodes[time % 5]!.limiter)).allowed) allowed += 1;
    await cluster.pass(1_000 / CALLS_PER_SECOND);
  }
  return allowed;
}

/** Puts the key over its limit for a moment, and asserts that all calls are allowed again three seconds later. */
async function expectRecovery(cluster: Cluster, call: Call): Promise<void> {
  // Five nodes allow 30 units each, of a bucket of 100.
  for (const node of cluster.nodes.keys()) await cluster.ask(node, "api", "k", 30);
  await countAllowed(cluster, { seconds: 3 }, call);
  assert.equal(await countAllowed(cluster, { seconds: 1 }, call), CALLS_PER_SECOND);
}

test("a bot that its own limit stops does not thin out the other users of a shared limit", async () => {
  const cluster = await createFiveNodes({
    api: bucketPolicy(100, "100/s"),
    user: bucketPolicy(10, "10/s"),
  });

  await expectRecovery(cluster, async (limiter) => {
    for (let time = 0; time < 10; time += 1)
      await limiter.check([request, { policy: "user", key: "bot" }]);
    return limiter.check(request);
  });
});

test("refunded units do not keep a key over its limit", async () => {
  const cluster = await createFiveNodes({ api: bucketPolicy(100, "100/s") });

  // Without the refunds, 50 calls a second would take ten times the refill.
  await expectRecovery(cluster, async (limiter) => {
    const decision = await limiter.check({ ...request, cost: 20 });
    if (decision.allowed) await limiter.refund({ ...request, cost: 19 });
    return decision;
  });
});

for (const cost of [800, 1_000_000]) {
  test(`a denied cost of ${cost} does not thin out the requests that fit`, async () => {
    const cluster = await createFiveNodes({ api: bucketPolicy(1_000, "50/s") });
    await cluster.ask(0, "api", "k", 1, 800);
    await cluster.pass(500);

    // About 200 units are left: too few for the list, but enough for all 100 plain checks.
    const allowed = await countAllowed(cluster, { seconds: 2 }, async (limiter) => {
      await limiter.check([
        { ...request, cost },
        { ...request, key: "other" },
      ]);
      return limiter.check(request);
    });

    assert.equal(allowed, 2 * CALLS_PER_SECOND);
  });
}

test('"share" divides a quota that stands beside a smaller limit', async () => {
  const limits = [
    tokenBucket({ capacity: 50, refill: "50/s" }),
    fixedWindow({ limit: 200, window: "1d" }),
  ];
  const cluster = await createFiveNodes({ api: { limits, partition: "share" } });
  cluster.weather.sides = [["node-0", "node-1"]];
  await cluster.pass(2_000);

  const allowed = await countAllowed(cluster, { seconds: 10 }, (limiter) => limiter.check(request));
  // Both sides together get the daily quota of 200 about once.
  assert.ok(allowed >= 195 && allowed <= 210, `${allowed}`);
});

test("peers that still have a larger bucket cause a debt of one capacity, not of one each", async () => {
  const cluster = await createFiveNodes({ api: bucketPolicy(10_000, "1000/s") });
  const lowered = cluster.nodes[0]!.limiter;
  lowered.setPolicy("api", bucketPolicy(10, "10/m"));

  await countAllowed(cluster, { seconds: 2 }, (limiter) => limiter.check({ ...request, cost: 5 }));
  const { retryAfterMs } = await lowered.peek(request);

  // A debt of 10 units and the one of the request take 66 s to refill.
  assert.ok(retryAfterMs! <= 66_000, `${retryAfterMs}`);
});

test("after a partition, peers count all units of a node that has restarted with a larger bucket", async () => {
  const cluster = await createCluster({ policies: { api: bucketPolicy(1_000, "1/d") } });
  cluster.weather.sides = [["node-1"]];
  const { limiter } = cluster.start(1, await stop(cluster, 1));
  limiter.setPolicy("api", bucketPolicy(2_000, "1/d"));
  await cluster.pass(15_000);

  // The node also reports that 1 % of its bucket is in use. The peers must not take that for 10 units of theirs.
  await cluster.ask(1, "api", "k", 12);
  await cluster.pass(5_000);

  cluster.weather.sides = [];
  await cluster.pass(10_000);
  assert.deepEqual(await remaining(cluster), [1_000 - 12, 2_000 - 12, 1_000 - 12]);
});
