// Costs above 1 on a key at its limit. Nodes must not each hold a part of a cost that none of them can allow.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fixedWindow, slidingWindow, tokenBucket } from "tidegate";
import { createHybridNodes, type HybridNodes } from "./hybrid-nodes.ts";

const COST = 5;

/** Asks the nodes in turn, every 10 ms. Returns the allowed units. */
async function flood(nodes: HybridNodes, ms: number): Promise<number> {
  const endUs = nodes.clock.now() + 1_000 * ms;
  let units = 0;
  for (let turn = 0; nodes.clock.now() < endUs; turn += 1) {
    if ((await nodes.check("k", COST, turn % nodes.limiters.length)).allowed) units += COST;
    await nodes.timer.advanceMs(10);
  }
  return units;
}

for (const [limit, min] of [
  [tokenBucket({ capacity: 10, refill: "2/s" }), 45],
  [fixedWindow({ limit: 23, window: "5s" }), 80],
  [slidingWindow({ limit: 23, window: "5s" }), 80],
] as const) {
  for (const asList of [false, true]) {
    test(`a flood of ${asList ? "lists" : "checks"} on three nodes uses up the limit: ${limit.algorithm}`, async () => {
      const nodes = createHybridNodes([limit], {}, { count: 3, asList });
      const units = await flood(nodes, 20_000);
      assert.ok(units >= min, `${units} units`);
      await nodes.close();
    });
  }
}

test("while a large cost is denied, the rest is shown, and a small cost gets it at once", async () => {
  const nodes = createHybridNodes([fixedWindow({ limit: 9, window: "36500d" })]);
  assert.equal(await flood(nodes, 3_000), COST);
  assert.equal(await nodes.left(), 4);
  const { allowed, remaining } = await nodes.check("k", COST);
  assert.deepEqual([allowed, remaining], [false, 4]);
  assert.equal((await nodes.check("k", 4)).allowed, true);
  await nodes.close();
});

test("a small cost that arrives during a denied request is not denied with it", async () => {
  const nodes = createHybridNodes([fixedWindow({ limit: 9, window: "36500d" })]);
  await flood(nodes, 3_000);
  // The backoff is over then, so the next denial asks the store in the background.
  await nodes.timer.advanceMs(950);
  const { run } = nodes.store;
  let small: Promise<{ allowed: boolean }> | undefined;
  nodes.store.run = (command) => {
    small ??= nodes.limiter.check({ policy: "api", key: "k", cost: 4 });
    return run(command);
  };
  await nodes.check("k", COST);
  await nodes.timer.advanceMs(20);
  assert.equal((await small)?.allowed, true);
  await nodes.close();
});
