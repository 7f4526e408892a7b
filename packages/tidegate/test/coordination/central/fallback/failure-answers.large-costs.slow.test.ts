// With `onStoreFailure: "share"`, a node has only its share of a limit while the store is down. A cost that fits the
// limit but exceeds the share must still be possible. So it passes, and leaves a debt that the share pays off in time.
//
// Here, 8 nodes share 10,000 units in each period, so a share is 1,250.

import assert from "node:assert/strict";
import {
  calendarWindow,
  concurrency,
  fixedWindow,
  type Limit,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { test } from "vitest";
import { createGuardedLimiter } from "../guarded-limiter.ts";

const MINUTE_MS = 60_000;
const PER_MINUTE = { limit: 10_000, window: "1m" } as const;
const BUCKET = { capacity: 10_000, refill: "10000/m" } as const;
const SHARE = 1_250;
const LIMITS: { limit: Limit; periodMs: number }[] = [
  { limit: tokenBucket(BUCKET), periodMs: MINUTE_MS },
  { limit: leakyBucket({ rate: "10000/m", queue: 9_999 }), periodMs: MINUTE_MS },
  { limit: fixedWindow(PER_MINUTE), periodMs: MINUTE_MS },
  { limit: slidingWindow(PER_MINUTE), periodMs: MINUTE_MS },
  { limit: slidingLog(PER_MINUTE), periodMs: MINUTE_MS },
  { limit: calendarWindow({ limit: 10_000, per: "day" }), periodMs: 1_440 * MINUTE_MS },
];

/** Creates the limiter of one of eight nodes, whose store is down. */
function createCutOffNode(...limits: Limit[]) {
  const api = { limits, onStoreFailure: "share", blockFor: "30d" } as const;
  return createGuardedLimiter({ api }, { mode: "down", expectedNodes: 8 });
}

const costing = (cost: number, key = "k") => ({ policy: "api", key, cost });

for (const { limit, periodMs } of LIMITS) {
  test(`${limit.algorithm}: a large cost passes at the share's rate, exactly after its wait`, async () => {
    for (const cost of [1_500, 10_000]) {
      const { limiter, clock } = createCutOffNode(limit);
      for (let round = 0; round < 6; round += 1) {
        const expected = { allowed: true, limit: SHARE, remaining: 0, source: "fallback" };
        assert.partialDeepStrictEqual(await limiter.check(costing(cost)), expected);

        const { retryAfterMs } = await limiter.check(costing(cost));
        assert.equal(retryAfterMs, (cost * periodMs) / SHARE);
        clock.advanceMs(retryAfterMs! - 1);
        assert.equal((await limiter.check(costing(cost))).allowed, false);
        clock.advanceMs(1);
      }
      assert.equal((await limiter.check(costing(10_001))).retryAfterMs, null);
    }
  });

  test(`${limit.algorithm}: small costs wait for the debt of a large one`, async () => {
    const { limiter, clock } = createCutOffNode(limit);

    // The whole limit is eight shares.
    await limiter.check(costing(10_000));

    clock.advanceMs(5 * periodMs);
    const denial = await limiter.check(costing(1));
    assert.partialDeepStrictEqual(denial, { allowed: false, limit: SHARE, limitName: "api" });
    assert.ok(denial.retryAfterMs! >= periodMs, "three of the eight shares are still owed");

    clock.advanceMs(denial.retryAfterMs!);
    assert.equal((await limiter.check(costing(1))).allowed, true);
  });

  // A leaky bucket refunds nothing.
  if (limit.algorithm === "leaky-bucket") continue;
  test(`${limit.algorithm}: a settlement ends the debt of a large estimate`, async () => {
    const { limiter } = createCutOffNode(limit);

    // 1,250 - 250 = 1,000 remain, and after the first check only 500.
    await limiter.settle(await limiter.reserve(costing(9_000)), 250);
    assert.equal((await limiter.check(costing(500))).allowed, true);
    assert.equal((await limiter.check(costing(501))).allowed, false);
  });
}

test("a large permit is granted if the node holds no other", async () => {
  // The share is 16 / 8 = 2 permits.
  const { limiter } = createCutOffNode(concurrency({ limit: 16, ttl: "1m" }));
  const small = await limiter.reserve(costing(1));
  assert.equal((await limiter.reserve(costing(5))).allowed, false);

  await limiter.settle(small);
  const large = await limiter.reserve(costing(5));
  assert.equal(large.allowed, true);
  assert.equal((await limiter.reserve(costing(1))).allowed, false);

  await limiter.settle(large);
  assert.equal((await limiter.reserve(costing(2))).allowed, true);
});

test("the other limits of a policy count a large cost in full", async () => {
  const dailyLimits = Array.from({ length: 7 }, (_, index) =>
    calendarWindow({ name: `day${index}`, limit: 32_000 + 8 * index, per: "day" }),
  );
  const { limiter, clock } = createCutOffNode(fixedWindow(PER_MINUTE), ...dailyLimits);
  for (let round = 0; round < 2; round += 1) {
    assert.equal((await limiter.check(costing(1_500))).allowed, true);
    clock.advanceMs(2 * MINUTE_MS);
  }

  // The node's share of the smallest daily limit is 32,000 / 8 = 4,000, of which 3,000 are used.
  assert.partialDeepStrictEqual(await limiter.check(costing(1_500)), {
    allowed: false,
    limitName: "day0",
    remaining: 1_000,
  });
});

test("small costs still get a whole share on both sides of a window's end", async () => {
  const { limiter, clock } = createCutOffNode(fixedWindow(PER_MINUTE));

  // The last millisecond of the first window, and the first of each of the next three.
  for (const ms of [MINUTE_MS - 1, 1, MINUTE_MS, MINUTE_MS]) {
    clock.advanceMs(ms);
    assert.equal((await limiter.check(costing(SHARE))).allowed, true);
  }
});
