// The options for the failure of a shared store: `timeout`, `onStoreFailure` and `expectedNodes`. Each takes effect,
// and wrong values are rejected.
//
// `limits` allows 10 units an hour. Under "share", a node has that limit divided by the number of nodes, but at least
// 1. An entry of `store.endings` makes the next call fail: "lost" before the store has run it, and "late" afterwards.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, memoryStore, TidegateError } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { test } from "vitest";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualTimer, settled } from "../../support/manual-timer.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import {
  allowedBy,
  brief,
  createGuardedLimiter,
  deniedBy,
  limits,
  POLICIES,
} from "./guarded-limiter.ts";

test("if a shared store does not answer, the failure policy of the limiter's policy does", async () => {
  const clock = createManualClock();
  const store = createSharedStore(clock);
  const limiter = createLimiter({
    store: wrapStore(store),
    clock,
    internal: { timer: createManualTimer(clock) },
    policies: {
      standard: { limits },
      deny: { limits, onStoreFailure: "deny" },
      local: { limits, onStoreFailure: "local" },
    },
  });
  const checkWithLostCall = async (policy: string) => {
    store.endings.push("lost");

    // Only a check with an id is a command, to which `endings` apply.
    return brief(await limiter.check({ policy, key: "k" }, { id: policy }));
  };

  assert.deepEqual(
    await checkWithLostCall("standard"),
    allowedBy("fallback", { remaining: 9 }),
    "the default is local",
  );
  assert.deepEqual(
    await checkWithLostCall("deny"),
    deniedBy("fail-closed", { remaining: 0, retryAfterMs: 1_000 }),
  );
  assert.deepEqual(
    await checkWithLostCall("local"),
    allowedBy("fallback", { remaining: 9 }),
    "the whole limit is in memory",
  );

  store.endings.push("late");
  const reserved = await limiter.reserve({ policy: "deny", key: "l" });
  assert.partialDeepStrictEqual(reserved, { allowed: false, source: "fail-closed" });

  store.endings.push("lost");
  await assert.rejects(limiter.refund({ policy: "deny", key: "k" }), {
    code: "STORE_UNAVAILABLE",
  });
  assert.equal((await limiter.check({ policy: "local", key: "k" })).source, "store");
  await limiter.close();
});

test("an error that is not the store's failure is passed to the caller", async () => {
  const clock = createManualClock();
  const fail = () => new TidegateError("INVALID_REQUEST", "id must be new");
  const store = createSharedStore(clock, { fail });
  const limiter = createLimiter({ store: wrapStore(store), clock, policies: { api: { limits } } });
  store.endings.push("lost");

  await assert.rejects(limiter.check({ policy: "api", key: "k" }, { id: "i" }), /id must be new/);
  await limiter.close();
});

test("the timeout is the policy's, 50 ms by default; several policies use the shortest", async () => {
  const policies = {
    standard: POLICIES.allow,
    quick: { ...POLICIES.allow, timeout: "10ms" },
    slow: { ...POLICIES.allow, timeout: 1_000 },
  };
  const table = [
    { names: ["standard"], timeoutMs: 50 },
    { names: ["quick"], timeoutMs: 10 },
    { names: ["slow"], timeoutMs: 1_000 },
    { names: ["slow", "standard"], timeoutMs: 50 },
    { names: ["standard", "quick", "slow"], timeoutMs: 10 },
  ];
  for (const { names, timeoutMs } of table) {
    const { limiter, store, timer } = createGuardedLimiter(policies);
    store.set("hung");

    let isAnswered = false;
    const decision = limiter.check(names.map((policy) => ({ policy, key: "k" })));
    void decision.then(() => (isAnswered = true));

    await timer.advanceMs(timeoutMs - 1);
    assert.equal(isAnswered, false, names.join());

    await timer.advanceMs(1);
    assert.equal(isAnswered, true, names.join());
    assert.equal(timer.size, 1, "only the report of the failure waits");
  }
});

test("expectedNodes divides the limits until the store has reported the number of nodes", async () => {
  // The shares are 10, 10, 2 and 1, of which the check takes 1.
  for (const { expectedNodes, remaining } of [
    { expectedNodes: undefined, remaining: 9 },
    { expectedNodes: 1, remaining: 9 },
    { expectedNodes: 5, remaining: 1 },
    { expectedNodes: 10_000, remaining: 0 },
  ]) {
    const { limiter } = createGuardedLimiter(
      { api: { limits, onStoreFailure: "share" } },
      { mode: "down", ...(expectedNodes === undefined ? {} : { expectedNodes }) },
    );

    assert.equal((await limiter.check({ policy: "api", key: "k" })).remaining, remaining);
  }
});

