// A node defers the units that a slow store has no room for, and denies their key until the store has them.

import assert from "node:assert/strict";
import { slidingWindow } from "tidegate";
import { test, vi } from "vitest";
import { ada, monthly, startNode } from "../outage-node.ts";

const ROUND_TRIP_MS = 200;

/** Another node uses 8 of 10 a minute, unseen. This node then allows 5, of which the store has room for 2. */
async function startOverdrawnNode() {
  const node = await startNode({ limits: [slidingWindow({ limit: 10, window: "1m" }), monthly] });
  const { limiter, store, timer } = node;
  await node.inOtherNode((other) => other.check({ ...ada, cost: 8 }));

  store.delay = (answer) => timer.after(ROUND_TRIP_MS, answer);
  for (let call = 0; call < 12; call += 1) {
    await Promise.all([limiter.check({ ...ada, key: `other ${call}` }), timer.advanceMs(55)]);
  }
  assert.equal(await node.countAllowed(5), 5);
  await timer.advanceMs(2 * ROUND_TRIP_MS);

  return {
    ...node,
    async speedUp() {
      store.delay = undefined;
      await timer.advanceMs(3_000);
    },
  };
}

test("the excess counts in the next window, and only once in a quota", async () => {
  const { timer, countAllowed, speedUp, used } = await startOverdrawnNode();
  assert.equal(await countAllowed(1), 0);

  await timer.advanceMs(80_000);
  assert.equal(await countAllowed(10), 7);
  await speedUp();
  assert.deepEqual(await used(), [10, 8 + 5 + 7]);
});

test("neither a list nor a request id gets past deferred units", async () => {
  const { limiter, timer } = await startOverdrawnNode();
  // The window is empty, but the node has yet to place its units in it.
  await timer.advanceMs(61_000);

  assert.equal((await limiter.check(ada, { id: "new" })).allowed, false);
  assert.equal((await limiter.check([{ ...ada, policy: "opener" }, ada])).allowed, false);
  assert.equal((await limiter.check({ ...ada, key: "bob" })).allowed, true);
});

test("a store that is fast again gets all units at once", async () => {
  const { speedUp, used, losses } = await startOverdrawnNode();
  await speedUp();

  assert.deepEqual(await used(), [13, 13]);
  assert.deepEqual(losses, []);
});

test("closing hands them over", async () => {
  const { limiter, store, timer, inOtherNode, losses } = await startOverdrawnNode();
  await Promise.all([limiter.close(), timer.advanceMs(2_000)]);

  store.delay = undefined;
  await inOtherNode(async (other) => assert.equal((await other.usage(ada)).limits[0]!.used, 13));
  assert.deepEqual(losses, []);
});

test("a peek shows the denial", async () => {
  const { limiter, timer } = await startOverdrawnNode();
  await timer.advanceMs(61_000);

  const { allowed, retryAfterMs } = await limiter.check(ada);
  assert.partialDeepStrictEqual(await limiter.peek(ada), { allowed, retryAfterMs });
  assert.equal(allowed, false);
});

test("a refund is set off against them", async () => {
  const { limiter, timer, countAllowed } = await startOverdrawnNode();
  await limiter.refund({ ...ada, cost: 3 });

  await timer.advanceMs(80_000);
  assert.equal(await countAllowed(11), 10);
});

test("a refund does not change those that were sent without an answer", async () => {
  const { limiter, store, timer, speedUp } = await startOverdrawnNode();
  const run = vi.spyOn(store, "run").mockReturnValueOnce(new Promise(() => {}));
  const listTakes = () => run.mock.calls.flat().filter((command) => command.kind === "take");
  while (listTakes().length === 0) await timer.advanceMs(10);

  void limiter.refund({ ...ada, cost: 1 });
  await timer.advanceMs(5_000);
  await speedUp();

  const [first, ...later] = listTakes();
  const resent = later.filter(({ record }) => record?.id === first!.record!.id);
  assert.ok(resent.length > 0);
  for (const { parts } of resent) assert.equal(parts[0]!.cost, first!.parts[0]!.cost);
});

test("larger limits end them", async () => {
  const { limiter, countAllowed } = await startOverdrawnNode();
  const limits = [slidingWindow({ limit: 100, window: "1m" }), monthly];
  limiter.setPolicy("api", { limits, onStoreFailure: "local", timeout: 50 });

  assert.equal(await countAllowed(20), 20);
});

test("denied requests that are charged lock a key out for a few windows only", async () => {
  const { limiter, timer, countAllowed } = await startOverdrawnNode();
  await limiter.check({ ...ada, cost: 500 }, { chargeDenied: true });

  await timer.advanceMs(190_000);
  assert.equal(await countAllowed(1), 1);
});

test("a reset ends them", async () => {
  const { limiter, timer, countAllowed } = await startOverdrawnNode();
  await Promise.all([limiter.reset(ada), timer.advanceMs(1_000)]);

  assert.equal(await countAllowed(11), 10);
});
