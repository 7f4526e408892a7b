// The contract of every store for grants.

import assert from "node:assert/strict";
import { test } from "node:test";
import { calendarWindow, rateLimitHeaders } from "tidegate";
import { type OpenLimiter, policiesOf } from "./contract-policies.ts";

const month = (limit: number) => [calendarWindow({ name: "month", limit, per: "month" })];

/** @param suite separates the policies of stores that share a server. */
export function grantsContract(open: OpenLimiter, suite: number): void {
  const limiterOf = policiesOf(open, `grants${suite}`);

  test("a grant ends a denial at once, and survives an upgrade and a block", async () => {
    const { limiter, policy, request, left } = limiterOf(month(1_000), {
      plans: { pro: month(50_000) },
    });
    await limiter.check({ ...request, cost: 1_000 });
    assert.equal((await limiter.check(request)).allowed, false);
    limiter.addGrant(request, { id: "a", units: 500 });
    const decision = await limiter.check({ ...request, cost: 500 });
    assert.partialDeepStrictEqual(decision, { allowed: true, limit: 1_500, remaining: 0 });
    assert.match(
      JSON.stringify(rateLimitHeaders(decision, limiter.describe(policy, request.key))),
      /q=1500/,
    );
    assert.equal((await limiter.check(request)).allowed, false);
    assert.equal(await left("other"), 1_000);

    limiter.setOverride(policy, request.key, { blocked: true });
    limiter.setOverride(policy, request.key, undefined);
    await limiter.check({ ...request, plan: "pro" });
    assert.partialDeepStrictEqual((await limiter.usage(request)).limits, [
      { limit: 50_500, granted: 500, used: 1_501 },
    ]);
    limiter.deleteGrant(request, "a");
    assert.partialDeepStrictEqual((await limiter.usage(request)).limits, [
      { limit: 50_000, used: 1_501 },
    ]);
  });
}
