// The rules together with lists, costs, refunds, several limits and changed limits.

import assert from "node:assert/strict";
import { test } from "vitest";
import { fixedWindow, type Limiter, tokenBucket } from "../../../../src/index.ts";
import type { Cluster, ClusterOptions } from "../cluster.ts";
import { createCluster, remaining, stop } from "../quota-cluster.ts";

const request = { policy: "api", key: "k" };
const bucket = (capacity: number, refill: string) => ({
  limits: [tokenBucket({ capacity, refill })],
});
const createFive = (policies: ClusterOptions["policies"]) =>
  createCluster({ policies, nodes: 5, interval: "100ms" });

/** Makes 50 calls a second, on each node in turn. Returns how many were allowed. */
async function send(
  cluster: Cluster,
  times: number,
  call: (limiter: Limiter) => Promise<{ allowed: boolean }>,
): Promise<number> {
  let allowed = 0;
  for (let time = 0; time < times; time += 1) {
    if ((await call(cluster.nodes[time % 5]!.limiter)).allowed) allowed += 1;
    await cluster.pass(20);
  }
  return allowed;
}

/** Puts the key over its limit for a moment, and asserts that all calls are allowed again three seconds later. */
async function expectRecovery(cluster: Cluster, call: Parameters<typeof send>[2]): Promise<void> {
  for (const node of cluster.nodes.keys()) await cluster.ask(node, "api", "k", 30);
  await send(cluster, 150, call);
  assert.equal(await send(cluster, 50, call), 50);
}

test("a bot that its own limit stops does not thin out the other users of a shared limit", async () => {
  const cluster = await createFive({ api: bucket(100, "100/s"), user: bucket(10, "10/s") });

  await expectRecovery(cluster, async (limiter) => {
    for (let time = 0; time < 10; time += 1)
      await limiter.check([request, { policy: "user", key: "bot" }]);
    return limiter.check(request);
  });
});

test("refunded units do not keep a key over its limit", async () => {
  await expectRecovery(await createFive({ api: bucket(100, "100/s") }), async (limiter) => {
    const decision = await limiter.check({ ...request, cost: 20 });
    if (decision.allowed) await limiter.refund({ ...request, cost: 19 });
    return decision;
  });
});

for (const cost of [800, 1_000_000]) {
  test(`a denied cost of ${cost} does not thin out the requests that fit`, async () => {
    const cluster = await createFive({ api: bucket(1_000, "50/s") });
    await cluster.ask(0, "api", "k", 1, 800);
    await cluster.pass(500);

    const allowed = await send(cluster, 100, async (limiter) => {
      await limiter.check([
        { ...request, cost },
        { ...request, key: "other" },
      ]);
      return limiter.check(request);
    });

    assert.equal(allowed, 100);
  });
}

test('"share" divides a quota that stands beside a smaller limit', async () => {
  const limits = [...bucket(50, "50/s").limits, fixedWindow({ limit: 200, window: "1d" })];
  const cluster = await createFive({ api: { limits, partition: "share" } });
  cluster.weather.sides = [["node-0", "node-1"]];
  await cluster.pass(2_000);

  const allowed = await send(cluster, 500, (limiter) => limiter.check(request));
  assert.ok(allowed >= 195 && allowed <= 210, `${allowed}`);
});

test("peers that still have a larger bucket cause a debt of one capacity, not of one each", async () => {
  const cluster = await createFive({ api: bucket(10_000, "1000/s") });
  const lowered = cluster.nodes[0]!.limiter;
  lowered.setPolicy("api", bucket(10, "10/m"));

  await send(cluster, 100, (limiter) => limiter.check({ ...request, cost: 5 }));
  const { retryAfterMs } = await lowered.peek(request);

  // A debt of 10 units and the one of the request take 66 s to refill.
  assert.ok(retryAfterMs! <= 66_000, `${retryAfterMs}`);
});

test("all units count of a node that restarted with a larger bucket during a partition", async () => {
  const cluster = await createCluster({ policies: { api: bucket(1_000, "1/d") } });
  cluster.weather.sides = [["node-1"]];
  const { limiter } = cluster.start(1, await stop(cluster, 1));
  limiter.setPolicy("api", bucket(2_000, "1/d"));
  await cluster.pass(15_000);

  // Its level is 1 %, which is only 10 units of the other nodes' buckets.
  await cluster.ask(1, "api", "k", 12);
  await cluster.pass(5_000);

  cluster.weather.sides = [];
  await cluster.pass(10_000);
  assert.deepEqual(await remaining(cluster), [988, 1_988, 988]);
});
