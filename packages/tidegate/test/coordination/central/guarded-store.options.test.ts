// timeout, onStoreFailure and expectedNodes in an application's options: each takes effect over a shared store, and
// wrong values are rejected.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, memoryStore, TidegateError } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { test } from "vitest";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualTimer, settled } from "../../support/manual-timer.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { brief, createGuardedLimiter, limits } from "./guarded-limiter.ts";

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
  const ask = async (policy: string) => {
    store.endings.push("lost");
    return brief(await limiter.check({ policy, key: "k" }, { id: `${policy}` }));
  };
  assert.deepEqual(
    await ask("standard"),
    { allowed: true, remaining: 10, retryAfterMs: 0, source: "fail-open" },
    "allow, left out",
  );
  assert.deepEqual(await ask("deny"), {
    allowed: false,
    remaining: 0,
    retryAfterMs: 1_000,
    source: "fail-closed",
  });
  assert.deepEqual(
    await ask("local"),
    { allowed: true, remaining: 9, retryAfterMs: 0, source: "fallback" },
    "one node, left out",
  );
  store.endings.push("late");
  const reserved = await limiter.reserve({ policy: "deny", key: "l" });
  assert.deepEqual([reserved.allowed, reserved.source], [false, "fail-closed"]);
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
    standard: { limits },
    quick: { limits, timeout: "10ms" },
    slow: { limits, timeout: 1_000 },
  };
  const table: [asked: readonly string[], timeoutMs: number][] = [
    [["standard"], 50],
    [["quick"], 10],
    [["slow"], 1_000],
    [["slow", "standard"], 50],
    [["standard", "quick", "slow"], 10],
  ];
  for (const [asked, timeoutMs] of table) {
    const { limiter, store, timer } = createGuardedLimiter(policies);
    store.set("hung");
    let answered = false;
    const every = limiter.check(asked.map((policy) => ({ policy, key: "k" })));
    void every.then(() => (answered = true));
    await timer.advanceMs(timeoutMs - 1);
    assert.equal(answered, false, asked.join());
    await timer.advanceMs(1);
    assert.equal(answered, true, asked.join());
    assert.equal(timer.size, 1, "only the report of the failure waits");
  }
});

test("expectedNodes divides the limits until the store has reported the number of nodes", async () => {
  for (const [expectedNodes, remaining] of [
    [undefined, 9],
    [1, 9],
    [5, 1],
    [10_000, 0],
  ] as const) {
    const { limiter } = createGuardedLimiter(
      { api: { limits, onStoreFailure: "share" } },
      { mode: "down", ...(expectedNodes === undefined ? {} : { expectedNodes }) },
    );
    assert.equal((await limiter.check({ policy: "api", key: "k" })).remaining, remaining);
  }
  for (const [nodes, remaining] of [
    [10, 0],
    [2, 4],
  ] as const) {
    const counted = createGuardedLimiter(
      { api: { limits, onStoreFailure: "share" } },
      { nodes, expectedNodes: 5 },
    );
    // A lower count is accepted only after missing nodes had time to return.
    await counted.timer.advanceMs(10_000);
    await counted.goDown("api", "other");
    const decision = await counted.limiter.check({ policy: "api", key: "k" });
    assert.equal(decision.remaining, remaining, `${nodes} nodes`);
  }
});

test("a limiter registers as a node only if a policy is local on failure, even if set later", async () => {
  const { limiter, store, timer } = createGuardedLimiter({ api: { limits } });
  await timer.advanceMs(10_000);
  assert.deepEqual([store.announced.length, timer.size], [0, 0]);
  limiter.setPolicy("api", { limits, onStoreFailure: "share" });
  await settled();
  assert.equal(store.announced.length, 1);
  const other = createGuardedLimiter({ api: { limits, onStoreFailure: "share" } });
  await settled();
  const [[one], [two]] = [store.announced[0]!, other.store.announced[0]!];
  assert.notEqual(one, two, "each limiter has a name of its own");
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

test("invalid options are rejected by name", () => {
  const own = { coordination: "local" };
  const table: [options: object, field: string][] = [
    [{ policies: { api: { limits, timeout: "0ms" } } }, "policies.api.timeout"],
    [{ policies: { api: { limits, timeout: "1001ms" } } }, "policies.api.timeout"],
    [{ policies: { api: { limits, timeout: "soon" } } }, "policies.api.timeout"],
    [{ policies: { api: { limits, onStoreFailure: "open" } } }, "policies.api.onStoreFailure"],
    [{ policies: { api: { limits, onStoreFailure: null } } }, "policies.api.onStoreFailure"],
    [{ policies: { api: { limits, ...own, timeout: "1ms" } } }, "policies.api.timeout"],
    [
      { policies: { api: { limits, ...own, onStoreFailure: "deny" } } },
      "policies.api.onStoreFailure",
    ],
    [{ policies: { api: { limits } }, expectedNodes: 0 }, "expectedNodes"],
    [{ policies: { api: { limits } }, expectedNodes: 1.5 }, "expectedNodes"],
    [{ policies: { api: { limits } }, expectedNodes: 10_001 }, "expectedNodes"],
    [{ policies: { api: { limits } }, expectedNodes: "2" }, "expectedNodes"],
    [{ policies: { api: { limits } }, expectedNodes: 2 }, "expectedNodes"],
    [{ policies: { api: { limits } }, store: memoryStore(), expectedNodes: 2 }, "expectedNodes"],
  ];
  for (const [options, field] of table) {
    assert.throws(() => createLimiter(options as never), { code: "INVALID_OPTION", field });
  }
  const limiter = createLimiter({ policies: { api: { limits } } });
  const wrong = { limits: [fixedWindow({ limit: 1, window: "1s" })], timeout: "2s" };
  assert.throws(() => limiter.setPolicy("api", wrong), { field: "policies.api.timeout" });
  assert.equal(limiter.describe("api").limits[0]?.limit, 10);
});
