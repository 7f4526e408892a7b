// A request may bring `limits` of its own, which replace those of its policy but continue the key's count. A list of
// requests is charged all or nothing, and its decision has one for each part. The policy "api" allows one request, and
// no window ends during a test.

import assert from "node:assert/strict";
import { type CheckRequest, createLimiter, fixedWindow, type Limiter } from "tidegate";
import { redisStore } from "tidegate/redis";
import { patient } from "tidegate-test-support/patient-policies";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { test } from "vitest";

const limitsOf = (limit: number) => [fixedWindow({ limit, window: "36500d" })];
const api = {
  limits: limitsOf(1),
  overrides: [{ key: "bot", blocked: true }],
};
const LIMIT_OF_2 = limitsOf(2);
const LIMIT_OF_5 = limitsOf(5);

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
      policies: { ...patient({ api }), node: { limits: LIMIT_OF_5, coordination: "local" } },
    });
    context.onTestFinished(() => limiter.close().then(() => redis?.stop()));
    const annUnder2 = { key: "ann", limits: LIMIT_OF_2 };
    const annUnder5 = { key: "ann", limits: LIMIT_OF_5 };

    assert.equal((await limiter.check({ ...annUnder2, cost: 2 })).allowed, true);
    assert.equal((await limiter.check(annUnder2)).allowed, false);
    assert.equal((await limiter.peek(annUnder5)).remaining, 5 - 2);
    assert.equal((await limiter.refund(annUnder5)).remaining, 5 - 2 + 1);

    // Bob has the policy's one unit. Once it is gone, the list is denied and Ann pays nothing.
    assert.equal(
      await checkList(limiter, annUnder5, { key: "bob" }),
      "ann allowed with 3 left, bob allowed with 0 left",
    );
    assert.equal(
      await checkList(limiter, annUnder5, { key: "bob" }),
      "ann allowed with 3 left, bob denied with 0 left",
    );
    assert.match(await checkList(limiter, annUnder5, { key: "bob" }), /bob denied with 0 left/);
    assert.equal(
      await checkList(limiter, annUnder5, { policy: "node", key: "cat" }),
      "ann allowed with 2 left, cat allowed with 4 left",
    );

    // A request's limits do not lift the block of an override.
    assert.equal((await limiter.check({ ...annUnder5, key: "bot" })).allowed, false);
    assert.equal(limiter.describe("api", "ann", { limits: LIMIT_OF_5 }).limits[0]!.limit, 5);
  });
}

test("each part has a decision while the store is down", async (context) => {
  const limiter = createLimiter({
    store: redisStore({ url: "redis://127.0.0.1:1" }),
    telemetry: { onWarning() {} },
    policies: {
      open: { limits: LIMIT_OF_5, onStoreFailure: "allow" },
      own: { limits: LIMIT_OF_2, onStoreFailure: "local" },
    },
  });
  context.onTestFinished(() => limiter.close());
  // Nothing listens on port 1. The first policy fails open without counting, and the second counts in memory.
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
