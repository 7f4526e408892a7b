// The sums of a client count once, in the period of their time, whether or not the store is up.

import assert from "node:assert/strict";
import {
  createLimiter,
  fixedWindow,
  type Limiter,
  manualClock,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { applyOwed, type OwedItem } from "tidegate/internal/service";
import { test } from "vitest";
import { ada, monthly, startNode } from "../../coordination/central/outage-node.ts";
import { createCluster, remaining } from "../../coordination/gossip/quota-cluster.ts";

const limits = [fixedWindow({ limit: 100, window: "1m" }), monthly];

function item(units: number, fields: Partial<OwedItem> = {}): OwedItem {
  return { request: ada, unitsOf: () => units, ageMs: 0, ...fields };
}

async function usedOf(limiter: Limiter): Promise<number[]> {
  return (await limiter.usage(ada)).limits.map(({ used }) => used);
}

/** Each starts a limiter, and returns it with a function that ends its outage. */
const STARTS = {
  async memory() {
    const clock = manualClock(Date.UTC(2027, 0, 15, 12, 0, 30));
    return {
      limiter: createLimiter<string>({ clock, policies: { api: { limits } } }),
      recover() {},
    };
  },
  async "a shared store"() {
    const node = await startNode({ limits });
    node.clock.advanceMs(3_600_000);
    return { limiter: node.limiter, recover() {} };
  },
  async "an outage"() {
    const node = await startNode({ limits });
    node.clock.advanceMs(3_600_000);
    await node.goDown();
    return node;
  },
};

for (const sliding of [slidingWindow, slidingLog]) {
  test(`${sliding.name}: a refund frees the units of its time, although it took 30 ms to arrive`, async () => {
    const clock = manualClock();
    const api = { limits: [sliding({ limit: 100, window: "1m" })] };
    const limiter = createLimiter<string>({ clock, policies: { api } });
    for (const cost of [20, 5, 70]) {
      await limiter.check({ ...ada, cost });
      clock.advanceMs(10_000);
    }

    await applyOwed(limiter, "batch", [item(-5, { ageMs: 20_000 - 30 })]);

    assert.deepEqual(await usedOf(limiter), [90]);
    clock.advanceMs(31_000);
    assert.deepEqual(await usedOf(limiter), [70]);
    clock.advanceMs(10_000);
    assert.deepEqual(await usedOf(limiter), [70]);
    await limiter.close();
  });
}

for (const [name, start] of Object.entries(STARTS)) {
  test(`${name}: a batch counts once, beyond the limit, and in its own periods`, async () => {
    const { limiter, recover } = await start();
    const batch = [
      item(2_000, { ageMs: 120_000 }),
      item(40),
      item(-10),
      item(-5, { ageMs: 120_000 }),
    ];

    await applyOwed(limiter, "batch", batch);
    await applyOwed(limiter, "batch", batch);
    assert.equal((await limiter.check(ada)).allowed, false);
    await recover();
    await applyOwed(limiter, "batch", batch);

    assert.deepEqual(await usedOf(limiter), [30, 2_025]);
  });

  test(`${name}: a check with its caller's id counts once, unless that id was reused`, async () => {
    const { limiter, recover } = await start();
    await limiter.check({ ...ada, cost: 5 }, { id: "first" });
    await applyOwed(limiter, "batch", [item(5, { id: "first" }), item(7, { id: "second" })]);
    await recover();
    await limiter.check({ ...ada, cost: 7 }, { id: "second" });
    assert.deepEqual(await usedOf(limiter), [12, 12]);

    await applyOwed(limiter, "next", [item(3, { id: "first" })]);
    assert.deepEqual(await usedOf(limiter), [15, 15]);
  });
}

test("under gossip, the peers get the units of a batch that still count", async () => {
  const cluster = await createCluster();
  const { limiter } = cluster.nodes[0]!;
  const batch = [item(300), item(-50), item(400, { ageMs: 40 * 86_400_000 })];

  await applyOwed(limiter, "batch", batch);
  await applyOwed(limiter, "batch", batch);
  await cluster.pass(5_000);

  assert.deepEqual(await remaining(cluster, "ada"), [750, 750, 750]);
});

test("a bucket takes only the units that it has not regained", async () => {
  const api = { limits: [tokenBucket({ capacity: 100, refill: "1/s" })] };
  const limiter = createLimiter<string>({ clock: manualClock(), policies: { api } });

  await applyOwed(limiter, "batch", [item(50, { ageMs: 20_000 })]);

  assert.deepEqual(await usedOf(limiter), [30]);
});

test("nothing of a batch with an invalid item is applied", async () => {
  const { limiter } = await STARTS.memory();

  await assert.rejects(applyOwed(limiter, "batch", [item(1), item(1.5)]), {
    code: "INVALID_REQUEST",
  });

  assert.deepEqual(await usedOf(limiter), [0, 0]);
});

test("a full backlog rejects a batch, so that its client keeps it", async () => {
  const { limiter, goDown } = await startNode({}, { maxBytes: 100_000 });
  await goDown();
  const batch = Array.from({ length: 500 }, () => item(1));

  await assert.rejects(applyOwed(limiter, "batch", batch), { code: "STORE_UNAVAILABLE" });
});