test("the number of nodes that the store reports replaces expectedNodes", async () => {
  // The shares are 1 and 5, of which the check takes 1. The 5 expected nodes would have 2 each.
  for (const { nodes, remaining } of [
    { nodes: 10, remaining: 0 },
    { nodes: 2, remaining: 4 },
  ]) {
    const guarded = createGuardedLimiter(
      { api: { limits, onStoreFailure: "share" } },
      { nodes, expectedNodes: 5 },
    );
    // A lower count is accepted only after missing nodes had time to return.
    await guarded.timer.advanceMs(10_000);
    await guarded.goDown("api", "other");

    const decision = await guarded.limiter.check({ policy: "api", key: "k" });
    assert.equal(decision.remaining, remaining, `${nodes} nodes`);
  }
});

test("a limiter registers as a node only if a policy has a share on failure, even if set later", async () => {
  const { limiter, store, timer } = createGuardedLimiter({ api: { limits } });
  await timer.advanceMs(10_000);
  assert.equal(store.announced.length, 0);
  assert.equal(timer.size, 0);

  limiter.setPolicy("api", { limits, onStoreFailure: "share" });
  await settled();
  assert.equal(store.announced.length, 1);

  const other = createGuardedLimiter({ api: { limits, onStoreFailure: "share" } });
  await settled();
  const [name] = store.announced[0]!;
  const [otherName] = other.store.announced[0]!;
  assert.notEqual(name, otherName, "each limiter has a name of its own");
});

test("a store in memory has no circuit breaker: it cannot fail, and is always called", async () => {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const store = memoryStore({ clock });
  const policies = { api: { limits, onStoreFailure: "deny", timeout: "1ms" } } as const;
  const limiter = createLimiter({ store, clock, internal: { timer }, policies });
  await limiter.check({ policy: "api", key: "k", cost: 10 });

  for (let time = 0; time < 2; time += 1) {
    assert.equal((await limiter.check({ policy: "api", key: "k" })).source, "local");
  }
  assert.equal(timer.size, 0);
  await limiter.close();
});

// Validation

test("invalid options are rejected by name", () => {
  const local = { coordination: "local" };
  const table = [
    // Wrong values. The longest timeout is a second.
    { options: { timeout: "0ms" }, field: "timeout" },
    { options: { timeout: "1001ms" }, field: "timeout" },
    { options: { timeout: "soon" }, field: "timeout" },
    { options: { onStoreFailure: "open" }, field: "onStoreFailure" },
    { options: { onStoreFailure: null }, field: "onStoreFailure" },
    // Valid values, but the policy uses no shared store.
    { options: { ...local, timeout: "1ms" }, field: "timeout" },
    { options: { ...local, onStoreFailure: "deny" }, field: "onStoreFailure" },
  ];
  for (const { options, field } of table) {
    const policies = { api: { limits, ...options } };
    assert.throws(() => createLimiter({ policies } as never), {
      code: "INVALID_OPTION",
      field: `policies.api.${field}`,
    });
  }
});

test("expectedNodes is rejected if it is invalid, or if no store is shared", () => {
  const policies = { api: { limits } };
  for (const options of [
    // No whole number from 1 to 10,000.
    { expectedNodes: 0 },
    { expectedNodes: 1.5 },
    { expectedNodes: 10_001 },
    { expectedNodes: "2" },
    // A valid number, but no shared store.
    { expectedNodes: 2 },
    { store: memoryStore(), expectedNodes: 2 },
  ]) {
    assert.throws(() => createLimiter({ policies, ...options } as never), {
      code: "INVALID_OPTION",
      field: "expectedNodes",
    });
  }
});

test("setPolicy() rejects an invalid timeout, and keeps the policy", () => {
  const limiter = createLimiter({ policies: { api: { limits } } });
  const wrong = { limits: [fixedWindow({ limit: 1, window: "1s" })], timeout: "2s" };

  assert.throws(() => limiter.setPolicy("api", wrong), { field: "policies.api.timeout" });
  assert.equal(limiter.describe("api").limits[0]?.limit, 10);
});
