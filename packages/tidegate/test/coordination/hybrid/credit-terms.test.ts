import assert from "node:assert/strict";
import { fixedWindow, type PolicyOptions, tokenBucket } from "tidegate";
import { test } from "vitest";
import { createHybridNodes } from "./hybrid-nodes.ts";

const KEY = { policy: "api", key: "k" };
const perMinute = (limit: number) => [fixedWindow({ limit, window: "1m" })];

/** Creates one of `count` nodes. */
async function createNode(count: number, settings: Partial<PolicyOptions>) {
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
  const node = await createNode(100, { minCredit: 5, plans, overrides });
  const requests = [{}, { key: "small" }, { key: "other", plan: "large" }];
  assert.deepEqual(requests.map(node.useCredit), [5, 3, 10]);
  await node.close();
});

test("with minCredit, the default interval grows beyond five nodes", async () => {
  for (const [count, settings, intervalMs] of [
    [2, { minCredit: 5 }, 100],
    [100, { minCredit: 5 }, 2_000],
    [20, { maxOvershoot: 1 }, 100],
  ] as const) {
    const node = await createNode(count, settings);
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
  await nodes.timer.advanceMs(3_500);
  const check = (cost: number) => nodes.limiter.checkNow({ policy: "api", key: "k", cost })?.source;
  assert.deepEqual([check(11), check(10)], [undefined, "credit"]);
  await nodes.close();
});

test("wrong settings are rejected", () => {
  const wrong: [Partial<PolicyOptions>, RegExp][] = [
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
  const node = await createNode(5, { limits });
  await node.allowed(3);
  await node.timer.advanceMs(12_100);
  assert.equal(node.useCredit(), 5 - 3 + 1);
  await node.close();
});

test("a key that was just denied does not send its requests past its next payment", async () => {
  const limits = [tokenBucket({ capacity: 100, refill: "10/s" })];
  const node = await createNode(5, { limits, timeout: "1s" });
  await node.check("k", 100);
  assert.equal(await node.allowed(10), 5);
  await node.timer.advanceMs(1_000);
  assert.equal(node.useCredit(), 5, "the second payment was accepted");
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
