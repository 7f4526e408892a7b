// One policy can count several "units": here requests, tokens, money and concurrent streams. A cost names an amount for
// each unit, one reservation takes them all, and one settlement corrects them all.
//
// `cost` is 1,200 tokens and 830 microdollars. UNUSED has the remaining units of a new key, and RESERVED those after
// one reservation of that cost. The first letter of a key is its Cluster slot.

import assert from "node:assert/strict";
import { test } from "vitest";
import {
  ai,
  cost,
  limits,
  RESERVED,
  remainingOf,
  settledWith,
  setUp,
  UNUSED,
} from "./ai-limiter.ts";

test("one call reserves all units, and one settles them", async () => {
  const { limiter, store } = setUp();
  const reservation = await limiter.reserve({ ...ai, cost });
  assert.partialDeepStrictEqual(reservation, {
    policy: "ai",
    limitName: "money",
    ttlMs: 60_000,
    permitTtlMs: 30_000,
  });
  assert.deepEqual(await remainingOf(limiter), RESERVED);

  const settlement = await limiter.settle(reservation, { tokens: 640 });
  const leftAfterwards = settledWith({ tokens: 640 });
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
    requests: UNUSED.requests - 2 - 1,
    tokens: UNUSED.tokens - 2 - 8,
    money: UNUSED.money - 2,
    streams: UNUSED.streams,
  });
  assert.deepEqual(warnings, []);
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

  // An amount that is left out stays as estimated.
  await limiter.settle(reservation, [{ tokens: 200 }, 0, undefined]);
  assert.deepEqual(await remainingOf(limiter), {
    requests: UNUSED.requests - 2,
    tokens: UNUSED.tokens - 200 - cost.tokens,
    money: UNUSED.money - 2 * cost.microdollars,
    streams: UNUSED.streams,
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
    ...RESERVED,
    requests: RESERVED.requests + 1,
    tokens: RESERVED.tokens + 200,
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

    assert.deepEqual(await remainingOf(limiter), settledWith({ tokens: 200 }));
  }
});
