// Traps of a failing store. A trap is a mistake that other rate limiters have made; test/README.md lists them by
// number.
//
// If the store gives no answer, the policy's `onStoreFailure` decides. After several failures the circuit opens:
// checks no longer reach the store, and only probes test whether it is back. These tests have a fake store, and a
// manual clock that starts at a full hour. The suite in store-faults freezes real stores.

import assert from "node:assert/strict";
import { type Decision, fixedWindow, type Limiter } from "tidegate";
import { describe, test } from "vitest";
import {
  brief,
  createGuardedLimiter,
} from "../../../packages/tidegate/test/coordination/central/guarded-limiter.ts";
import { settled } from "../../../packages/tidegate/test/support/manual-timer.ts";

const HOUR_SECONDS = 3_600;
const HOUR_MS = HOUR_SECONDS * 1_000;
const limits = [fixedWindow({ limit: 100, window: "1h" })];
const POLICIES = {
  allow: { limits, onStoreFailure: "allow" },
  deny: { limits, onStoreFailure: "deny" },
  local: { limits, onStoreFailure: "local" },
  // Opens the circuit, without touching the counts of the others.
  opener: { limits, onStoreFailure: "allow" },
} as const;
/** Each of these policies is named after its `onStoreFailure`. */
const FAILURE_POLICIES = ["allow", "deny", "local"] as const;

/** Returns the remaining units, which must come from the store. */
const unitsLeft = async (limiter: Limiter, request: { policy: string; key: string }) => {
  const { remaining, source } = await limiter.peek({ ...request, cost: 0 });
  assert.equal(source, "store");
  return remaining;
};

describe("a store that fails on command", () => {
  test("trap 4: a call that timed out is not retried by itself, and a retry under its id is charged once", async () => {
    for (const policy of FAILURE_POLICIES) {
      const { limiter, store, expire } = createGuardedLimiter(POLICIES);
      // Let the limiter finish its start, so that only the calls below are recorded.
      await settled();
      store.set("hung");
      store.calls.length = 0;
      const request = { policy, key: "k", cost: 10 };

      const calls = [
        limiter.check(request, { id: "c" }),
        limiter.check([request], { id: "e" }),
        limiter.reserve(request, { id: "r" }),
      ];
      await expire();
      await Promise.all(calls);
      assert.deepEqual(store.calls, ["take", "take", "take"], policy);

      // The hanging calls now reach the store, and take 3 × 10 of the 100 units.
      store.thaw();
      store.set("up");
      assert.equal(await unitsLeft(limiter, request), 70, "late requests are charged once");

      // Each retry gets the decision of its first attempt.
      const retries = [
        await limiter.check(request, { id: "c" }),
        await limiter.check([request], { id: "e" }),
        await limiter.reserve(request, { id: "r" }),
      ];
      assert.deepEqual(
        retries.map(({ remaining, source }) => ({ remaining, source })),
        [90, 80, 70].map((remaining) => ({ remaining, source: "store" })),
      );
      assert.equal(await unitsLeft(limiter, request), 70, policy);
    }
  });

  test("trap 6: a cached denial comes from one decision of the store, and ends when the limit is raised", async () => {
    const { limiter, timer, goDown } = createGuardedLimiter(POLICIES);
    const request = { policy: "allow", key: "k" };
    await limiter.check({ ...request, cost: 99 });
    const denial = await limiter.check({ ...request, cost: 2 });

    await timer.advanceMs(500);
    const cached: Decision = await limiter.check({ ...request, cost: 50 });
    assert.deepEqual(cached, {
      ...denial,
      retryAfterMs: HOUR_MS - 500,
      resetAfterMs: HOUR_MS - 500,
      source: "cache",
    });

    await goDown();
    assert.equal((await limiter.check({ ...request, cost: 2 })).source, "cache");

    const raised = [fixedWindow({ limit: 200, window: "1h" })];
    limiter.setPolicy("allow", { limits: raised, onStoreFailure: "allow" });
    assert.deepEqual(brief(await limiter.check({ ...request, cost: 2 })), {
      allowed: true,
      remaining: 200,
      retryAfterMs: 0,
      source: "fail-open",
    });
  });

  test("trap 8: an outage of an hour with ever new keys costs one probe per backoff step, and no memory", {
    tags: "long",
  }, async () => {
    const { limiter, store, timer, goDown } = createGuardedLimiter(POLICIES);
    await goDown();
    // Wait until the first failures have been reported.
    await timer.advanceMs(1_500);
    store.calls.length = 0;

    for (let second = 0; second < HOUR_SECONDS; second += 1) {
      for (const policy of FAILURE_POLICIES) await limiter.check({ policy, key: `k${second}` });
      await timer.advanceMs(1_000);
      assert.ok(timer.size <= 2, `${timer.size} timers: a probe, an announcement`);
    }

    // With the shortest jitter there is a probe every 250 ms, after three earlier ones.
    assert.ok(store.calls.length <= 4 * HOUR_SECONDS + 3, `${store.calls.length} calls`);
    assert.deepEqual(new Set(store.calls), new Set(["ping"]));
    assert.equal(store.hanging, 0);
  });
});
