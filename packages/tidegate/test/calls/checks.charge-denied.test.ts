// check() with chargeDenied, beside the other features of a policy. The contract of stores has the plain case.

import assert from "node:assert/strict";
import { createLimiter, type PolicyOptions, tokenBucket } from "tidegate";
import { test } from "vitest";
import { createManualClock } from "../support/manual-clock.ts";

const upTo = (capacity: number) => [tokenBucket({ capacity, refill: "1/s" })];
const request = { policy: "api", key: "ann" } as const;

function create(options: Partial<PolicyOptions> = {}) {
  const policies = { api: { limits: upTo(10), ...options }, small: { limits: upTo(1) } };
  const limiter = createLimiter({ policies, clock: createManualClock() });
  const charge = (cost: number, more = {}) =>
    limiter.check({ ...request, cost, ...more }, { chargeDenied: true });
  return { limiter, charge };
}

test("the excess is a debt, of at most the limit", async () => {
  const { limiter, charge } = create();

  await charge(8);
  await charge(5);
  assert.equal((await limiter.check(request)).retryAfterMs, 4_000, "a debt of 3, and the new unit");

  await charge(1_000);
  assert.equal((await limiter.check(request)).retryAfterMs, 11_000, "a debt of 10");
});

test("an override applies", async () => {
  const { charge } = create({ overrides: [{ key: "bot", blocked: true }] });

  assert.equal((await charge(5, { key: "bot" })).limit, 0);
});

test("the limits of a request apply", async () => {
  const { charge } = create({ overrides: [{ key: "bot", blocked: true }] });

  const decision = await charge(5, { limits: upTo(3) });

  assert.partialDeepStrictEqual(decision, { allowed: false, limit: 3, remaining: 0 });
});

test("a shadow policy allows", async () => {
  const { charge } = create({ shadow: true });

  const decision = await charge(11);

  assert.partialDeepStrictEqual(decision, { allowed: true, shadow: true, remaining: 10 });
});

test("an id is rejected, because a repeated denial would be charged again", async () => {
  await assert.rejects(create().charge(1, { id: "1" }), { code: "INVALID_REQUEST", field: "id" });
});
