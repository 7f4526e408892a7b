// A candidate counts as if it were enforced, and changes no decision.

import assert from "node:assert/strict";
import { test } from "node:test";
import { concurrency, createLimiter, type Limiter, tokenBucket } from "tidegate";
import { ALGORITHMS, inEveryWorld } from "../traps/worlds.ts";

const bucket = (capacity: number) => [tokenBucket({ capacity, refill: "1/d" })];
const request = { policy: "api", key: "a" };
const left = async (limiter: Limiter) => (await limiter.peek(request)).candidate?.remaining;

inEveryWorld("candidates", (world) => {
  for (const { name, limitOf } of ALGORITHMS) {
    test(`a stricter or more generous candidate has the state of an enforced limit: ${name}`, async (context) => {
      for (const size of [4, 20]) {
        const [limits, candidate] = [[limitOf(10)], [limitOf(size)]];
        const all = [{ limits, candidate }, { limits }, { limits: candidate }].map((api) =>
          world.open({ api }),
        );
        context.after(() => Promise.all(all.map((limiter) => limiter.close())));
        for (const cost of [3, 3, 1, 6, 2, 9, 4]) {
          const [both, enforced] = await Promise.all(
            all.map((limiter) => limiter.check({ ...request, cost })),
          );
          assert.deepEqual(both, enforced);
          assert.deepEqual((await all[0]!.peek(request)).candidate, await all[2]!.peek(request));
          await world.pass(2_000);
        }
      }
    });
  }

  test("every kind of call counts for the candidate", async (context) => {
    const limiter = world.open({
      api: { limits: bucket(100), candidate: bucket(50) },
      small: { limits: bucket(1) },
    });
    context.after(() => limiter.close());
    const every = () => limiter.check([request, { policy: "small", key: "a" }]);
    const steps: [() => unknown, number][] = [
      [() => limiter.check(request), 49],
      [() => limiter.checkEach([request, request]), 47],
      [every, 46],
      [every, 46],
      [() => limiter.schedule(request), 45],
      [async () => limiter.settle(await limiter.reserve({ ...request, cost: 20 }), 5), 40],
      [() => limiter.refund({ ...request, cost: 2 }), 42],
      [() => limiter.reset(request), 50],
    ];
    for (const [call, remaining] of steps) {
      await call();
      assert.equal(await left(limiter), remaining, String(call));
    }
  });

  test("a candidate holds the permits that callers hold", async (context) => {
    const permits = (limit: number) => [concurrency({ limit, ttl: "1m" })];
    const limiter = world.open({ api: { limits: permits(1), candidate: permits(5) } });
    context.after(() => limiter.close());
    const permit = await limiter.reserve(request);
    assert.equal((await limiter.reserve(request)).allowed, false);
    assert.equal(await left(limiter), 4);
    await limiter.settle(permit);
    assert.equal(await left(limiter), 5);
    assert.partialDeepStrictEqual(await limiter.schedule(request, () => left(limiter)), {
      value: 4,
    });
  });
});

test("keys with an override have no candidate, and a policy takes its candidate along", async () => {
  const keys: string[] = [];
  const api = {
    limits: bucket(9),
    candidate: bucket(1),
    overrides: [{ key: "vip*", unlimited: true }],
  };
  const limiter = createLimiter({
    policies: { api },
    telemetry: { candidateDecided: ({ key }) => keys.push(key) },
  });
  for (const key of ["a", "vip1"]) await limiter.check({ policy: "api", key });
  assert.deepEqual(keys, ["a"]);
  assert.equal((await limiter.peek({ policy: "api", key: "vip1" })).override, "vip*");
  await assert.rejects(limiter.check({ policy: "api~candidate" as string, key: "a" }), {
    code: "UNKNOWN_POLICY",
  });
  limiter.deletePolicy("api");
  await assert.rejects(limiter.check(request), { code: "UNKNOWN_POLICY" });
  limiter.setPolicy("api", { limits: bucket(9) });
  assert.equal(await left(limiter), undefined);
});

test("checkNow counts for the candidate, and a list without permits holds those of a candidate", async () => {
  const candidate = [...bucket(50), concurrency({ limit: 2, ttl: "1h" })];
  const limiter = createLimiter({ policies: { api: { limits: bucket(100), candidate } } });
  const lefts = async () =>
    (await limiter.peek(request)).candidate?.limits.map(({ remaining }) => remaining);
  limiter.checkNow(request);
  assert.partialDeepStrictEqual(await limiter.schedule([request], lefts), { value: [48, 1] });
  assert.deepEqual(await lefts(), [48, 2]);
});
