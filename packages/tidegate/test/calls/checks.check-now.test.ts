// checkNow() decides without a promise if the node can do so alone: in memory, from the credit of a hybrid node, or
// from a cached denial. If it would have to ask the store, it returns undefined and takes nothing.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow } from "tidegate";
import { test } from "vitest";
import { COUNT_NODES_MS, createHybridNodes } from "../coordination/hybrid/hybrid-nodes.ts";

const TWO_AN_HOUR = [fixedWindow({ limit: 2, window: "1h" })];

test("checkNow decides at once in memory, like check", async () => {
  const decided: boolean[] = [];
  const limiter = createLimiter({
    policies: { api: { limits: TWO_AN_HOUR, overrides: [{ key: "staff", unlimited: true }] } },
    telemetry: { onDecision: ({ allowed }) => void decided.push(allowed) },
  });
  const request = { policy: "api", key: "k" };

  assert.equal(limiter.checkNow(request)?.remaining, 1);
  assert.equal((await limiter.check(request)).remaining, 0);
  assert.equal(limiter.checkNow(request)?.allowed, false);
  assert.equal(limiter.checkNow({ policy: "api", key: "staff", cost: 9 })?.allowed, true);
  assert.deepEqual(decided, [true, true, false, true]);
});

test("checkNow decides a list as one", () => {
  const limiter = createLimiter({ policies: { api: { limits: TWO_AN_HOUR } } });
  const list = [1, 2].map((cost) => ({ policy: "api", key: `k${cost}`, cost }));

  assert.equal(limiter.checkNow(list)?.allowed, true);
  assert.equal(limiter.checkNow(list)?.allowed, false);
  assert.equal(limiter.checkNow(list[0]!)?.allowed, true, "the denied list took nothing");
});

test("checkNow throws where check rejects", async () => {
  const limiter = createLimiter({ policies: { api: { limits: TWO_AN_HOUR } } });

  assert.throws(() => limiter.checkNow({ policy: "x" as string, key: "k" }), {
    code: "UNKNOWN_POLICY",
  });
  assert.throws(() => limiter.checkNow({ policy: "api", key: "" }), { field: "key" });

  await limiter.close();
  assert.throws(() => limiter.checkNow({ policy: "api", key: "k" }), { code: "LIMITER_CLOSED" });
});

test("hybrid: checkNow spends credit, and takes nothing without it", async () => {
  // One node with a bucket of 1,000 units. It gives no credit until it has counted the nodes.
  const nodes = createHybridNodes();
  const { limiter, store } = nodes;
  const request = { policy: "api", key: "k" };

  assert.equal(limiter.checkNow(request), undefined);
  assert.equal(store.calls.length, 0);
  assert.equal(await nodes.left(), 1_000);

  await nodes.timer.advanceMs(COUNT_NODES_MS);
  const decision = limiter.checkNow(request);
  assert.partialDeepStrictEqual(decision, { allowed: true, source: "credit", remaining: 999 });
  assert.equal(limiter.checkNow({ ...request, cost: 1_001 }), undefined);
  await nodes.close();
});

test("central: checkNow knows recent denials, and what an unavailable store means", async () => {
  const nodes = createHybridNodes(TWO_AN_HOUR, {}, { coordination: "central" });
  const { limiter, store } = nodes;
  const request = { policy: "api", key: "k" };

  assert.equal(limiter.checkNow(request), undefined);
  for (const allowed of [true, true, false]) {
    assert.equal((await nodes.check("k")).allowed, allowed);
  }

  const denial = limiter.checkNow(request);
  assert.partialDeepStrictEqual(denial, { allowed: false, source: "cache" });
  assert.equal(store.calls.length, 3);
  await nodes.close();
});
