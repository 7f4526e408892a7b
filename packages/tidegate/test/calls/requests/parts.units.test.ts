// One policy can count several "units": here requests, tokens, money and concurrent streams. A cost names an amount for
// each unit, one reservation takes them all, and one settlement corrects them all.
//
// In the test store, the first letter of a key is its Cluster slot. `store.endings` scripts its next calls: "lost"
// fails without effect, and "late" takes effect and then fails. A failed settlement is "pending", and is sent again on
// a timer.

import assert from "node:assert/strict";
import {
  concurrency,
  fixedWindow,
  type Limiter,
  type PolicyOptions,
  tokenBucket,
  type Warning,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { test } from "vitest";
import { createLimiter } from "../../../src/create-limiter.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const ai = { policy: "ai", key: "ann" };
const cost = { tokens: 1_200, microdollars: 830 };
const streams = concurrency({ name: "streams", limit: 3, ttl: "30s" });
const limits = [
  fixedWindow({ name: "requests", limit: 10, window: "1d" }),
  tokenBucket({ name: "tokens", unit: "tokens", capacity: 10_000, refill: "1/d" }),
  fixedWindow({ name: "money", unit: "microdollars", limit: 2_000, window: "1d" }),
  streams,
];

function setUp(options: Partial<PolicyOptions> = {}) {
  const clock = createManualClock();
  const store = createSharedStore(clock, { slots: true });
  const warnings: string[] = [];
  const telemetry = {
    onWarning: ({ code }: Warning) => {
      if (code !== "TIDEGATE_STORE_FAILED") warnings.push(code);
    },
  };
  const policies = { ai: { limits, ...options }, jobs: { limits: [streams] } };
  return {
    ...createTestLimiter(policies, { clock, store: wrapStore(store), telemetry }),
    store,
    warnings,
  };
}

/** Returns the remaining units of the four limits, by name. */
async function remainingOf(limiter: Limiter, key = "ann") {
  const status = await limiter.peek({ ...ai, key });
  assert.equal(status.limits.length, limits.length);
  const [requests, tokens, money, permits] = status.limits.map(({ remaining }) => remaining);
  return { requests, tokens, money, streams: permits };
}

const UNUSED = { requests: 10, tokens: 10_000, money: 2_000, streams: 3 };

test("one call reserves all units, and one settles them", async () => {
  const { limiter, store } = setUp();
  const reservation = await limiter.reserve({ ...ai, cost });
  assert.partialDeepStrictEqual(reservation, {
    policy: "ai",
    limitName: "money",
    ttlMs: 60_000,
    permitTtlMs: 30_000,
  });
  assert.deepEqual(await remainingOf(limiter), {
    requests: 9,
    tokens: 8_800,
    money: 1_170,
    streams: 2,
  });

  const settlement = await limiter.settle(reservation, { tokens: 640 });
  const leftAfterwards = { requests: 9, tokens: 9_360, money: 1_170, streams: 3 };
  assert.partialDeepStrictEqual(settlement, { policy: "ai", settled: true });
  assert.deepEqual(await remainingOf(limiter), leftAfterwards);
  assert.deepEqual(
    store.works.map(({ kind }) => kind),
    ["take", "settle"],
  );

  await limiter.settle(JSON.parse(JSON.stringify(reservation)), 0);
  assert.deepEqual(await remainingOf(limiter), leftAfterwards, "only the first settlement counts");
});

test("a denial by one unit takes nothing from the others", async () => {
  const { limiter } = setUp();
  const denied = await limiter.reserve({ ...ai, cost: { ...cost, microdollars: 2_001 } });
  assert.partialDeepStrictEqual(denied, {
    allowed: false,
    policy: "ai",
    limitName: "money",
    retryAfterMs: null,
    ttlMs: 0,
  });
  assert.deepEqual(await remainingOf(limiter), UNUSED);
});

test("a number counts for every limit, a missing unit counts 0, and a check holds no permit", async () => {
  const { limiter, warnings } = setUp();
  await limiter.check({ ...ai, cost: 2 });
  await limiter.check({ ...ai, cost: { tokens: 8 } });
  assert.deepEqual(await remainingOf(limiter), {
    requests: 7,
    tokens: 9_990,
    money: 1_998,
    streams: 3,
  });
  assert.deepEqual(warnings, []);

  for (const key of ["a", "b"]) await limiter.check({ policy: "jobs", key });
  assert.deepEqual(warnings, ["TIDEGATE_NO_PERMIT_HELD"]);
});

test("the warning about permits names the policy that has them", async () => {
  const messages: string[] = [];
  const limiter = createLimiter({
    policies: {
      api: {
        limits: [tokenBucket({ capacity: 1, refill: "1/s" })],
        overrides: [{ key: "vip", unlimited: true }],
      },
      jobs: { limits: [concurrency({ limit: 1, ttl: "1m" })] },
    },
    telemetry: { onWarning: ({ message }) => messages.push(message) },
  });

  await limiter.check([
    { policy: "api", key: "vip" },
    { policy: "jobs", key: "vip" },
  ]);

  assert.match(messages.join(), /^A check of policy jobs limits nothing/);
});

test("a cost by unit is reported if no limit of the call has a unit", async () => {
  const { limiter, warnings } = setUp();
  const job = { policy: "jobs", key: "ann", cost };
  await limiter.reserve([job, { ...ai, cost }]);
  assert.deepEqual(warnings, []);

  await limiter.reserve(job);
  assert.deepEqual(warnings, ["TIDEGATE_NO_UNIT"]);
});

test("a misspelt unit is rejected; a unit whose limit was removed is not", async () => {
  const { limiter } = setUp();
  const misspelt = {
    code: "INVALID_REQUEST",
    message: /given in tokens or microdollars, got "token".*tokens/,
  };

  await assert.rejects(limiter.check({ ...ai, cost: { token: 1 } }), misspelt);
  await assert.rejects(
    limiter.settle(await limiter.reserve({ ...ai, cost }), { token: 1 }),
    misspelt,
  );
  await assert.rejects(limiter.check({ ...ai, cost: { tokens: -1 } }), { field: "cost.tokens" });

  limiter.setPolicy("ai", { limits: limits.slice(0, 2) });
  assert.equal((await limiter.check({ ...ai, cost })).allowed, true);
});

test("a list over two slots is settled with a cost for each request", async () => {
  const { limiter } = setUp();
  const reservation = await limiter.reserve(
    ["ann", "bob", "ann"].map((key) => ({ ...ai, key, cost })),
  );
  assert.deepEqual(
    reservation.parts?.map((part) => part?.key),
    ["ann", "bob", "ann"],
  );
  assert.equal(await limiter.extend(reservation), true);

  // Ann uses 200 + 1,200 tokens, and keeps both estimates of 830 microdollars. Bob uses nothing.
  await limiter.settle(reservation, [{ tokens: 200 }, 0, undefined]);
  assert.deepEqual(await remainingOf(limiter), {
    requests: 8,
    tokens: 8_600,
    money: 340,
    streams: 3,
  });
  assert.deepEqual(await remainingOf(limiter, "bob"), UNUSED);
});

test("if another slot denies, units and permits are given back", async () => {
  const { limiter } = setUp();
  await limiter.block({ ...ai, key: "bob" }, "1m");

  const denied = await limiter.reserve(["ann", "bob"].map((key) => ({ ...ai, key, cost })));

  assert.partialDeepStrictEqual(denied, { allowed: false, key: "bob", limitName: "blocked" });
  assert.deepEqual(await remainingOf(limiter), UNUSED);
});

test("refund and reset cover all units", async () => {
  const { limiter } = setUp();
  await limiter.reserve({ ...ai, cost });

  await limiter.refund({ ...ai, cost: { tokens: 200 } }, { id: "r" });
  await limiter.refund({ ...ai, cost: { tokens: 200 } }, { id: "r" });
  assert.deepEqual(await remainingOf(limiter), {
    requests: 10,
    tokens: 9_000,
    money: 1_170,
    streams: 2,
  });

  await limiter.reset(ai);
  assert.deepEqual(await remainingOf(limiter), UNUSED);
});

test("a reservation is settled although an override has begun since", async () => {
  for (const override of [{ unlimited: true }, { blocked: true }]) {
    const { limiter } = setUp();
    const reservation = await limiter.reserve({ ...ai, cost });

    limiter.setPolicy("ai", { limits, overrides: [{ key: "ann", ...override }] });
    await limiter.settle(reservation, { tokens: 200 });
    limiter.setPolicy("ai", { limits });

    assert.deepEqual(await remainingOf(limiter), {
      requests: 9,
      tokens: 9_800,
      money: 1_170,
      streams: 3,
    });
  }
});

for (const ending of ["lost", "late"] as const) {
  test(`a settlement that is ${ending} is sent again, and charged once`, async () => {
    const { limiter, store, timer, warnings } = setUp();
    const reservation = await limiter.reserve({ ...ai, cost });
    store.endings.push(ending, ending, ending);

    const first = await limiter.settle(reservation, { tokens: 1_500 });
    assert.partialDeepStrictEqual(first, { settled: false, pending: true });
    const second = await limiter.settle(reservation);
    assert.equal(second.pending, true, "a second one does not overtake it");

    await timer.advanceMs(5_000);
    assert.deepEqual(await remainingOf(limiter), {
      requests: 9,
      tokens: 8_500,
      money: 1_170,
      streams: 3,
    });
    assert.deepEqual(warnings, []);
    assert.equal(timer.size, 0);
  });
}

test("a settlement is given up at the end of its ttl, with a warning; closing tries a last time", async () => {
  const { limiter, store, timer, warnings, clock } = setUp();
  const short = await limiter.reserve({ ...ai, cost }, { ttl: "1s" });
  const long = await limiter.reserve({ ...ai, cost });

  store.endings.push("lost", "lost");
  await limiter.settle(short, 0);
  await timer.advanceMs(2_000);
  assert.deepEqual(warnings, ["TIDEGATE_SETTLEMENT_LOST"]);
  assert.equal(timer.size, 0);

  store.endings.push("lost");
  assert.equal((await limiter.settle(long, 0)).pending, true);
  await limiter.close();
  assert.equal(timer.size, 0);

  // The first limiter is closed, so another reads the store. Only the short reservation is still charged.
  const otherNode = createTestLimiter(
    { ai: { limits } },
    { clock, store: wrapStore(store) },
  ).limiter;
  assert.deepEqual(await remainingOf(otherNode), {
    requests: 9,
    tokens: 8_800,
    money: 1_170,
    streams: 2,
  });
});

test("pending settlements are bounded; one more is rejected", async () => {
  const { limiter, store } = setUp();
  store.endings.push(...Array.from({ length: 200 }, () => "lost" as const));
  // Pending settlements may hold 32 MiB. A request counts as 2,400 bytes, so 100 lists of 256 exceed that.
  const requests = Array.from({ length: 256 }, () => ({ ...ai, cost: 0 }));
  const settleMany = async () => {
    for (let id = 0; id < 100; id += 1) await limiter.settle({ id: `${id}`, requests });
  };

  await assert.rejects(settleMany(), { code: "STORE_UNAVAILABLE" });
});

test("the strings of a pending settlement count towards that bound", async () => {
  const { limiter, store } = setUp();
  store.endings.push(...Array.from({ length: 200 }, () => "lost" as const));
  // A character counts as 4 bytes, so this name takes 2 MB in each settlement.
  const cost = { tokens: 1, microdollars: 1, ["u".repeat(500_000)]: 1 };
  const settleMany = async () => {
    for (let id = 0; id < 100; id += 1) await limiter.settle({ ...ai, id: `${id}`, cost });
  };

  await assert.rejects(settleMany(), { code: "STORE_UNAVAILABLE" });
});

for (const onStoreFailure of ["allow", "deny", "local"] as const) {
  test(`a reservation whose answer is lost is undone when the store is back: ${onStoreFailure}`, async () => {
    const { limiter, store, timer } = setUp({ onStoreFailure });
    store.endings.push("late", "lost");
    assert.notEqual((await limiter.reserve({ ...ai, cost })).source, "store");
    await timer.advanceMs(5_000);
    assert.deepEqual(await remainingOf(limiter), UNUSED);

    store.endings.push("late");
    await limiter.reserve({ ...ai, cost });
    await limiter.close();
    assert.equal(timer.size, 0);
  });
}
