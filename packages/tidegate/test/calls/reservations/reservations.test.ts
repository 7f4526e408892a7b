// reserve, settle and refund: the final charge, whatever happens between the estimate and the actual cost.

import assert from "node:assert/strict";
import {
  calendarWindow,
  fixedWindow,
  type Limit,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { test } from "vitest";
import { numbersOf } from "../../support/numbers-of.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const a = { policy: "api", key: "a" };

function create(...limits: Limit[]) {
  const fixture = createTestLimiter({ api: { limits } });
  const left = async () => (await fixture.limiter.peek({ ...a, cost: 0 })).remaining;
  return { ...fixture, left };
}

/** Limits of 100 that give nothing back for an hour at least. */
const HUNDREDS = [
  fixedWindow({ limit: 100, window: "2h" }),
  slidingWindow({ limit: 100, window: "2h" }),
  slidingLog({ limit: 100, window: "2h" }),
  tokenBucket({ capacity: 100, refill: "100/100d" }),
  tokenBucket({ capacity: 100, refill: "97/100d" }),
  calendarWindow({ limit: 100, per: "day" }),
];

test("settling replaces the estimate with a smaller, equal or larger cost", async () => {
  for (const limit of HUNDREDS) {
    for (const actual of [0, 13, 40, 70]) {
      const { limiter, clock, left } = create(limit);
      await limiter.check({ ...a, cost: 10 });
      clock.advanceMs(1);
      const reservation = await limiter.reserve({ ...a, cost: 40 }, { ttl: "10m" });
      assert.partialDeepStrictEqual(reservation, { allowed: true, ttlMs: 600_000 });
      assert.deepEqual(reservation.requests, [{ ...a, cost: 40 }]);
      assert.equal(await left(), 50);

      clock.advanceMs(1);
      await limiter.check({ ...a, cost: 10 });
      clock.advanceMs(1_000);
      const settlement = await limiter.settle(reservation, actual);

      // The two checks have left 80.
      assert.partialDeepStrictEqual(settlement, { settled: true, allowed: true });
      assert.equal(settlement.remaining, 80 - actual, `${numbersOf(limit).rule}, ${actual}`);
      assert.equal(await left(), 80 - actual);
    }
  }
});

test("a check with an id can be settled, and its units refunded", async () => {
  const { limiter, clock, left } = create(tokenBucket({ capacity: 10, refill: "10/s" }));
  const first = await limiter.check({ ...a, cost: 5 }, { id: "first" });
  await limiter.check([{ ...a, cost: 5 }], { id: "second" });
  assert.equal(first.allowed, true);
  assert.equal(await left(), 0);

  assert.equal((await limiter.settle({ ...a, id: "first" }, 0)).settled, true);
  clock.advanceMs(500);
  assert.equal((await limiter.check({ ...a, cost: 10 })).allowed, true, "all has returned");

  const settlement = await limiter.settle({ ...a, id: "second" }, 0);
  assert.partialDeepStrictEqual(settlement, { settled: true, remaining: 0 });
});

test("settling again changes nothing, and reports that it is settled", async () => {
  for (const limit of HUNDREDS) {
    const { limiter, left } = create(limit);
    const reservation = await limiter.reserve({ ...a, cost: 40 });
    assert.equal((await limiter.settle(reservation, 10)).settled, true);
    await limiter.check({ ...a, cost: 5 });

    for (const actual of [10, 0, 100]) {
      const again = await limiter.settle(reservation, actual);
      assert.partialDeepStrictEqual(
        again,
        { settled: true, remaining: 85 },
        `${numbersOf(limit).rule}, ${actual}`,
      );
    }
    assert.equal(await left(), 85);
  }
});

test("an unsettled reservation counts in full after its ttl", async () => {
  const { limiter, clock, left } = create(fixedWindow({ limit: 100, window: "1h" }));
  const late = await limiter.reserve({ ...a, cost: 40 }, { ttl: "1m" });
  const soon = await limiter.reserve({ ...a, cost: 40 }, { ttl: "60001ms" });

  clock.advanceMs(60_000);
  const settlement = await limiter.settle(late, 0);
  assert.partialDeepStrictEqual(settlement, { settled: false, remaining: 20 });
  assert.equal((await limiter.settle(soon, 0)).settled, true);
  assert.equal(await left(), 60);

  assert.equal((await limiter.settle({ ...a, id: "never" }, 7)).settled, false);
  assert.equal(await left(), 60);
});

test("the default ttl is a minute, and it can be up to a day", async () => {
  const { limiter } = create(fixedWindow({ limit: 100, window: "1h" }));
  const ttlMs = async (ttl?: string) => {
    return (await limiter.reserve(a, { ttl })).ttlMs;
  };

  assert.equal(await ttlMs(), 60_000);
  assert.equal(await ttlMs("30s"), 30_000);
  assert.equal(await ttlMs("5ms"), 5);
  assert.equal(await ttlMs("1d"), 86_400_000);

  for (const ttl of ["", "soon", "25h", 0, -5, "1.5ms", null, {}] as never[]) {
    await assert.rejects(limiter.reserve(a, { ttl }), {
      code: "INVALID_REQUEST",
      field: "ttl",
      message: /^ttl must be a duration such as "30s", of at most 1d, got /,
    });
  }
});

test("a denied reservation takes nothing and cannot be settled", async () => {
  const { limiter, left } = create(fixedWindow({ limit: 100, window: "1h" }));
  const denied = await limiter.reserve({ ...a, cost: 101 });
  assert.partialDeepStrictEqual(denied, { allowed: false, retryAfterMs: null });

  for (const actual of [0, 50]) {
    assert.equal((await limiter.settle(denied, actual)).settled, false);
  }
  assert.equal(await left(), 100);
});

test("unused units of a reservation do not return after its window", async () => {
  for (const limit of [
    fixedWindow({ limit: 100, window: "1m" }),
    slidingWindow({ limit: 100, window: "30s" }),
    slidingLog({ limit: 100, window: "1m" }),
    tokenBucket({ capacity: 100, refill: "100/m" }),
  ]) {
    const { limiter, clock, left } = create(limit);
    const reservation = await limiter.reserve({ ...a, cost: 100 }, { ttl: "10m" });
    clock.advanceMs(60_000);
    await limiter.check({ ...a, cost: 30 });

    const settlement = await limiter.settle(reservation, 20);

    const { rule } = numbersOf(limit);
    assert.partialDeepStrictEqual(settlement, { settled: true, remaining: 70 }, rule);
    assert.equal(await left(), 70, "the 30 of somebody else are in use");
  }
});

test("a sliding window refunds the part of the previous window that still counts", async () => {
  const { limiter, clock, left } = create(slidingWindow({ limit: 100, window: "1m" }));
  const reservation = await limiter.reserve({ ...a, cost: 80 }, { ttl: "10m" });
  clock.advanceMs(90_000);
  await limiter.check({ ...a, cost: 10 });
  assert.equal(await left(), 50, "half of the 80 count");

  await limiter.settle(reservation, 20);
  assert.equal(await left(), 80, "half of 20");
});

test("a bucket refunds only the units that have not returned by themselves", async () => {
  const { limiter, clock, left } = create(tokenBucket({ capacity: 100, refill: "10/s" }));
  await limiter.check({ ...a, cost: 40 });
  const reservation = await limiter.reserve({ ...a, cost: 20 });
  clock.advanceMs(5_000);
  await limiter.check({ ...a, cost: 50 });
  assert.equal(await left(), 40, "the 40 have returned, and 10 of the 20");

  await limiter.settle(reservation, 0);
  assert.equal(await left(), 50);
});

test("a bucket accounts for earlier refunds, after which other units return earlier", async () => {
  const { limiter, clock, left } = create(tokenBucket({ capacity: 10, refill: "10/s" }));
  const first = await limiter.reserve({ ...a, cost: 5 });
  const second = await limiter.reserve({ ...a, cost: 5 });

  await limiter.settle(first, 0);
  clock.advanceMs(500);
  assert.equal((await limiter.check({ ...a, cost: 10 })).allowed, true, "all has returned");

  await limiter.settle(second, 0);
  assert.equal(await left(), 0, "the 10 in use are somebody else's");
});

test("settling at a higher cost can put the key in debt, a bucket by at most its capacity", async () => {
  for (const limit of HUNDREDS) {
    const { limiter, left } = create(limit);
    const reservation = await limiter.reserve({ ...a, cost: 50 });
    const settlement = await limiter.settle(reservation, 130);
    assert.partialDeepStrictEqual(settlement, { settled: true, remaining: 0 });
    assert.equal((await limiter.check(a)).allowed, false);

    await limiter.refund({ ...a, cost: 30 });
    assert.equal(await left(), 0, `${numbersOf(limit).rule}: 100 of 100 are in use`);
    await limiter.refund({ ...a, cost: 1 });
    assert.equal(await left(), 1);

    await limiter.settle(await limiter.reserve(a), 1_000_000_000);
    const debt = limit.algorithm === "token-bucket" ? 100 : 1_000_000_000 - 1;
    await limiter.refund({ ...a, cost: debt });
    assert.equal(await left(), 0, `${numbersOf(limit).rule}: the debt is ${debt}`);
    await limiter.refund({ ...a, cost: 40 });
    assert.equal(await left(), 40);
  }
});

test("a debt ends with its window or is refilled in time", async () => {
  const table: [limit: Limit, overMs: number][] = [
    [fixedWindow({ limit: 10, window: "1m" }), 60_000],
    [tokenBucket({ capacity: 10, refill: "1/s" }), 20_000],
    [slidingLog({ limit: 10, window: "1m" }), 60_000],
    [slidingWindow({ limit: 30, window: "1m" }), 120_000],
  ];
  for (const [limit, overMs] of table) {
    const { limiter, clock } = create(limit);
    await limiter.settle(await limiter.reserve(a), 5_000);
    const { resetAfterMs, allowed } = await limiter.check(a);
    assert.deepEqual(
      { allowed, resetAfterMs },
      { allowed: false, resetAfterMs: overMs },
      numbersOf(limit).rule,
    );

    clock.advanceMs(overMs);
    assert.equal((await limiter.check({ ...a, cost: 10 })).allowed, true);
  }
});

test("a reset drops earlier refunds, and higher costs are still charged", async () => {
  for (const limit of HUNDREDS) {
    const { limiter, clock, left } = create(limit);
    const less = await limiter.reserve({ ...a, cost: 40 });
    const more = await limiter.reserve({ ...a, cost: 10 });
    await limiter.reset(a);
    clock.advanceMs(1);
    await limiter.check({ ...a, cost: 30 });

    assert.equal((await limiter.settle(less, 0)).remaining, 70, numbersOf(limit).rule);
    assert.equal((await limiter.settle(more, 15)).remaining, 65);

    const since = await limiter.reserve({ ...a, cost: 20 });
    assert.equal((await limiter.settle(since, 0)).remaining, 65);
    assert.equal(await left(), 65);
  }
});

test("a settlement returns the rest to a bucket whose capacity has changed", async () => {
  const { limiter } = create(tokenBucket({ capacity: 100, refill: "100/100d" }));
  const reservation = await limiter.reserve({ ...a, cost: 40 });
  limiter.setPolicy("api", { limits: [tokenBucket({ capacity: 200, refill: "100/100d" })] });

  const settlement = await limiter.settle(reservation, 10);

  assert.equal(settlement.remaining, 190);
});

test("a settlement returns the rest to a bucket whose rate has changed", async () => {
  const { limiter } = create(tokenBucket({ capacity: 100, refill: "100/100d" }));
  const reservation = await limiter.reserve({ ...a, cost: 40 });
  limiter.setPolicy("api", { limits: [tokenBucket({ capacity: 100, refill: "100/1d" })] });

  const settlement = await limiter.settle(reservation, 10);

  assert.partialDeepStrictEqual(settlement, { settled: true, remaining: 90 });
});

test("a slot in a queue is not refunded, and a higher cost delays later requests", async () => {
  const { limiter } = create(leakyBucket({ rate: "1/s", queue: 9 }));
  const reservation = await limiter.reserve({ ...a, cost: 3 });
  assert.equal((await limiter.check(a)).delayMs, 3_000);

  assert.equal((await limiter.settle(reservation, 0)).settled, true);
  assert.equal((await limiter.check(a)).delayMs, 4_000, "those behind have been told when to go");

  await limiter.settle(await limiter.reserve(a), 3);
  assert.equal((await limiter.check(a)).delayMs, 8_000);
});

test("refund returns the most recent units, and never more than the key's limit", async () => {
  for (const limit of HUNDREDS) {
    const { limiter, clock, left } = create(limit);
    assert.equal((await limiter.refund({ ...a, cost: 5 })).remaining, 100, numbersOf(limit).rule);

    await limiter.check({ ...a, cost: 30 });
    clock.advanceMs(1);
    await limiter.check({ ...a, cost: 30 });
    const refunded = await limiter.refund({ ...a, cost: 40 });
    assert.partialDeepStrictEqual(refunded, { allowed: true, remaining: 80 });

    await limiter.refund(a);
    assert.equal(await left(), 81);

    await limiter.refund({ ...a, cost: 1_000_000_000 });
    assert.equal(await left(), 100);
    assert.equal((await limiter.check({ ...a, cost: 101 })).allowed, false);
  }
});

test("settle and refund apply to all limits of a policy", async () => {
  const limits = [
    fixedWindow({ limit: 100, window: "1h", name: "large" }),
    slidingLog({ limit: 50, window: "1h", name: "small" }),
  ];
  const { limiter, left } = create(...limits);

  await limiter.settle(await limiter.reserve({ ...a, cost: 30 }), 12);
  await limiter.refund({ ...a, cost: 2 });

  assert.equal(await left(), 40, "of the small limit");
  limiter.setPolicy("api", { limits: [limits[0]!] });
  assert.equal(await left(), 90, "of the large limit");
});
