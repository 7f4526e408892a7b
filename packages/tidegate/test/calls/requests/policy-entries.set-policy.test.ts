// setPolicy() replaces a policy while the limiter runs. A key keeps the units that it has used, so the new limits apply
// to its old count at once.
//
// By default, the policy "api" allows 10 units an hour. Time stands still unless a test advances the clock.

import assert from "node:assert/strict";
import {
  calendarWindow,
  concurrency,
  createLimiter,
  fixedWindow,
  type Limit,
  leakyBucket,
  type PolicyOptions,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { test } from "vitest";
import { createManualClock } from "../../support/manual-clock.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const request = { policy: "api", key: "a" };
const perHour = (limit: number) => [fixedWindow({ limit, window: "1h" })];

function createApi(options: PolicyOptions = { limits: perHour(10) }) {
  const fixture = createTestLimiter({ api: options, web: { limits: perHour(5) } });
  const peekRemaining = async () => (await fixture.limiter.peek({ ...request, cost: 0 })).remaining;
  return { ...fixture, peekRemaining };
}

function createWithSharedStore() {
  const clock = createManualClock();
  const store = wrapStore(createSharedStore(clock));
  return createTestLimiter({ api: { limits: perHour(10) } }, { clock, store });
}

/** All algorithms for checks, with room for this many units, none of which returns within a second. */
const ALGORITHMS: ((limit: number) => Limit)[] = [
  (limit) => tokenBucket({ capacity: limit, refill: "1/h" }),
  (limit) => fixedWindow({ limit, window: "1h" }),
  (limit) => slidingWindow({ limit, window: "1h" }),
  (limit) => slidingLog({ limit, window: "1h" }),
  (limit) => leakyBucket({ rate: "1/h", queue: limit - 1 }),
  (limit) => calendarWindow({ limit, per: "day" }),
];

test("a raised limit has the additional units at once, and keeps the units in use", async () => {
  for (const limitOf of ALGORITHMS) {
    const { limiter, peekRemaining } = createApi({ limits: [limitOf(10)] });
    await limiter.check({ ...request, cost: 10 });
    assert.equal((await limiter.check(request)).allowed, false);

    limiter.setPolicy("api", { limits: [limitOf(25)] });
    assert.equal(await peekRemaining(), 15, limitOf(1).algorithm);
    assert.equal((await limiter.check({ ...request, cost: 15 })).allowed, true);
    assert.equal((await limiter.check(request)).allowed, false);
  }
});

test("a lowered limit has the remaining units, or denies until enough units return", async () => {
  for (const limitOf of ALGORITHMS) {
    const { limiter, peekRemaining, clock } = createApi({ limits: [limitOf(100)] });
    await limiter.check({ ...request, cost: 30 });

    limiter.setPolicy("api", { limits: [limitOf(40)] });
    assert.equal(await peekRemaining(), 10, limitOf(1).algorithm);

    limiter.setPolicy("api", { limits: [limitOf(20)] });
    const denied = await limiter.check(request);
    assert.partialDeepStrictEqual(denied, { allowed: false, remaining: 0, limit: 20 });

    clock.advanceMs(denied.retryAfterMs! - 1);
    assert.equal((await limiter.check(request)).allowed, false);
    clock.advanceMs(1);
    assert.equal((await limiter.check(request)).allowed, true, "exactly then");
  }
});

test("added limits start unused, removed limits keep their count", async () => {
  const { limiter, peekRemaining } = createApi();
  await limiter.check({ ...request, cost: 4 });

  limiter.setPolicy("api", {
    limits: [...perHour(10), slidingLog({ name: "log", limit: 7, window: "1h" })],
  });

  // The window has 10 - 4 = 6 left, which is less than the 7 of the new log.
  assert.equal(await peekRemaining(), 6);
  assert.equal((await limiter.check({ ...request, cost: 2 })).remaining, 4);

  limiter.setPolicy("api", { limits: perHour(10) });
  assert.equal(await peekRemaining(), 4);

  limiter.setPolicy("api", {
    limits: [...perHour(10), slidingLog({ name: "log", limit: 3, window: "1h" })],
  });
  const status = await limiter.peek({ ...request, cost: 0 });
  assert.partialDeepStrictEqual(status, { limitName: "log", remaining: 1 }, "it has its two units");
});

test("held permits are kept, and do not count in other algorithms", async () => {
  const { limiter, peekRemaining } = createApi({ limits: [concurrency({ limit: 5, ttl: "1m" })] });
  const permit = await limiter.reserve({ ...request, cost: 3 });

  limiter.setPolicy("api", { limits: [concurrency({ limit: 4, ttl: "2m" })] });
  assert.equal(await peekRemaining(), 1);
  assert.equal((await limiter.settle(permit)).settled, true);

  await limiter.reserve({ ...request, cost: 4 });
  limiter.setPolicy("api", { limits: perHour(10) });
  assert.equal((await limiter.check(request)).remaining, 9);
});

test("a policy can be added at run time, and its coordination can change", async () => {
  const { limiter } = createWithSharedStore();
  await assert.rejects(limiter.check({ policy: "late", key: "a" }), { code: "UNKNOWN_POLICY" });

  limiter.setPolicy("late", { limits: perHour(3), coordination: "local" });
  const late = await limiter.check({ policy: "late", key: "a" });
  assert.partialDeepStrictEqual(late, { remaining: 2, source: "local" });

  await limiter.check({ ...request, cost: 4 });
  limiter.setPolicy("api", { limits: perHour(10), coordination: "local" });
  const local = await limiter.check(request);
  assert.partialDeepStrictEqual(local, { remaining: 9, source: "local" }, "a count of its own");

  limiter.setPolicy("api", { limits: perHour(10) });
  const central = await limiter.check(request);
  assert.partialDeepStrictEqual(central, { remaining: 5, source: "store" }, "as it was left");
});

/** The arguments of setPolicy(), and the field that its error names. */
const INVALID_POLICIES: [name: string, options: unknown, field: string][] = [
  // Missing parts
  ["api", undefined, "policies.api"],
  ["api", {}, "policies.api.limits"],
  ["api", { limits: [] }, "policies.api.limits"],
  ["api", { limits: [{ algorithm: "fixed-window", limit: 1 }] }, "policies.api.limits[0].window"],
  ["api", { limits: perHour(99), overrides: [{ key: "b" }] }, "policies.api.overrides[0]"],
  // Wrong values and unknown options
  ["api", { limits: perHour(99), coordination: "gosip" }, "policies.api.coordination"],
  ["api", { limits: perHour(99), nearLimit: 2 }, "policies.api.nearLimit"],
  ["api", { limits: perHour(99), limit: 5 }, "policies.api.limit"],
  // Valid coordinations that this limiter is not equipped for
  ["api", { limits: perHour(99), coordination: "gossip" }, "gossip"],
  ["api", { limits: perHour(99), coordination: "central" }, "coordination"],
  // Invalid names, and an invalid new policy
  ["", { limits: perHour(99) }, 'policies[""]'],
  ["a b", { limits: perHour(99) }, 'policies["a b"]'],
  ["new", { limits: perHour(99), idTtl: "x" }, "policies.new.idTtl"],
];

test("invalid options change nothing", async () => {
  // With a manual clock, the limiter would accept "central" without a store. So it gets only the `now` of one.
  const clock = { now: createManualClock().now };
  const limiter = createLimiter<string>({ clock, policies: { api: { limits: perHour(10) } } });
  await limiter.check(request);

  for (const [name, options, field] of INVALID_POLICIES) {
    assert.throws(
      () => limiter.setPolicy(name, options as PolicyOptions),
      { code: "INVALID_OPTION", field },
      JSON.stringify([name, options]),
    );
  }

  assert.equal((await limiter.peek({ ...request, cost: 0 })).remaining, 9);
  assert.equal(limiter.describe("api").limits[0]!.limit, 10);
  assert.throws(() => limiter.describe("new"), { code: "UNKNOWN_POLICY" });
});

test("overrides are replaced with their policy, and describe() shows the current ones", async () => {
  const { limiter } = createApi();
  const limitOf = (key?: string) => limiter.describe("api", key).limits[0]?.limit;

  limiter.setPolicy("api", { limits: perHour(20), overrides: [{ key: "a", limits: perHour(99) }] });
  assert.equal(limitOf(), 20);
  assert.equal(limitOf("a"), 99);
  assert.equal(limitOf("b"), 20);
  assert.equal((await limiter.check(request)).remaining, 98);

  limiter.setPolicy("api", { limits: perHour(20) });
  assert.equal(limitOf(), 20);
  assert.equal(limitOf("a"), 20);

  // 20 - 1 under the override - 1 now.
  assert.equal((await limiter.check(request)).remaining, 18);

  limiter.setPolicy("api", { limits: perHour(20), shadow: true });
  assert.equal((await limiter.check({ ...request, cost: 21 })).shadow, true);
});

test("pending requests keep the limits that applied when they started", async () => {
  const { limiter } = createWithSharedStore();

  const early = limiter.check({ ...request, cost: 8 });
  limiter.setPolicy("api", { limits: perHour(5) });
  const late = limiter.check(request);
  const [underOldLimit, underNewLimit] = await Promise.all([early, late]);

  assert.partialDeepStrictEqual(underOldLimit, { allowed: true, limit: 10, remaining: 2 });
  assert.partialDeepStrictEqual(underNewLimit, { allowed: false, limit: 5, remaining: 0 });
});
