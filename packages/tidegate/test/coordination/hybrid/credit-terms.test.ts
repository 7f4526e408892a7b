// Under "hybrid", a node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the
// store as a *payment*, or until time forgives them. The *terms* are the numbers of this: the size of the credit, the
// interval of payments, and the rate of forgiving. A node's credit is `maxOvershoot` × limit ÷ nodes, or `minCredit` if
// that is more.
//
// By default, the limit is 100 a minute and `maxOvershoot` is 0.25. `left()` reads the store, which knows only what was
// paid.

import assert from "node:assert/strict";
import { fixedWindow, type PolicyOptions, tokenBucket } from "tidegate";
import { test } from "vitest";
import { COUNT_NODES_MS, createHybridNodes } from "./hybrid-nodes.ts";

const KEY = { policy: "api", key: "k" };
const perMinute = (limit: number) => [fixedWindow({ limit, window: "1m" })];

/** Creates one of `count` nodes, and lets a window pass, so that it has its whole credit. */
async function createNode({ count, ...settings }: { count: number } & Partial<PolicyOptions>) {
  const nodes = createHybridNodes(perMinute(100), { maxOvershoot: 0.25, ...settings });
  nodes.store.nodes = count;
  await nodes.timer.advanceMs(61_000);

  /** Returns the number of requests that memory allows at once. */
  const useCredit = (request = {}) => {
    let allowed = 0;
    while (nodes.limiter.checkNow({ ...KEY, ...request })?.allowed) allowed += 1;
    return allowed;
  };
  return { ...nodes, useCredit };
}

test("minCredit is the smallest credit under plans and overrides, but no more than their limit", async () => {
  const overrides = [{ key: "small", limits: perMinute(3) }];
  const plans = { large: perMinute(4_000) };
  const node = await createNode({ count: 100, minCredit: 5, plans, overrides });

  assert.equal(node.useCredit(), 5);
  assert.equal(node.useCredit({ key: "small" }), 3);
  assert.equal(node.useCredit({ key: "other", plan: "large" }), (0.25 * 4_000) / 100);
  await node.close();
});

test("with minCredit, the default interval grows beyond five nodes", async () => {
  // The usual 100 ms are stretched by nodes ÷ 5, but only with minCredit.
  for (const { count, settings, intervalMs } of [
    { count: 2, settings: { minCredit: 5 }, intervalMs: 100 },
    { count: 100, settings: { minCredit: 5 }, intervalMs: 2_000 },
    { count: 20, settings: { maxOvershoot: 1 }, intervalMs: 100 },
  ]) {
    const node = await createNode({ count, ...settings });
    const debt = node.useCredit();

    await node.timer.advanceMs(intervalMs - 1);
    assert.equal(await node.left(), 100);

    await node.timer.advanceMs(1);
    assert.equal(await node.left(), 100 - debt);
    await node.close();
  }
});

test("the default credit is a quarter of the limit, divided by the nodes", async () => {
  const nodes = createHybridNodes(
    [tokenBucket({ capacity: 200, refill: "200/s" })],
    {},
    { count: 5 },
  );
  await nodes.timer.advanceMs(COUNT_NODES_MS);
  const sourceFor = (cost: number) => nodes.limiter.checkNow({ ...KEY, cost })?.source;

  // The credit is 200 ÷ 4 ÷ 5. A larger cost cannot be decided from memory.
  assert.equal(sourceFor(11), undefined);
  assert.equal(sourceFor(10), "credit");
  await nodes.close();
});

test("wrong settings are rejected", () => {
  const wrong: [settings: Partial<PolicyOptions>, message: RegExp][] = [
    [{ maxOvershoot: 0 }, /api.maxOvershoot must be a number above 0.*"central"/],
    [{ maxOvershoot: 1.5 }, /at most 1/],
    [{ minCredit: 1.5 }, /minCredit must be a whole number/],
    [{ blockFor: "1m" }, /applies to coordination "central"/],
    [{ coordination: "central", maxOvershoot: 0.25 }, /applies to coordination "hybrid"/],
  ];

  for (const [settings, message] of wrong)
    assert.throws(() => createHybridNodes(undefined, settings), message);

  assert.throws(
    () => createHybridNodes(undefined, {}, { store: undefined, clock: undefined }),
    /store/,
  );
});

test("time forgives a debt at the rate of the slowest limit", async () => {
  const limits = [tokenBucket({ capacity: 100, refill: "100/s" }), ...perMinute(100)];
  const node = await createNode({ count: 5, limits });

  await node.allowed(3);
  await node.timer.advanceMs(12_100);

  // A credit of 5, less the debt, plus the unit that a fifth of a minute has forgiven.
  assert.equal(node.useCredit(), 5 - 3 + 1);
  await node.close();
});

test("a key that was just denied does not send its requests past its next payment", async () => {
  const limits = [tokenBucket({ capacity: 100, refill: "10/s" })];
  const node = await createNode({ count: 5, limits, timeout: "1s" });

  // The bucket is empty, so the store refuses the first payment of the credit of 5.
  await node.check("k", 100);
  assert.equal(await node.allowed(10), 5);

  await node.timer.advanceMs(1_000);
  assert.equal(node.useCredit(), 5, "the second payment was accepted");

  // The third payment gets no answer. Meanwhile, the node denies by itself instead of asking the store.
  node.store.set("hung");
  await node.timer.advanceMs(100);
  const { allowed, retryAfterMs } = node.limiter.checkNow(KEY)!;
  assert.equal(allowed, false);

  node.store.set("up");
  node.store.thaw();
  await node.timer.advanceMs(retryAfterMs!);
  assert.equal(await node.allowed(1), 1);
  await node.close();
});
