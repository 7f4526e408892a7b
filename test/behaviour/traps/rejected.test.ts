// Traps of unusual input: unknown options, impossible limits and costs, and strange keys.
//
// A trap is a mistake that other rate limiters have made; test/README.md lists them by number. Such input must be
// rejected with a clear error or handled exactly, and never be ignored. The tests of requests run in two "worlds", in
// memory and on a real Redis.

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

const LIMIT = 5;
const LONG_KEY_LENGTH = 1_024;
const MAX_ID_LENGTH = 128;

const limits = [fixedWindow({ limit: LIMIT, window: "1h" })];
const POLICIES = { api: { limits }, job: { limits: [concurrency({ limit: 1, ttl: "1m" })] } };

test("trap 11: an option that nothing implements is rejected as unknown at every level", () => {
  const withUnknownOption = <Options extends object>(options: Options): Options => ({
    ...options,
    extra: 1,
  });
  // By the name that the error must give to the place of the option.
  const callsByPlace: Record<string, () => unknown> = {
    createLimiter: () => createLimiter(withUnknownOption({ policies: { api: { limits } } })),
    "policies.api": () => createLimiter({ policies: { api: withUnknownOption({ limits }) } }),
    "policies.api.overrides[0]": () => {
      return createLimiter({
        policies: { api: { limits, overrides: [withUnknownOption({ key: "a", limits })] } },
      });
    },
    memoryStore: () => memoryStore(withUnknownOption({})),
    redisStore: () => redisStore(withUnknownOption({ url: "redis://127.0.0.1:1" })),
    tokenBucket: () => tokenBucket(withUnknownOption({ capacity: 1, refill: "1/s" })),
    fixedWindow: () => fixedWindow(withUnknownOption({ limit: 1, window: "1s" })),
    slidingWindow: () => slidingWindow(withUnknownOption({ limit: 1, window: "1s" })),
    slidingLog: () => slidingLog(withUnknownOption({ limit: 1, window: "1s" })),
    leakyBucket: () => leakyBucket(withUnknownOption({ rate: "1/s", queue: 1 })),
    calendarWindow: () => calendarWindow(withUnknownOption({ limit: 1, per: "day" })),
    concurrency: () => concurrency(withUnknownOption({ limit: 1, ttl: "1s" })),
    burst: () => burst(withUnknownOption({ rate: "1/s", upTo: "2/s", for: "1s" })),
  };

  for (const [where, call] of Object.entries(callsByPlace)) {
    assert.throws(call, (error: TidegateError) => {
      assert.equal(error.code, "INVALID_OPTION", where);
      assert.ok(error.message.startsWith(`unknown option "extra" of ${where}; `), error.message);
      return true;
    });
  }
});

test("trap 22: a bucket without capacity is rejected", () => {
  assert.throws(() => tokenBucket({ capacity: 0, refill: "1/s" }), { field: "capacity" });
});

test("trap 22: a limit that is negative, fractional, too large or no number is rejected", () => {
  const invalidLimits = [-1, 1.5, Number.NaN, Number.POSITIVE_INFINITY, 1e15, "5", null] as never[];

  for (const limit of invalidLimits) {
    const constructors = [
      () => tokenBucket({ capacity: limit, refill: "1/s" }),
      () => fixedWindow({ limit, window: "1s" }),
      () => slidingWindow({ limit, window: "1s" }),
      () => slidingLog({ limit, window: "1s" }),
      () => calendarWindow({ limit, per: "day" }),
      () => concurrency({ limit, ttl: "1s" }),
    ];
    for (const call of constructors) {
      assert.throws(call, (error: TidegateError) => {
        return error.code === "INVALID_OPTION" && /^(capacity|limit)$/.test(error.field ?? "");
      });
    }
  }
});

inEveryWorld("invalid and impossible requests", (world) => {
  test("trap 22: a cost of zero is allowed and takes nothing; one above the limit is always denied", async () => {
    for (const { name, limitOf } of ALGORITHMS) {
      const limiter = world.open({ api: { limits: [limitOf(LIMIT)] } });
      const request = { policy: "api", key: "k" };
      const calls = {
        check: (cost: number) => limiter.check({ ...request, cost }),
        peek: (cost: number) => limiter.peek({ ...request, cost }),
        "check with an id": (cost: number) =>
          limiter.check({ ...request, cost }, { id: `${cost}` }),
        reserve: (cost: number) => limiter.reserve({ ...request, cost }),
        "check of a list": (cost: number) =>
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

        const aboveLimit = await ask(LIMIT + 1);
        assert.equal(aboveLimit.allowed, false, label);
        assert.equal(aboveLimit.retryAfterMs, null, label);

        const { remaining } = await limiter.peek({ ...request, cost: 0 });
        assert.equal(remaining, LIMIT, label);
      }

      await limiter.check({ ...request, cost: LIMIT });
      const freeWhenUsedUp = await limiter.check({ ...request, cost: 0 });
      assert.equal(freeWhenUsedUp.allowed, true, `${name}, used up`);
    }
  });

  test("trap 22: an empty key and one of 1 MB are rejected", async () => {
    const limiter = world.open(POLICIES);

    for (const key of ["", "x".repeat(1_000_000)]) {
      const rejected = { code: "INVALID_REQUEST", field: "key" };
      await assert.rejects(limiter.check({ policy: "api", key }), rejected);
      await assert.rejects(limiter.reserve({ policy: "api", key }), rejected);
      await assert.rejects(limiter.reserve({ policy: "job", key }), rejected);
      await assert.rejects(limiter.check([{ policy: "api", key }]), {
        field: "requests[0].key",
      });
    }
  });

  test("trap 22: a key or an id with NUL or newline works like any other", async () => {
    const limiter = world.open(POLICIES);

    for (const key of ["\0", "\n", "a\0b\r\nc", "\0".repeat(LONG_KEY_LENGTH)]) {
      const id = key.slice(0, MAX_ID_LENGTH);
      const request = { policy: "api", key, id };

      // The repeated id is charged once, and the check without an id again.
      assert.equal((await limiter.check(...splitId(request))).remaining, LIMIT - 1);
      assert.equal((await limiter.check(...splitId(request))).remaining, LIMIT - 1);
      assert.equal((await limiter.check([{ policy: "api", key }])).remaining, LIMIT - 2);

      const permit = { policy: "job", key, id };
      assert.equal((await limiter.reserve(...splitId(permit))).allowed, true);
      assert.equal((await limiter.settle(permit)).settled, true);

      await limiter.reset({ policy: "api", key });
      assert.equal((await limiter.peek({ policy: "api", key })).remaining, LIMIT);
    }
  });
});
