// A limit can count a "unit" of its own, such as tokens, and each unit of a key is stored apart. Shadow mode, blocks,
// plans and reloads must still treat the key as a whole. test/behaviour/combinations found these cases, and also runs
// them on Redis.
//
// The limit of tokens is 100, so the second of two checks of 80 is denied. With `blockFor`, that denial blocks the key.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type Limiter, type PolicyOptions, tokenBucket } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { test } from "vitest";
import { createManualClock } from "../../support/manual-clock.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const ann = { policy: "ai", key: "ann" };
const requests = fixedWindow({ name: "requests", limit: 10, window: "1d" });
const tokens = fixedWindow({ name: "tokens", unit: "tokens", limit: 100, window: "10s" });
const streams = concurrency({ name: "streams", limit: 1, ttl: "1h" });

const setUp = (ai: PolicyOptions) => createTestLimiter({ ai });

/** Returns the remaining units of each limit, in the order of the policy. */
async function remainingByLimit(limiter: Limiter) {
  const { limits } = await limiter.peek(ann);
  return limits.map(({ name, remaining }) => ({ [name]: remaining }));
}

for (const coordination of ["central", "hybrid"] as const) {
  test(`${coordination}: a shadow policy takes no unit if one of them denies`, async () => {
    const clock = createManualClock();
    const ai = { limits: [requests, tokens], shadow: true, coordination };
    const store = createSharedStore(clock);
    const { limiter } = createTestLimiter({ ai }, { clock, store: wrapStore(store) });

    assert.equal((await limiter.check({ ...ann, cost: { tokens: 80 } })).shadow, false);
    assert.equal((await limiter.check({ ...ann, cost: { tokens: 80 } })).shadow, true);

    assert.deepEqual(await remainingByLimit(limiter), [{ requests: 9 }, { tokens: 20 }]);
  });
}

test("a blocked key with several units has a decision in shadow mode", async () => {
  const { limiter } = setUp({ limits: [requests, tokens], shadow: true });
  await limiter.block(ann, "1m");
  assert.partialDeepStrictEqual(await limiter.peek(ann), { allowed: true, limitName: "blocked" });
});

test("blockFor holds under every plan and under own limits, whichever unit denied", async () => {
  const { limiter, clock } = setUp({
    limits: [tokens],
    plans: { flat: [requests] },
    blockFor: "1m",
  });
  await limiter.check({ ...ann, cost: { tokens: 80 } });
  await limiter.check({ ...ann, cost: { tokens: 80 } });

  clock.advanceMs(59_000);
  const blocked = { allowed: false, limitName: "blocked", retryAfterMs: 1_000 };
  const ownLimits = [fixedWindow({ unit: "bytes", limit: 5, window: "1d" })];
  assert.partialDeepStrictEqual(await limiter.check({ ...ann, plan: "flat" }), blocked);
  assert.partialDeepStrictEqual(await limiter.check({ ...ann, limits: ownLimits }), blocked);

  clock.advanceMs(1_000);
  assert.ok((await limiter.check({ ...ann, plan: "flat" })).allowed);
});

test("a block that a node has cached for one unit denies a plan without it", async () => {
  const clock = createManualClock();
  const ai = { limits: [tokens], plans: { flat: [requests] }, blockFor: "1m" };
  const { limiter } = createTestLimiter(
    { ai },
    { clock, store: wrapStore(createSharedStore(clock)) },
  );
  await limiter.check({ ...ann, cost: { tokens: 80 } });
  await limiter.check({ ...ann, cost: { tokens: 80 } });

  const blocked = { policy: "ai", limitName: "blocked", source: "cache" };
  assert.partialDeepStrictEqual(await limiter.check({ ...ann, plan: "flat" }), blocked);
});

test("a request that waits in schedule starts no block", async () => {
  const { limiter, timer } = setUp({ limits: [tokens], blockFor: "1h" });
  const request = { ...ann, cost: { tokens: 80 } };
  await limiter.check(request);

  const waiting = limiter.schedule(request, undefined, { maxWait: "10s" });
  await timer.advanceMs(10_000);
  assert.ok((await waiting).allowed);

  const withoutRetry = await limiter.schedule(request, undefined, { retry: false });
  assert.equal(withoutRetry.limitName, "blocked");
});

test("usage finds a plan that shares no unit with the policy's limits", async () => {
  const { limiter } = setUp({ limits: [requests], plans: { metered: [tokens] } });
  await limiter.check({ ...ann, plan: "metered", cost: { tokens: 30 } });
  assert.partialDeepStrictEqual(await limiter.usage(ann), {
    plan: "metered",
    limits: [{ remaining: 70 }],
  });
});

test("a check with a cost of 0 for several units writes nothing", async () => {
  const slow = tokenBucket({ name: "rate", capacity: 2, refill: "1/d" });
  const fast = tokenBucket({ name: "rate", capacity: 2, refill: "1/s" });
  const { limiter, clock } = setUp({ limits: [fast, tokens], plans: { slow: [slow] } });
  await limiter.check({ ...ann, plan: "slow", cost: 2 });

  // If this wrote the state at the fast rate, the bucket would be full again after 2 s.
  await limiter.check({ ...ann, cost: 0 });
  clock.advanceMs(5_000);

  assert.equal((await limiter.check({ ...ann, cost: 0 })).remaining, 0);
});

test("a settlement releases a permit whose unit a reload has removed", async () => {
  const { limiter } = setUp({ limits: [streams, tokens] });
  const reservation = await limiter.reserve({ ...ann, cost: { tokens: 50 } });

  limiter.setPolicy("ai", { limits: [tokens] });
  await limiter.settle(reservation, { tokens: 20 });
  limiter.setPolicy("ai", { limits: [streams, tokens] });

  assert.deepEqual(await remainingByLimit(limiter), [{ streams: 1 }, { tokens: 80 }]);
});

test("a reset clears a unit that a reload has removed", async () => {
  const { limiter } = setUp({ limits: [tokens] });
  await limiter.check({ ...ann, cost: { tokens: 50 } });

  limiter.setPolicy("ai", { limits: [requests] });
  await limiter.reset(ann);
  limiter.setPolicy("ai", { limits: [tokens] });

  assert.deepEqual(await remainingByLimit(limiter), [{ tokens: 100 }]);
});

test("a reservation is settled after a reload has removed its plan", async () => {
  const { limiter } = setUp({ limits: [tokens], plans: { trial: [tokens] } });
  const reservation = await limiter.reserve({ ...ann, plan: "trial", cost: { tokens: 50 } });
  limiter.setPolicy("ai", { limits: [tokens] });

  assert.ok((await limiter.settle(reservation, { tokens: 20 })).settled);
  assert.deepEqual(await remainingByLimit(limiter), [{ tokens: 80 }]);
});

test("a list is extended although one of its slots was allowed without the store", async () => {
  const clock = createManualClock();
  const store = createSharedStore(clock, { slots: true });
  const { limiter } = createTestLimiter(
    { ai: { limits: [streams], onStoreFailure: "allow" } },
    { clock, store: wrapStore(store) },
  );
  // The keys lie in different slots. The call for "ann" succeeds, and that for "bob" fails.
  store.endings.push("ok", "lost");

  const reservation = await limiter.reserve([ann, { ...ann, key: "bob" }]);
  assert.equal(reservation.parts?.[1]?.source, "fail-open");
  assert.ok(await limiter.extend(reservation));

  await limiter.reset(ann);
  assert.equal(await limiter.extend(reservation), false);
});
