// Redis drops a check that reaches it after its timeout. Both sides have manual clocks. The first tests call the store,
// and the last ones a limiter.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow } from "tidegate";
import { shareStore, wrapStore } from "tidegate/internal";
import { openManualRedis, setRedisClock } from "tidegate-test-support/manual-redis";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { afterAll, beforeAll, describe, test } from "vitest";
import { ARRIVED_LATE } from "../../../packages/tidegate/src/errors.ts";
import { createPolicy } from "../../../packages/tidegate/src/policy/policy.ts";
import { adaptSend } from "../../../packages/tidegate/src/stores/redis/clients/any-client.ts";
import { createManualClock } from "../../../packages/tidegate/test/support/manual-clock.ts";
import {
  createManualTimer,
  settled,
} from "../../../packages/tidegate/test/support/manual-timer.ts";
import { AGES } from "./contract-policies.ts";
import { partOf, policyOf } from "./every-store.ts";

const START_US = Date.UTC(2026, 2, 1) * 1_000;
const HOUR_MS = 3_600_000;
const limits = [fixedWindow({ limit: 100, window: AGES })];
const part = partOf(policyOf(limits, { timeout: "50ms", onStoreFailure: "deny" }), 1);

describe("a call that reaches Redis late", { skip: withoutRedis }, () => {
  let server: RedisServer;
  beforeAll(async () => {
    server = await startRedis();
  });
  afterAll(() => server.stop());

  /** Opens a store that has had one reply, and so has 99 units left. Each later call takes `delayMs` to arrive. */
  async function open() {
    const state = { nowUs: START_US, redisAheadMs: 0, delayMs: 0, calls: 0 };
    await server.client.flushdb();

    const send = async (name: string, args: string[]) => {
      if (name === "EVALSHA") {
        state.calls += 1;
        state.nowUs += 1_000 * state.delayMs;
        await setRedisClock(server, state.nowUs + 1_000 * state.redisAheadMs, 0);
      }
      return server.client.call(name, ...args);
    };
    const clock = { now: () => state.nowUs };
    const store = openManualRedis(server, clock, "late", undefined, adaptSend(send));
    store.dropLateCalls(({ onStoreFailure }) => onStoreFailure === "deny");

    const remainingAfterCheck = async () => (await store.check(part)).remaining;
    assert.equal(await remainingAfterCheck(), 99);
    state.calls = 0;
    return { store, state, remainingAfterCheck };
  }

  test("is dropped after its timeout, and not before", async () => {
    const { state, remainingAfterCheck } = await open();
    state.delayMs = 51;
    await assert.rejects(remainingAfterCheck, ARRIVED_LATE);

    state.delayMs = 0;
    assert.equal(await remainingAfterCheck(), 99 - 1);
    state.delayMs = 50;
    assert.equal(await remainingAfterCheck(), 99 - 2);
  });

  test("runs if Redis is steadily slow", async () => {
    const { state, remainingAfterCheck } = await open();
    state.delayMs = 500;
    await assert.rejects(remainingAfterCheck, ARRIVED_LATE);

    for (const remaining of [98, 97, 96]) assert.equal(await remainingAfterCheck(), remaining);
  });

  test("runs if it records something that has happened", async () => {
    const { store, state } = await open();
    const onCredit = { ...part, policy: { ...part.policy, takesCredit: true } };

    state.delayMs = 1_000;
    const charge = await store.run({ kind: "take", parts: [part], chargeDenied: true });
    state.delayMs = 2_000;
    const payment = await store.check(onCredit);
    state.delayMs = 3_000;
    const refund = await store.run({ kind: "give", part, takenAt: Number.POSITIVE_INFINITY });

    const remaining = [charge.decision, payment, refund.decision].map((d) => d.remaining);
    assert.deepEqual(remaining, [98, 97, 98]);
  });

  test("runs if its policy needs no deadline", async () => {
    const { store, state } = await open();
    state.delayMs = 1_000;

    const decision = await store.check(partOf(policyOf(limits, { onStoreFailure: "allow" }), 1));

    assert.equal(decision.remaining, 98);
  });

  test("a step of either clock costs one more round trip at most", async () => {
    for (const stepMs of [HOUR_MS, -HOUR_MS]) {
      for (const isOurClock of [true, false]) {
        const { state, remainingAfterCheck } = await open();
        if (isOurClock) state.nowUs -= 1_000 * stepMs;
        state.redisAheadMs = stepMs;

        for (const remaining of [98, 97]) assert.equal(await remainingAfterCheck(), remaining);
        assert.equal(state.calls, stepMs > 0 ? 3 : 2);
      }
    }
  });

  test("shards with different clocks cost one more round trip a minute", async () => {
    const { state, remainingAfterCheck } = await open();

    for (let minute = 0; minute < 2; minute += 1) {
      for (let call = 0; call < 10; call += 1) {
        state.redisAheadMs = call % 2 === 0 ? 1_000 : 0;
        await remainingAfterCheck();
      }
      state.nowUs += 60_000_000;
    }

    assert.equal(state.calls, 20 + 2);
    assert.equal(await remainingAfterCheck(), 99 - 21);
  });

  /** Opens a limiter whose checks time out while Redis is paused. It runs their calls at `resume()`. */
  async function timeOutTwoChecks(onStoreFailure: "deny" | "allow" | "local", secondId?: string) {
    const clock = createManualClock();
    const timer = createManualTimer(clock);
    const paused = Promise.withResolvers<void>();
    let pause: Promise<void> | undefined;
    let isClosed = false;
    await server.client.flushdb();

    const send = async (name: string, args: string[]) => {
      if (isClosed) throw new Error("the connection is closed");
      await pause;
      void setRedisClock(server, clock.now(), 0);
      return server.client.call(name, ...args);
    };
    const close = () => {
      isClosed = true;
    };
    const remote = openManualRedis(server, clock, "late", undefined, { ...adaptSend(send), close });
    const limiter = createLimiter({
      store: wrapStore(shareStore(remote)),
      policies: { api: { limits, onStoreFailure, timeout: "50ms" } },
      clock,
      // As in the service, the calls of all policies then get a deadline.
      internal: { timer, maxQueueMs: 0 },
      telemetry: { onWarning() {} },
    });
    const request = { policy: "api", key: "k" } as const;
    assert.equal((await limiter.peek(request)).source, "store");

    pause = paused.promise;
    const checks = Promise.all([limiter.check(request), limiter.check(request, { id: secondId })]);
    await settled();
    await timer.advanceMs(100);
    for (const { source } of await checks) assert.notEqual(source, "store");

    /** Reads the count through another connection. */
    async function readCharged(): Promise<number> {
      const unit = { policy: createPolicy("api", { limits }), key: "k", cost: 0 };
      return 100 - (await openManualRedis(server, clock, "late").peek(unit)).remaining;
    }
    return { limiter, request, resume: paused.resolve, readCharged };
  }

  for (const [onStoreFailure, charged] of [
    ["deny", 0],
    ["allow", 2],
    ["local", 2],
  ] as const) {
    test(`is charged only if its request was served: ${onStoreFailure}`, async () => {
      const { limiter, request, resume, readCharged } = await timeOutTwoChecks(onStoreFailure, "a");
      resume();

      // The first read follows the late calls, and the second follows their repetition.
      await limiter.usage(request);
      await limiter.usage(request);
      assert.equal(await readCharged(), charged);
      await limiter.close();
    });

    test(`is charged in the same way if its limiter is closing: ${onStoreFailure}`, async () => {
      const { limiter, resume, readCharged } = await timeOutTwoChecks(onStoreFailure);
      const closed = limiter.close();
      await settled();
      resume();

      await closed;
      assert.equal(await readCharged(), charged);
    });
  }
});
