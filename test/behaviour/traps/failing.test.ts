// Traps of a failing store behind a failure policy: on a real Redis that is stopped and resumed, and on a store that
// fails on command, so that a test can choose each instant.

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

const HOUR_MS = 3_600_000;
const limits = [fixedWindow({ limit: 100, window: "1h" })];
const POLICIES = {
  allow: { limits, onStoreFailure: "allow" },
  deny: { limits, onStoreFailure: "deny" },
  local: { limits, onStoreFailure: "local" },
  opener: { limits },
} as const;
/** Each of these policies is named after its `onStoreFailure`. */
const FAILURE_POLICIES = ["allow", "deny", "local"] as const;

/** Returns the remaining units, which must come from the store. */
const left = async (limiter: Limiter, request: { policy: string; key: string }) => {
  const { remaining, source } = await limiter.peek({ ...request, cost: 0 });
  assert.equal(source, "store");
  return remaining;
};

describe("a store that fails on command", () => {
  test("trap 4: a call that timed out is not retried by itself, and a retry under its id is charged once", async () => {
    for (const policy of FAILURE_POLICIES) {
      const { limiter, store, expire } = createGuardedLimiter(POLICIES);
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

      store.thaw();
      store.set("up");
      assert.equal(await left(limiter, request), 70, "late requests are charged once");

      const again = [
        await limiter.check(request, { id: "c" }),
        await limiter.check([request], { id: "e" }),
        await limiter.reserve(request, { id: "r" }),
      ];
      assert.deepEqual(
        again.map(({ remaining, source }) => ({ remaining, source })),
        [90, 80, 70].map((remaining) => ({ remaining, source: "store" })),
      );
      assert.equal(await left(limiter, request), 70, policy);
    }
  });

  test("trap 6: a cached denial comes from one decision of the store, and ends when the limit is raised", async () => {
    const { limiter, timer, goDown } = createGuardedLimiter(POLICIES);
    const request = { policy: "allow", key: "k" };
    await limiter.check({ ...request, cost: 99 });
    const told = await limiter.check({ ...request, cost: 2 });

    await timer.advanceMs(500);
    const cached: Decision = await limiter.check({ ...request, cost: 50 });
    assert.deepEqual(cached, {
      ...told,
      retryAfterMs: HOUR_MS - 500,
      resetAfterMs: HOUR_MS - 500,
      source: "cache",
    });

    await goDown();
    assert.equal((await limiter.check({ ...request, cost: 2 })).source, "cache");

    const raised = [fixedWindow({ limit: 200, window: "1h" })];
    limiter.setPolicy("allow", { limits: raised });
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
    // Until the report of the first failures is over.
    await timer.advanceMs(1_500);
    store.calls.length = 0;

    for (let second = 0; second < 3_600; second += 1) {
      for (const policy of FAILURE_POLICIES) await limiter.check({ policy, key: `k${second}` });
      await timer.advanceMs(1_000);
      assert.ok(timer.size <= 2, `${timer.size} timers: a probe, an announcement`);
    }

    // With the shortest jitter there is a probe every 250 ms, after three earlier ones.
    assert.ok(store.calls.length <= 4 * 3_600 + 3, `${store.calls.length} calls`);
    assert.deepEqual(new Set(store.calls), new Set(["ping"]));
    assert.equal(store.hanging, 0);
  });
});

describe("a Redis that is stopped", { skip: withoutRedis }, () => {
  /** Opens a limiter with its own connection, and waits until the store decides. */
  const open = async (server: RedisServer) => {
    const calls: string[] = [];
    const limiter = createLimiter({
      store: redisStore({ url: server.url }),
      telemetry: { storeCalled: (operation) => void calls.push(operation) } as InternalTelemetry,
      policies: POLICIES,
    });
    await eventually(async () => {
      assert.equal((await limiter.check({ policy: "opener", key: "k" })).source, "store");
    });
    return { limiter, calls };
  };

  test("trap 4: a request answered by the failure policy is charged once if retried under its id", async () => {
    const server = await startRedis();
    const { limiter } = await open(server);

    process.kill(server.pid, "SIGSTOP");
    const requests = FAILURE_POLICIES.map((policy) => ({ policy, key: "k", cost: 10, id: "c" }));
    const sources = { allow: "fail-open", deny: "fail-closed", local: "fallback" };
    const decisions = await limiter.checkEach(requests);
    assert.deepEqual(
      decisions.map(({ source }) => source),
      FAILURE_POLICIES.map((policy) => sources[policy]),
    );

    process.kill(server.pid, "SIGCONT");
    for (const request of requests) {
      for (let time = 0; time < 3; time += 1) {
        await eventually(async () => {
          const { source, remaining } = await limiter.check(...splitId(request));
          assert.equal(source, "store", request.policy);
          assert.equal(remaining, 90, request.policy);
        });
      }
      assert.equal(await eventually(() => left(limiter, splitId(request)[0])), 90);
    }

    await limiter.close();
    await server.stop();
  });

  test("trap 6: its denials stay in force while it is stopped, until the limit is raised", async () => {
    const server = await startRedis();
    const { limiter } = await open(server);
    for (const policy of FAILURE_POLICIES) {
      await limiter.check({ policy, key: "k", cost: 100 });
      assert.equal((await limiter.check({ policy, key: "k" })).allowed, false);
    }

    process.kill(server.pid, "SIGSTOP");
    await eventually(async () => {
      const { source } = await limiter.check({ policy: "opener", key: "k" });
      assert.equal(source, "fail-open");
      await assert.rejects(
        limiter.refund({ policy: "opener", key: "k" }),
        /unavailable .*; next probe/,
      );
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

    process.kill(server.pid, "SIGCONT");
    await eventually(async () => {
      for (const policy of FAILURE_POLICIES) {
        const { remaining, source } = await limiter.peek({ policy, key: "k", cost: 0 });
        assert.equal(remaining, 100);
        assert.equal(source, "store");
      }
    });

    await limiter.close();
    await server.stop();
  });

  test("trap 8: ever new keys while it is stopped cause no calls but probes", async () => {
    const server = await startRedis();
    const { limiter, calls } = await open(server);
    process.kill(server.pid, "SIGSTOP");
    await eventually(() =>
      assert.rejects(limiter.refund({ policy: "opener", key: "k" }), /unavailable .*; next probe/),
    );

    calls.length = 0;
    const asked = sized(20_000);
    for (let index = 0; index < asked; index += 1) {
      const policy = FAILURE_POLICIES[index % 3]!;
      const { source } = await limiter.check({ policy, key: `k${index}` });
      assert.notEqual(source, "store");
    }
    const checks = calls.filter((operation) => /^eval/.test(operation));
    assert.ok(checks.length < 100, `${checks.length} calls for ${asked} checks`);

    process.kill(server.pid, "SIGCONT");
    await eventually(async () => {
      assert.equal((await limiter.check({ policy: "opener", key: "k" })).source, "store");
    });

    await limiter.close();
    await server.stop();
  });
});
