// settle() works from the requests that a reservation carries, under the limits that are in force when it is called.
// These tests change something between reserve() and settle().
//
// The limit is 100 a day. Each test reserves 10 units, and settles at 3.

import assert from "node:assert/strict";
import { fixedWindow, type Limiter, type PolicyOptions } from "tidegate";
import { test } from "vitest";
import { createManualClock } from "../../support/manual-clock.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const ann = { policy: "ai", key: "ann", cost: 10 };
const perDay = (limit: number) => [fixedWindow({ limit, window: "1d" })];
const ACTUAL_COST = 3;

const createAiLimiter = (options?: Partial<PolicyOptions>) =>
  createTestLimiter({ ai: { limits: perDay(100), ...options } });

test("a reservation keeps its request, even if the caller changes that object", async () => {
  const { limiter } = createAiLimiter();
  const request = { ...ann };
  const reservation = await limiter.reserve(request);

  Object.assign(request, { key: "bob", cost: -1 });
  const forged = { ...reservation, requests: [request] };

  await assert.rejects(limiter.settle(forged, ACTUAL_COST), { code: "INVALID_REQUEST" });
  assert.partialDeepStrictEqual(await limiter.settle(reservation, ACTUAL_COST), {
    key: "ann",
    remaining: 97,
  });
});

test("a reservation is settled under the limits that are in force", async () => {
  const { limiter } = createAiLimiter();
  const reservation = await limiter.reserve(ann);
  limiter.setPolicy("ai", { limits: perDay(50) });

  assert.partialDeepStrictEqual(await limiter.settle(reservation, ACTUAL_COST), {
    limit: 50,
    remaining: 47,
  });
});

test("an override that ends between reserve and settle no longer applies", async () => {
  const startMs = createManualClock().now() / 1_000;
  const until = new Date(startMs + 5_000).toISOString();
  const { limiter, timer } = createAiLimiter({
    overrides: [{ key: "ann", limits: perDay(50), until }],
  });
  const reservation = await limiter.reserve(ann);
  await timer.advanceMs(6_000);

  assert.equal(reservation.limit, 50);
  assert.equal((await limiter.settle(reservation, ACTUAL_COST)).limit, 100);
});

for (const [code, makeUnusable] of [
  ["UNKNOWN_POLICY", (limiter: Limiter) => limiter.deletePolicy("ai")],
  ["LIMITER_CLOSED", (limiter: Limiter) => limiter.close()],
] as const) {
  test(`an own reservation is rejected with ${code}`, async () => {
    const { limiter } = createAiLimiter();
    const reservation = await limiter.reserve(ann);
    await makeUnusable(limiter);

    await assert.rejects(limiter.settle(reservation, ACTUAL_COST), { code });
  });
}

test("another limiter settles in its own store", async () => {
  const issuer = createAiLimiter().limiter;
  const other = createAiLimiter().limiter;
  const reservation = await issuer.reserve(ann);

  const settlement = await other.settle(reservation, ACTUAL_COST);

  assert.equal(settlement.settled, false);
  assert.equal((await issuer.peek(ann)).remaining, 90);
});
