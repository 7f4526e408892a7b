// Traps of invalid input: unknown options, limits and costs of zero, and unusual keys.

import assert from "node:assert/strict";
import {
  burst,
  calendarWindow,
  concurrency,
  createLimiter,
  fixedWindow,
  leakyBucket,
  memoryStore,
  slidingLog,
  slidingWindow,
  type TidegateError,
  tokenBucket,
} from "tidegate";
import { redisStore } from "tidegate/redis";
import { test } from "vitest";
import { splitId } from "../../../packages/tidegate/test/support/split-id.ts";
import { ALGORITHMS, inEveryWorld } from "./worlds.ts";

const limits = [fixedWindow({ limit: 5, window: "1h" })];

test("trap 11: an option that nothing implements is rejected as unknown at every level", () => {
  const extra = <Options extends object>(options: Options): Options => ({ ...options, extra: 1 });
  const table: Record<string, () => unknown> = {
    createLimiter: () => createLimiter(extra({ policies: { api: { limits } } })),
    "policies.api": () => createLimiter({ policies: { api: extra({ limits }) } }),
    "policies.api.overrides[0]": () => {
      return createLimiter({
        policies: { api: { limits, overrides: [extra({ key: "a", limits })] } },
      });
    },
    memoryStore: () => memoryStore(extra({})),
    redisStore: () => redisStore(extra({ url: "redis://127.0.0.1:1" })),
    tokenBucket: () => tokenBucket(extra({ capacity: 1, refill: "1/s" })),
    fixedWindow: () => fixedWindow(extra({ limit: 1, window: "1s" })),
    slidingWindow: () => slidingWindow(extra({ limit: 1, window: "1s" })),
    slidingLog: () => slidingLog(extra({ limit: 1, window: "1s" })),
    leakyBucket: () => leakyBucket(extra({ rate: "1/s", queue: 1 })),
    calendarWindow: () => calendarWindow(extra({ limit: 1, per: "day" })),
    concurrency: () => concurrency(extra({ limit: 1, ttl: "1s" })),
    burst: () => burst(extra({ rate: "1/s", upTo: "2/s", for: "1s" })),
  };

  for (const [where, call] of Object.entries(table)) {
    assert.throws(call, (error: TidegateError) => {
      assert.equal(error.code, "INVALID_OPTION", where);
      assert.ok(error.message.startsWith(`unknown option "extra" of ${where}; `), error.message);
      return true;
    });
  }
});

test("trap 22: a limit that is negative, fractional or too large is rejected, and so is an empty bucket", () => {
  assert.throws(() => tokenBucket({ capacity: 0, refill: "1/s" }), { field: "capacity" });

  for (const limit of [-1, 1.5, Number.NaN, Number.POSITIVE_INFINITY, 1e15, "5", null] as never[]) {
    const table = [
      () => tokenBucket({ capacity: limit, refill: "1/s" }),
      () => fixedWindow({ limit, window: "1s" }),
      () => slidingWindow({ limit, window: "1s" }),
      () => slidingLog({ limit, window: "1s" }),
      () => calendarWindow({ limit, per: "day" }),
      () => concurrency({ limit, ttl: "1s" }),
    ];
    for (const call of table) {
      assert.throws(call, (error: TidegateError) => {
        return error.code === "INVALID_OPTION" && /^(capacity|limit)$/.test(error.field ?? "");
      });
    }
  }
});

inEveryWorld("invalid and impossible requests", (world) => {
  test("trap 22: a cost of zero is allowed and takes nothing; one above the limit is always denied", async () => {
    for (const { name, limitOf } of ALGORITHMS) {
      const limiter = world.open({ api: { limits: [limitOf(5)] } });
      const request = { policy: "api", key: "k" };
      const calls = {
        check: (cost: number) => limiter.check({ ...request, cost }),
        peek: (cost: number) => limiter.peek({ ...request, cost }),
        named: (cost: number) => limiter.check({ ...request, cost }, { id: `${cost}` }),
        reserve: (cost: number) => limiter.reserve({ ...request, cost }),
        every: (cost: number) =>
          limiter.check([
            { ...request, cost },
            { ...request, key: "l" },
          ]),
      };

      for (const [call, ask] of Object.entries(calls)) {
        const label = `${name}, ${call}`;

        const free = await ask(0);
        assert.equal(free.allowed, true, label);
        assert.equal(free.retryAfterMs, 0, label);

        const aboveLimit = await ask(6);
        assert.equal(aboveLimit.allowed, false, label);
        assert.equal(aboveLimit.retryAfterMs, null, label);

        const { remaining } = await limiter.peek({ ...request, cost: 0 });
        assert.equal(remaining, 5, label);
      }

      await limiter.check({ ...request, cost: 5 });
      const freeWhenUsedUp = await limiter.check({ ...request, cost: 0 });
      assert.equal(freeWhenUsedUp.allowed, true, `${name}, used up`);
    }
  });

  test("trap 22: an empty key and one of 1 MB are rejected; one with NUL or newline is a key", async () => {
    const limiter = world.open({
      api: { limits },
      job: { limits: [concurrency({ limit: 1, ttl: "1m" })] },
    });

    for (const key of ["", "x".repeat(1_000_000)]) {
      const rejected = { code: "INVALID_REQUEST", field: "key" };
      await assert.rejects(limiter.check({ policy: "api", key }), rejected);
      await assert.rejects(limiter.reserve({ policy: "api", key }), rejected);
      await assert.rejects(limiter.reserve({ policy: "job", key }), rejected);
      await assert.rejects(limiter.check([{ policy: "api", key }]), {
        field: "requests[0].key",
      });
    }

    for (const key of ["\0", "\n", "a\0b\r\nc", "\0".repeat(1_024)]) {
      // An id has at most 128 characters.
      const id = key.slice(0, 128);
      const request = { policy: "api", key, id };
      assert.equal((await limiter.check(...splitId(request))).remaining, 4);
      assert.equal((await limiter.check(...splitId(request))).remaining, 4);
      assert.equal((await limiter.check([{ policy: "api", key }])).remaining, 3);

      const permit = { policy: "job", key, id };
      assert.equal((await limiter.reserve(...splitId(permit))).allowed, true);
      assert.equal((await limiter.settle(permit)).settled, true);

      await limiter.reset({ policy: "api", key });
      assert.equal((await limiter.peek({ policy: "api", key })).remaining, 5);
    }
  });
});
