// Under a flood, all nodes would spend each refilled unit, run into debt together, and then all pause. So while a key
// is over its limit, each node thins out its requests: it passes only the fraction supply ÷ demand. At a quarter,
// every fourth request has its turn. The key must get its rate evenly, and a retry after the stated wait must pass.
//
// Five nodes in virtual time share a bucket of 100 that refills at 100 a second. A flood sends 300 requests a second to
// each node.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { thinOut } from "../../../../src/coordination/gossip/allowance/thinning.ts";
import { tokenBucket } from "../../../../src/index.ts";
import { Cluster } from "../cluster.ts";
import { ask } from "../load.ts";
import { createRig } from "../rig.ts";

const request = { policy: "api", key: "k" };

async function createCluster() {
  const policies = { api: { limits: [tokenBucket({ capacity: 100, refill: "100/s" })] } };
  const random = createSeededRandom(1);
  const cluster = new Cluster({ policies, nodes: 5, random });
  await cluster.pass(1_000);
  const flood = (ms: number, nodes = [0, 1, 2, 3, 4]) =>
    ask(cluster, { policy: "api", keys: ["k"], perSecond: 300, nodes, random }, ms);
  return { cluster, flood };
}

test("a lasting flood gets the refill in each second, and on each node", async () => {
  const { flood } = await createCluster();
  await flood(3_000);

  for (let second = 0; second < 4; second += 1) {
    const { units, byNode } = await flood(1_000);
    assert.ok(units >= 85 && units <= 115, `${units} units in a second`);
    // An even share is 20.
    assert.ok(Math.min(...byNode) >= 15, `units by node: ${byNode}`);
  }
});

test("a thinned request is not thinned again after its wait, although the flood goes on elsewhere", async () => {
  const { cluster, flood } = await createCluster();
  const { limiter } = cluster.nodes[0]!;
  const hasUnits = async () => (await limiter.peek(request)).allowed;
  let passedRetries = 0;

  for (let round = 0; round < 8; round += 1) {
    await flood(700);
    const { allowed, retryAfterMs } = await limiter.check(request);
    const isThinned = !allowed && (await hasUnits());
    if (!isThinned) continue;
    assert.ok(retryAfterMs! > 0 && retryAfterMs! <= 1_000);

    await flood(retryAfterMs!, [1, 2, 3, 4]);
    const mustPass = await hasUnits();
    const retry = await limiter.check(request);
    assert.equal(retry.allowed, mustPass, "only an empty bucket denies a retry");
    if (retry.allowed) passedRetries += 1;
  }

  assert.ok(passedRetries >= 3, `${passedRetries} retries`);
});

/** Two nodes are each asked for this many units a second, and 100 refill. So a quarter pass: 50 a second on each. */
const DEMAND_PER_NODE = 200;
const PASSING_FRACTION = 1 / 4;
const MS_BETWEEN_UNITS = 1_000 / (PASSING_FRACTION * DEMAND_PER_NODE);
/** The refill is that of one round of 100 ms. */
const EMPTY_BUCKET = { remaining: 0, refill: 10, windowsEndAt: Number.POSITIVE_INFINITY };

/** Returns the wait of the first request on one of the two nodes. */
function firstWaitMs(cost: number): number {
  const rig = createRig([tokenBucket({ capacity: 100, refill: "100/s" })]);
  const { key, policy } = rig;
  key.demand.unitsPerSecond = DEMAND_PER_NODE;
  rig.addPeerRegister(DEMAND_PER_NODE);

  // With a random number of 0, the request is the first of the four.
  const context = { ...rig.context, random: { next: () => 0 } };
  const waitUs = thinOut(context, { key, policy, cost, now: rig.steady() }, EMPTY_BUCKET);
  return waitUs / 1_000;
}

for (const cost of [1, 10]) {
  test(`the first of four requests waits until the fourth would pass: a cost of ${cost}`, () => {
    const expectedMs = (1 - PASSING_FRACTION) * MS_BETWEEN_UNITS * cost;
    const waitMs = firstWaitMs(cost);
    // The demand of a peer is rounded for the wire.
    assert.ok(Math.abs(waitMs / expectedMs - 1) < 0.05, `${waitMs} ms`);
  });
}

test("a thinned request waits no longer than its key counts as over its limit", () => {
  // The wait would be 1.5 s, but a denial puts a key over its limit for only a second.
  assert.equal(firstWaitMs(100), 1_000);
});

for (const { name, roundedToMs } of [
  { name: "retryAfterMs", roundedToMs: 1 },
  { name: "Retry-After", roundedToMs: 1_000 },
]) {
  test(`a worker on each node that obeys ${name} gets its part of the rate`, {
    tags: "release",
  }, async () => {
    const { cluster } = await createCluster();
    const workers = cluster.nodes.map(({ limiter }) => ({ limiter, nextMs: 0, allowed: 0 }));

    for (let ms = 0; ms < 20_000; ms += 5) {
      for (const worker of workers.filter(({ nextMs }) => nextMs <= ms)) {
        const { allowed, retryAfterMs } = await worker.limiter.check(request);
        if (allowed) worker.allowed += 1;
        worker.nextMs = ms + Math.ceil(retryAfterMs! / roundedToMs) * roundedToMs;
      }
      await cluster.pass(5);
    }

    const idealUnits = 100 + 20 * 100; // The capacity, and the refill of 20 s.
    const evenShare = idealUnits / workers.length;
    const counts = workers.map(({ allowed }) => allowed);
    const ratio = counts.reduce((sum, count) => sum + count) / idealUnits;
    assert.ok(ratio >= 0.92 && ratio <= 1.05, `${ratio} of the ideal`);
    assert.ok(Math.min(...counts) >= 0.45 * evenShare, `units by worker: ${counts}`);
  });
}
