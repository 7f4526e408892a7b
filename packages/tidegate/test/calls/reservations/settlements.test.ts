// settle reuses the parts of a reservation that this limiter made, unless they may have changed.

import assert from "node:assert/strict";
import { fixedWindow, type Limiter, type PolicyOptions } from "tidegate";
import { test } from "vitest";
import { createTestLimiter } from "../../support/test-limiter.ts";

const ann = { policy: "ai", key: "ann", cost: 10 };
const upTo = (limit: number) => [fixedWindow({ limit, window: "1d" })];
const create = (options?: Partial<PolicyOptions>) =>
  createTestLimiter({ ai: { limits: upTo(100), ...options } });

test("a reservation keeps its request, even if the caller changes that object", async () => {
  const { limiter } = create();
  const request = { ...ann };
  const reservation = await limiter.reserve(request);

  Object.assign(request, { key: "bob", cost: -1 });
  const forged = { ...reservation, requests: [request] };

  await assert.rejects(limiter.settle(forged, 3), { code: "INVALID_REQUEST" });
  assert.partialDeepStrictEqual(await limiter.settle(reservation, 3), {
    key: "ann",
    remaining: 97,
  });
});

test("a reservation is settled under the limits that are in force", async () => {
  const { limiter } = create();
  const reservation = await limiter.reserve(ann);
  limiter.setPolicy("ai", { limits: upTo(50) });

  assert.partialDeepStrictEqual(await limiter.settle(reservation, 3), { limit: 50, remaining: 47 });
});

test("an override that ends between reserve and settle no longer applies", async () => {
  const until = new Date(create().clock.now() / 1_000 + 5_000).toISOString();
  const { limiter, timer } = create({ overrides: [{ key: "ann", limits: upTo(50), until }] });
  const reservation = await limiter.reserve(ann);
  await timer.advanceMs(6_000);

  assert.equal(reservation.limit, 50);
  assert.equal((await limiter.settle(reservation, 3)).limit, 100);
});

for (const [code, end] of [
  ["UNKNOWN_POLICY", (limiter: Limiter) => limiter.deletePolicy("ai")],
  ["LIMITER_CLOSED", (limiter: Limiter) => limiter.close()],
] as const) {
  test(`an own reservation is rejected with ${code}`, async () => {
    const { limiter } = create();
    const reservation = await limiter.reserve(ann);
    await end(limiter);

    await assert.rejects(limiter.settle(reservation, 3), { code });
  });
}

test("another limiter settles in its own store", async () => {
  const one = create().limiter;
  const other = create().limiter;
  const reservation = await one.reserve(ann);

  const settlement = await other.settle(reservation, 3);

  assert.equal(settlement.settled, false);
  assert.equal((await one.peek(ann)).remaining, 90);
});
