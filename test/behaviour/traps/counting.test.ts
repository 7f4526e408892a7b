// Traps of counting: colliding keys, races, rejected requests, retried calls, rounding errors.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type Held, slidingLog, tokenBucket } from "tidegate";
import { test } from "vitest";
import { numbersOf } from "../../../packages/tidegate/test/support/numbers-of.ts";
import { ALGORITHMS, inEveryWorld } from "./worlds.ts";

const hour = (limit: number) => [fixedWindow({ limit, window: "1h" })];

/** Separators, escapes and other texts that a store might confuse when it joins them into a name. */
const PIECES = ["", "a", "b", "a:b", "a_b", "_", ":", "{a}", "}", "%7D", "\0", "\n", "\ud800", "1"];
const PAIRS = PIECES.flatMap((first) => PIECES.map((second) => first + second));
const TRICKY_TEXTS = [...new Set(PAIRS)].filter((text) => text !== "");

inEveryWorld("counting", (world) => {
  test("trap 1: keys, policies, ids and permits never collide, also if they are equal when joined", async () => {
    const job = { limits: [concurrency({ limit: 1, ttl: "1h" })] };
    const limiter = world.open({
      a: { limits: hour(9) },
      "a.b": { limits: hour(9) },
      a_b: { limits: [slidingLog({ limit: 9, window: "1h" })] },
      job,
      "job-1": job,
    });

    for (const policy of ["a", "a.b", "a_b"]) {
      // Each key has a count of its own.
      const decisions = await limiter.checkEach(
        TRICKY_TEXTS.map((key) => ({ policy, key, cost: 4 })),
      );
      assert.ok(
        decisions.every(({ remaining }) => remaining === 5),
        policy,
      );

      // Each pair of an id and a key is a request of its own.
      const named = TRICKY_TEXTS.map((text) => ({
        policy,
        key: text.slice(1) || "x",
        id: text.slice(0, 1),
      }));
      const requests = [...new Map(named.map((one) => [JSON.stringify(one), one])).values()];
      const before = await Promise.all(
        requests.map(({ key }) => limiter.peek({ policy, key, cost: 0 })),
      );
      await limiter.checkEach(requests);
      for (const [index, request] of requests.entries()) {
        const ids = requests.filter(({ key }) => key === request.key).length;
        const { remaining } = await limiter.peek({ policy, key: request.key, cost: 0 });
        const expected = Math.max(before[index]!.remaining - ids, 0);
        assert.equal(remaining, expected, JSON.stringify(request));
      }
    }

    // Each key has a permit of its own, under the same id.
    const keys = TRICKY_TEXTS.slice(0, 40);
    for (const policy of ["job", "job-1"]) {
      const permits = await Promise.all(
        keys.map((key) => limiter.reserve({ policy, key }, { id: "1" })),
      );
      assert.ok(permits.every(({ allowed }) => allowed));
      assert.equal((await limiter.settle({ policy, key: keys[0]!, id: ":1" })).settled, false);
      for (const key of keys)
        assert.equal((await limiter.settle({ policy, key, id: "1" })).settled, true);
    }
  });

  test("trap 2: every call checks and takes in one atomic step", async () => {
    for (const { name, limitOf } of ALGORITHMS) {
      const limiter = world.open({ api: { limits: [limitOf(10)] } });
      const request = { policy: "api", key: "k" };

      const answers = await Promise.all(
        Array.from({ length: 60 }, (_, index) => {
          if (index % 3 === 0) return limiter.check(request);
          if (index % 3 === 1) return limiter.reserve(request, { id: `r${index}` });
          return limiter.check([request, { policy: "api", key: `other${index}` }]);
        }),
      );

      assert.equal(answers.filter(({ allowed }) => allowed).length, 10, name);
    }
  });

  test("trap 2: every permit is checked and taken in one atomic step", async () => {
    const limiter = world.open({ job: { limits: [concurrency({ limit: 10, ttl: "1m" })] } });

    const permits = await Promise.all(
      Array.from({ length: 60 }, () => limiter.reserve({ policy: "job", key: "k" })),
    );

    assert.equal(permits.filter(({ allowed }) => allowed).length, 10);
  });

  test("trap 3: rejected requests are not counted, but an overshoot is", async () => {
    for (const { name, limitOf } of ALGORITHMS) {
      const limiter = world.open({ api: { limits: [limitOf(10)] }, other: { limits: hour(1) } });
      const request = { policy: "api", key: "k" };
      const left = async () => (await limiter.peek({ ...request, cost: 0 })).remaining;
      await limiter.check({ ...request, cost: 8 });
      await limiter.check({ policy: "other", key: "full" });

      for (let time = 0; time < 5; time += 1) {
        const tooMuch = await limiter.check({ ...request, cost: 3 });
        assert.equal(tooMuch.allowed, false);
        const aboveLimit = await limiter.check({ ...request, cost: 11 });
        assert.equal(aboveLimit.allowed, false);
        const withId = await limiter.check({ ...request, cost: 3 }, { id: `${time}` });
        assert.equal(withId.allowed, false);
        const reserved = await limiter.reserve({ ...request, cost: 3 });
        assert.equal(reserved.allowed, false);
        const listWithFullKey = await limiter.check([request, { policy: "other", key: "full" }]);
        assert.equal(listWithFullKey.allowed, false);
        assert.equal(await left(), 2, name);
      }

      const reservation = await limiter.reserve({ ...request, cost: 2 });
      await limiter.settle(reservation, 7);
      assert.equal(await left(), 0);

      await limiter.refund({ ...request, cost: 5 });
      assert.equal(await left(), 0, `${name}: 5 beyond the limit were used, and count`);
    }
  });

  test("trap 3: requests that shadow mode allows beyond its limits are neither counted nor settled", async () => {
    for (const { name, limitOf } of ALGORITHMS) {
      const limiter = world.open({ api: { limits: [limitOf(10)], shadow: true } });
      const request = { policy: "api", key: "k" };
      const left = async () => (await limiter.peek({ ...request, cost: 0 })).remaining;

      const within = await limiter.reserve({ ...request, cost: 6 });
      const beyond = await limiter.reserve({ ...request, cost: 6 });
      assert.equal(within.allowed, true, name);
      assert.equal(within.shadow, false, name);
      assert.equal(beyond.allowed, true, name);
      assert.equal(beyond.shadow, true, name);

      for (const actual of [0, 9]) {
        assert.equal((await limiter.settle(beyond, actual)).settled, false, name);
        assert.equal(await left(), 4, name);
      }

      assert.equal((await limiter.settle(within, 8)).settled, true);
      assert.equal(await left(), 2, name);
    }
  });

  test("trap 4: if one reused id fails a batch, the retry charges each request once", async () => {
    for (const { name, limitOf } of ALGORITHMS) {
      const limiter = world.open({ api: { limits: [limitOf(10)] } });
      const request = { policy: "api", key: "k", cost: 2, id: "r" };
      const a = { ...request, key: "a", id: "a" };
      const b = { ...request, key: "b", id: "b" };
      const batch = [a, request, request, { ...request, cost: 3 }, b];

      for (let time = 0; time < 2; time += 1) {
        const rejected = { code: "INVALID_REQUEST", field: "id" };
        await assert.rejects(limiter.checkEach(batch), rejected);
        for (const { policy, key } of [a, request, b]) {
          const { remaining } = await limiter.peek({ policy, key, cost: 0 });
          assert.equal(remaining, 8, `${name}: the others are decided, before it and behind it`);
        }
      }

      const answers = await limiter.checkEach([request, { ...request, key: "c" }, request, b]);
      assert.ok(answers.every(({ allowed, remaining }) => allowed && remaining === 8));
      assert.deepEqual(answers[2], answers[0], "the same id is one request per key");
    }
  });

  test("trap 4: a call whose response was lost is retried under its id, and charged once", async () => {
    let lost = false;
    const policies = {
      api: { limits: hour(100) },
      log: { limits: [slidingLog({ limit: 100, window: "1h" })] },
      job: { limits: [concurrency({ limit: 2, ttl: "1h" })] },
    };
    const limiter = world.openLossy(policies, () => lost);
    /** Loses the responses of two attempts, and returns that of the third. */
    const retryAfterLosses = async <T>(call: () => Promise<T>): Promise<T> => {
      lost = true;
      await assert.rejects(call(), { code: "STORE_UNAVAILABLE", transient: true });
      await assert.rejects(call(), { code: "STORE_UNAVAILABLE", transient: true });
      lost = false;
      return call();
    };
    /** A settlement does not reject if its response is lost. It stays pending. */
    const settleAfterLosses = async (held: Held, used?: number) => {
      lost = true;
      for (const _ of [1, 2]) assert.equal((await limiter.settle(held, used)).pending, true);
      lost = false;
      return limiter.settle(held, used);
    };

    for (const policy of ["api", "log"]) {
      const request = { policy, key: "k", cost: 10 };
      const left = async () => (await limiter.peek({ ...request, cost: 0 })).remaining;

      const checked = await retryAfterLosses(() => limiter.check(request, { id: "c" }));
      assert.equal(checked.remaining, 90);

      const list = [request, { ...request, key: "l" }];
      const listed = await retryAfterLosses(() => limiter.check(list, { id: "e" }));
      assert.equal(listed.remaining, 80);

      const reservation = await retryAfterLosses(() => limiter.reserve(request, { id: "r" }));
      assert.equal(await left(), 70);
      const settlement = await settleAfterLosses(reservation, 4);
      assert.equal(settlement.remaining, 76);

      const refunded = await retryAfterLosses(() => limiter.refund(request, { id: "b" }));
      assert.equal(refunded.remaining, 86);
    }

    const permit = await retryAfterLosses(() =>
      limiter.reserve({ policy: "job", key: "k" }, { id: "p" }),
    );
    assert.equal((await limiter.peek({ policy: "job", key: "k" })).remaining, 1);
    await retryAfterLosses(() => limiter.extend(permit));
    assert.equal((await settleAfterLosses(permit)).settled, false, "it is released already");
    assert.equal((await limiter.peek({ policy: "job", key: "k" })).remaining, 2);
  });

  test("trap 19: high rates and large costs do not drift", async () => {
    const limits = [
      tokenBucket({ capacity: 1_000_000_000, refill: "1000000000/1h" }),
      tokenBucket({ capacity: 900_000_000, refill: "999983/s" }),
      fixedWindow({ limit: 1_000_000_000, window: "1h" }),
      slidingLog({ limit: 1_000_000, window: "1h" }),
    ];
    for (const limit of limits) {
      const limiter = world.open({ api: { limits: [limit] } });
      const request = { policy: "api", key: "k" };

      let used = 0;
      for (let turn = 1; turn <= 60; turn += 1) {
        // Uneven costs of up to a hundredth of the limit.
        const cost = Math.floor(((numbersOf(limit).limit / 100) * ((turn * 7) % 13)) / 13) + 1;
        if (turn % 3 === 0) {
          const actual = Math.floor(cost / turn);
          await limiter.settle(await limiter.reserve({ ...request, cost }), actual);
          used += actual;
        } else {
          assert.equal((await limiter.check({ ...request, cost })).allowed, true);
          used += cost;
        }
        if (turn % 5 === 0) {
          await limiter.refund({ ...request, cost: 1 });
          used -= 1;
        }
      }

      const { remaining } = await limiter.peek({ ...request, cost: 0 });
      // A fraction of a microsecond of a bucket's time is not given back.
      const slack = limit.algorithm === "token-bucket" && numbersOf(limit).partUs > 0 ? 1 : 0;
      const off = numbersOf(limit).limit - used - remaining;
      assert.ok(off >= 0 && off <= slack, `${off} units off, ${numbersOf(limit).rule}`);
    }
  });
});
