// setPolicy: limits that change while the limiter runs.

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

const a = { policy: "api", key: "a" };
const hour = (limit: number) => [fixedWindow({ limit, window: "1h" })];

function create(options: PolicyOptions = { limits: hour(10) }) {
  const fixture = createTestLimiter({ api: options, web: { limits: hour(5) } });
  const left = async () => (await fixture.limiter.peek({ ...a, cost: 0 })).remaining;
  return { ...fixture, left };
}

function createWithSharedStore() {
  const clock = createManualClock();
  const store = wrapStore(createSharedStore(clock));
  return createTestLimiter({ api: { limits: hour(10) } }, { clock, store });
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
    const { limiter, left } = create({ limits: [limitOf(10)] });
    await limiter.check({ ...a, cost: 10 });
    assert.equal((await limiter.check(a)).allowed, false);

    limiter.setPolicy("api", { limits: [limitOf(25)] });
    assert.equal(await left(), 15, limitOf(1).algorithm);
    assert.equal((await limiter.check({ ...a, cost: 15 })).allowed, true);
    assert.equal((await limiter.check(a)).allowed, false);
  }
});

test("a lowered limit has the remaining units, or denies until enough units return", async () => {
  for (const limitOf of ALGORITHMS) {
    const { limiter, left, clock } = create({ limits: [limitOf(100)] });
    await limiter.check({ ...a, cost: 30 });

    limiter.setPolicy("api", { limits: [limitOf(40)] });
    assert.equal(await left(), 10, limitOf(1).algorithm);

    limiter.setPolicy("api", { limits: [limitOf(20)] });
    const denied = await limiter.check(a);
    assert.partialDeepStrictEqual(denied, { allowed: false, remaining: 0, limit: 20 });

    clock.advanceMs(denied.retryAfterMs! - 1);
    assert.equal((await limiter.check(a)).allowed, false);
    clock.advanceMs(1);
    assert.equal((await limiter.check(a)).allowed, true, "exactly then");
  }
});

test("added limits start unused, removed limits keep their count", async () => {
  const { limiter, left } = create();
  await limiter.check({ ...a, cost: 4 });

  limiter.setPolicy("api", {
    limits: [...hour(10), slidingLog({ name: "log", limit: 7, window: "1h" })],
  });
  assert.equal(await left(), 6);
  assert.equal((await limiter.check({ ...a, cost: 2 })).remaining, 4);

  limiter.setPolicy("api", { limits: hour(10) });
  assert.equal(await left(), 4);

  limiter.setPolicy("api", {
    limits: [...hour(10), slidingLog({ name: "log", limit: 3, window: "1h" })],
  });
  const status = await limiter.peek({ ...a, cost: 0 });
  assert.partialDeepStrictEqual(status, { limitName: "log", remaining: 1 }, "it has its two units");
});

test("held permits are kept, and do not count in other algorithms", async () => {
  const { limiter, left } = create({ limits: [concurrency({ limit: 5, ttl: "1m" })] });
  const permit = await limiter.reserve({ ...a, cost: 3 });

  limiter.setPolicy("api", { limits: [concurrency({ limit: 4, ttl: "2m" })] });
  assert.equal(await left(), 1);
  assert.equal((await limiter.settle(permit)).settled, true);

  await limiter.reserve({ ...a, cost: 4 });
  limiter.setPolicy("api", { limits: hour(10) });
  assert.equal((await limiter.check(a)).remaining, 9);
});

test("a policy can be added at run time, and its coordination can change", async () => {
  const { limiter } = createWithSharedStore();
  await assert.rejects(limiter.check({ policy: "late", key: "a" }), { code: "UNKNOWN_POLICY" });

  limiter.setPolicy("late", { limits: hour(3), coordination: "local" });
  const late = await limiter.check({ policy: "late", key: "a" });
  assert.partialDeepStrictEqual(late, { remaining: 2, source: "local" });

  await limiter.check({ ...a, cost: 4 });
  limiter.setPolicy("api", { limits: hour(10), coordination: "local" });
  const local = await limiter.check(a);
  assert.partialDeepStrictEqual(local, { remaining: 9, source: "local" }, "a count of its own");

  limiter.setPolicy("api", { limits: hour(10) });
  const central = await limiter.check(a);
  assert.partialDeepStrictEqual(central, { remaining: 5, source: "store" }, "as it was left");
});

test("invalid options change nothing", async () => {
  // A manual clock would stand in for a missing store.
  const clock = { now: createManualClock().now };
  const limiter = createLimiter<string>({ clock, policies: { api: { limits: hour(10) } } });
  await limiter.check(a);
  const table: [name: string, options: unknown, field: string][] = [
    ["api", undefined, "policies.api"],
    ["api", {}, "policies.api.limits"],
    ["api", { limits: [] }, "policies.api.limits"],
    ["api", { limits: [{ algorithm: "fixed-window", limit: 1 }] }, "policies.api.limits[0].window"],
    ["api", { limits: hour(99), overrides: [{ key: "b" }] }, "policies.api.overrides[0]"],
    ["api", { limits: hour(99), coordination: "gosip" }, "policies.api.coordination"],
    ["api", { limits: hour(99), coordination: "gossip" }, "gossip"],
    ["api", { limits: hour(99), nearLimit: 2 }, "policies.api.nearLimit"],
    ["api", { limits: hour(99), limit: 5 }, "policies.api.limit"],
    ["api", { limits: hour(99), coordination: "central" }, "coordination"],
    ["", { limits: hour(99) }, 'policies[""]'],
    ["a b", { limits: hour(99) }, 'policies["a b"]'],
    ["new", { limits: hour(99), idTtl: "x" }, "policies.new.idTtl"],
  ];

  for (const [name, options, field] of table) {
    assert.throws(
      () => limiter.setPolicy(name, options as PolicyOptions),
      { code: "INVALID_OPTION", field },
      JSON.stringify([name, options]),
    );
  }

  assert.equal((await limiter.peek({ ...a, cost: 0 })).remaining, 9);
  assert.equal(limiter.describe("api").limits[0]!.limit, 10);
  assert.throws(() => limiter.describe("new"), { code: "UNKNOWN_POLICY" });
});

test("overrides are replaced with their policy, and describe() shows the current ones", async () => {
  const { limiter } = create();
  const limitOf = (key?: string) => limiter.describe("api", key).limits[0]?.limit;

  limiter.setPolicy("api", { limits: hour(20), overrides: [{ key: "a", limits: hour(99) }] });
  assert.equal(limitOf(), 20);
  assert.equal(limitOf("a"), 99);
  assert.equal(limitOf("b"), 20);
  assert.equal((await limiter.check(a)).remaining, 98);

  limiter.setPolicy("api", { limits: hour(20) });
  assert.equal(limitOf(), 20);
  assert.equal(limitOf("a"), 20);
  assert.equal((await limiter.check(a)).remaining, 18);

  limiter.setPolicy("api", { limits: hour(20), shadow: true });
  assert.equal((await limiter.check({ ...a, cost: 21 })).shadow, true);
});

test("pending requests keep the limits that applied when they started", async () => {
  const { limiter } = createWithSharedStore();

  const early = limiter.check({ ...a, cost: 8 });
  limiter.setPolicy("api", { limits: hour(5) });
  const late = limiter.check(a);
  const [first, second] = await Promise.all([early, late]);

  assert.partialDeepStrictEqual(first, { allowed: true, limit: 10, remaining: 2 });
  assert.partialDeepStrictEqual(second, { allowed: false, limit: 5, remaining: 0 });
});
