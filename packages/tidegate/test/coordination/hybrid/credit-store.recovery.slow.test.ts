// Credit returns although the traffic never pauses, and is more than the store could decide without it.
// @module-tag release

import assert from "node:assert/strict";
import { SEED } from "tidegate-test-support/seed";
import { test } from "vitest";
import { type BusyNodesOptions, createBusyNodes } from "./busy-nodes.ts";

const USUAL = { nodes: 5, requestRate: 15_000, storeRate: 6_000, seed: SEED };
const TWENTY_NODES = { nodes: 20, policy: { minCredit: 5 } };

type BusyNodes = ReturnType<typeof createBusyNodes>;

/** Returns nodes whose store has just been silent for `stallMs`. */
async function stallStore(stallMs: number, options: Partial<BusyNodesOptions> = {}) {
  const nodes = createBusyNodes({ ...USUAL, ...options });
  await nodes.run(5_000, { requestRate: 100 });

  const sources = await nodes.run(stallMs, { storeRate: 0 });
  assert.ok("fallback" in sources, "the stall has ended the credit");
  return nodes;
}

async function assertCreditAfter(nodes: BusyNodes, recoveryMs: number): Promise<void> {
  await nodes.run(recoveryMs);
  // An answer is fresh for two seconds, so this span would show a relapse.
  assert.deepEqual(await nodes.run(2_000), { credit: 2 * USUAL.requestRate });
}

test("credit is back within five seconds of a stall", async () => {
  await assertCreditAfter(await stallStore(2_500), 5_000);
});

for (const { name, stallMs, options } of [
  { name: "in which the store forgets all nodes", stallMs: 10_000, options: {} },
  { name: "on twenty nodes", stallMs: 2_500, options: TWENTY_NODES },
  { name: "under the longest timeout", stallMs: 3_500, options: { policy: { timeout: "1s" } } },
] as const) {
  test(`credit is back within five seconds of a stall ${name}`, async () => {
    await assertCreditAfter(await stallStore(stallMs, options), 5_000);
  });
}

test("credit returns to a store with a seventh of the capacity", async () => {
  await assertCreditAfter(await stallStore(2_500, { storeRate: 2_000 }), 15_000);
});

for (const options of [{ nodes: 5 }, TWENTY_NODES]) {
  const name = `${options.nodes} nodes that start under load give credit within ten seconds`;
  test(name, async () => {
    await assertCreditAfter(createBusyNodes({ ...USUAL, ...options }), 10_000);
  });
}
