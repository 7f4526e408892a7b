// Traps of a failing store. A trap is a mistake that other rate limiters have made; test/README.md lists them by
// number.
//
// If the store gives no answer, the policy's `onStoreFailure` decides. After several failures the circuit opens:
// checks no longer reach the store, and only probes test whether it is back. The first suite has a fake store and a
// manual clock that starts at a full hour. The second freezes a real Redis.

import assert from "node:assert/strict";
import { createLimiter, type Decision, fixedWindow, type Limiter } from "tidegate";
import type { InternalTelemetry } from "tidegate/internal";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { sized } from "tidegate-test-support/size";
import { describe, test } from "vitest";
import {
  brief,
  createGuardedLimiter,
} from "../../../packages/tidegate/test/coordination/central/guarded-limiter.ts";
import { settled } from "../../../packages/tidegate/test/support/manual-timer.ts";
import { splitId } from "../../../packages/tidegate/test/support/split-id.ts";

const HOUR_SECONDS = 3_600;
const HOUR_MS = HOUR_SECONDS * 1_000;
const limits = [fixedWindow({ limit: 100, window: "1h" })];
const POLICIES = {
  allow: { limits, onStoreFailure: "allow" },
  deny: { limits, onStoreFailure: "deny" },
  local: { limits, onStoreFailure: "local" },
  // Opens the circuit and tests the connection, without touching the counts of the others.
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

const OPENER = { policy: "opener", key: "k" };

const freeze = (server: RedisServer) => process.kill(server.pid, "SIGSTOP");
const thaw = (server: RedisServer) => process.kill(server.pid, "SIGCONT");

function waitUntilStoreDecides(limiter: Limiter): Promise<void> {
  return eventually(async () => assert.equal((await limiter.check(OPENER)).source, "store"));
}

/** A refund rejects in an outage. Its error names the next probe only if the circuit is open. */
function assertCircuitIsOpen(limiter: Limiter): Promise<void> {
  return assert.rejects(limiter.refund(OPENER), /unavailable .*; next probe/);
}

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

describe("a Redis that is stopped", { skip: withoutRedis }, () => {
  /** Opens a limiter with its own connection, and waits until the store decides. */
  const openConnected = async (server: RedisServer) => {
    const calls: string[] = [];
    const limiter = createLimiter({
      store: redisStore({ url: server.url }),
      telemetry: { storeCalled: (operation) => void calls.push(operation) } as InternalTelemetry,
      policies: POLICIES,
    });
    await waitUntilStoreDecides(limiter);
    return { limiter, calls };
  };

  test("trap 4: a request answered by the failure policy is charged once if retried under its id", async () => {
    const server = await startRedis();
    const { limiter } = await openConnected(server);

    freeze(server);
    const requests = FAILURE_POLICIES.map((policy) => ({ policy, key: "k", cost: 10, id: "c" }));
    const sources = { allow: "fail-open", deny: "fail-closed", local: "fallback" };
    const decisions = await limiter.checkEach(requests);
    assert.deepEqual(
      decisions.map(({ source }) => source),
      FAILURE_POLICIES.map((policy) => sources[policy]),
    );

    thaw(server);
    for (const request of requests) {
      for (let time = 0; time < 3; time += 1) {
        await eventually(async () => {
          const { source, remaining } = await limiter.check(...splitId(request));
          assert.equal(source, "store", request.policy);
          assert.equal(remaining, 90, request.policy);
        });
      }
      assert.equal(await eventually(() => unitsLeft(limiter, splitId(request)[0])), 90);
    }

    await limiter.close();
    await server.stop();
  });

  test("trap 6: its denials stay in force while it is stopped, until the limit is raised", async () => {
    const server = await startRedis();
    const { limiter } = await openConnected(server);
    for (const policy of FAILURE_POLICIES) {
      await limiter.check({ policy, key: "k", cost: 100 });
      assert.equal((await limiter.check({ policy, key: "k" })).allowed, false);
    }

    freeze(server);
    await eventually(async () => {
      const { source } = await limiter.check(OPENER);
      assert.equal(source, "fail-open");
      await assertCircuitIsOpen(limiter);
    });

    for (const policy of FAILURE_POLICIES) {
      const decision = await limiter.check({ policy, key: "k" });
      assert.partialDeepStrictEqual(decision, { allowed: false, source: "cache", limit: 100 });
      limiter.setPolicy(policy, {
        limits: [fixedWindow({ limit: 200, window: "1h" })],
        onStoreFailure: "allow",
      });
      assert.equal((await limiter.check({ policy, key: "k" })).source, "fail-open");
    }

    thaw(server);
    await eventually(async () => {
      for (const policy of FAILURE_POLICIES) {
        const { remaining, source } = await limiter.peek({ policy, key: "k", cost: 0 });
        // Of the raised limit of 200, only the first 100 units were counted.
        assert.equal(remaining, 100);
        assert.equal(source, "store");
      }
    });

    await limiter.close();
    await server.stop();
  });

  test("trap 8: ever new keys while it is stopped cause no calls but probes", async () => {
    const server = await startRedis();
    const { limiter, calls } = await openConnected(server);
    freeze(server);
    await eventually(() => assertCircuitIsOpen(limiter));

    calls.length = 0;
    const checkCount = sized(20_000);
    for (let index = 0; index < checkCount; index += 1) {
      const policy = FAILURE_POLICIES[index % 3]!;
      const { source } = await limiter.check({ policy, key: `k${index}` });
      assert.notEqual(source, "store");
    }
    const scriptCalls = calls.filter((operation) => /^eval/.test(operation));
    assert.ok(scriptCalls.length < 100, `${scriptCalls.length} calls for ${checkCount} checks`);

    thaw(server);
    await waitUntilStoreDecides(limiter);

    await limiter.close();
    await server.stop();
  });
});
