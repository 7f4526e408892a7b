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
const TWO = limitsOf(2);
const FIVE = limitsOf(5);

/** Checks a list, and describes the decision of each part, such as "ann allowed with 3 left". */
async function checkList(limiter: Limiter, ...requests: CheckRequest[]): Promise<string> {
  const { parts: decisions = [] } = await limiter.check(requests);
  return decisions
    .filter((decision) => decision !== undefined)
    .map(
      ({ key, allowed, remaining }) =>
        `${key} ${allowed ? "allowed" : "denied"} with ${remaining} left`,
    )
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
    const small = { key: "ann", limits: TWO };
    const large = { key: "ann", limits: FIVE };

    assert.equal((await limiter.check({ ...small, cost: 2 })).allowed, true);
    assert.equal((await limiter.check(small)).allowed, false);
    assert.equal((await limiter.peek(large)).remaining, 3);
    assert.equal((await limiter.refund(large)).remaining, 4);

    assert.equal(
      await checkList(limiter, large, { key: "bob" }),
      "ann allowed with 3 left, bob allowed with 0 left",
    );
    assert.equal(
      await checkList(limiter, large, { key: "bob" }),
      "ann allowed with 3 left, bob denied with 0 left",
    );
    assert.match(await checkList(limiter, large, { key: "bob" }), /bob denied with 0 left/);
    assert.equal(
      await checkList(limiter, large, { policy: "node", key: "cat" }),
      "ann allowed with 2 left, cat allowed with 4 left",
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

  assert.equal(
    await checkList(limiter, ...requests),
    "a allowed with 5 left, b allowed with 0 left",
  );
  assert.equal(
    await checkList(limiter, ...requests),
    "a allowed with 5 left, b denied with 0 left",
  );
});
