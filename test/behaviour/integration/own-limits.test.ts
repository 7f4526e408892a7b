// Requests with `limits` of their own, and the decisions of the parts of a list.

import assert from "node:assert/strict";
import { type CheckRequest, createLimiter, fixedWindow, type Limiter } from "tidegate";
import { redisStore } from "tidegate/redis";
import { extendTimeouts, patient } from "tidegate-test-support/patient";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";

const limitsOf = (limit: number) => [fixedWindow({ limit, window: "36500d" })];
const api = {
  limits: limitsOf(1),
  overrides: [{ key: "bot", blocked: true }],
};
const [TWO, FIVE] = [limitsOf(2), limitsOf(5)];

/** Returns the key, the result and the remaining units of each part. */
async function parts(limiter: Limiter, ...requests: CheckRequest[]): Promise<string> {
  const { parts: decisions = [] } = await limiter.check(requests);
  return decisions
    .filter((decision) => decision !== undefined)
    .map(({ key, allowed, remaining }) => `${key} ${allowed} ${remaining}`)
    .sort()
    .join(", ");
}

for (const coordination of ["local", "central", "hybrid"] as const) {
  const skip = coordination !== "local" && withoutRedis;
  test(`${coordination}: own limits decide, and keep the count if they change`, {
    skip,
  }, async (context) => {
    context.onTestFinished(extendTimeouts());
    const redis = coordination === "local" ? undefined : await startRedis();
    const limiter = createLimiter({
      ...(redis && { store: redisStore({ url: redis.url }) }),
      coordination,
      defaultPolicy: "api",
      policies: { ...patient({ api }), node: { limits: FIVE, coordination: "local" } },
    });
    context.onTestFinished(() => limiter.close().then(() => redis?.stop()));
    const [small, large] = [
      { key: "ann", limits: TWO },
      { key: "ann", limits: FIVE },
    ];
    assert.equal((await limiter.check({ ...small, cost: 2 })).allowed, true);
    assert.equal((await limiter.check(small)).allowed, false);
    assert.equal((await limiter.peek(large)).remaining, 3);
    assert.equal((await limiter.refund(large)).remaining, 4);
    assert.equal(await parts(limiter, large, { key: "bob" }), "ann true 3, bob true 0");
    assert.equal(await parts(limiter, large, { key: "bob" }), "ann true 3, bob false 0");
    assert.match(await parts(limiter, large, { key: "bob" }), /bob false 0/);
    assert.equal(
      await parts(limiter, large, { policy: "node", key: "cat" }),
      "ann true 2, cat true 4",
    );
    assert.equal((await limiter.check({ ...large, key: "bot" })).allowed, false);
    assert.equal(limiter.describe("api", "ann", { limits: FIVE }).limits[0]!.limit, 5);
  });
}

test("each part has a decision while the store is down", async (context) => {
  const limiter = createLimiter({
    store: redisStore({ url: "redis://127.0.0.1:1" }),
    telemetry: { onWarning() {} },
    policies: { open: { limits: FIVE }, own: { limits: TWO, onStoreFailure: "local" } },
  });
  context.onTestFinished(() => limiter.close());
  const requests = [
    { policy: "open", key: "a" },
    { policy: "own", key: "b", cost: 2 },
  ];
  assert.equal(await parts(limiter, ...requests), "a true 5, b true 0");
  assert.equal(await parts(limiter, ...requests), "a true 5, b false 0");
});
