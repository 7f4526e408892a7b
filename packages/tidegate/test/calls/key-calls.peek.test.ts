// A decision has the numbers of only one limit, the one that decided. A peek also has `limits`, with the numbers of
// every limit of the policy. Each test has a limiter in memory on a manual clock.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, slidingLog, tokenBucket } from "tidegate";
import { test } from "vitest";
import { createTestLimiter } from "../support/test-limiter.ts";

const request = { policy: "tokens", key: "a" };
const HOUR_MS = 3_600_000;

test("a peek returns the numbers of every limit, and takes nothing", async () => {
  const limits = [
    tokenBucket({ capacity: 1_000, refill: "1000/m", name: "minute" }),
    fixedWindow({ limit: 50_000, window: "1h", name: "hour" }),
  ];
  const { limiter, clock } = createTestLimiter({ tokens: { limits } });
  // At a full hour, the whole window lies ahead. The bucket refills 600 units in 36 s.
  clock.setUs(10 * HOUR_MS * 1_000);
  await limiter.check({ ...request, cost: 600 });
  const expected = [
    { name: "minute", limit: 1_000, remaining: 400, resetAfterMs: 36_000 },
    { name: "hour", limit: 50_000, remaining: 49_400, resetAfterMs: HOUR_MS },
  ];

  const allowed = await limiter.peek(request);
  assert.equal(allowed.limitName, "minute");
  assert.deepEqual(allowed.limits, expected);

  const denied = await limiter.peek({ ...request, cost: 401 });
  assert.equal(denied.allowed, false);
  assert.deepEqual(denied.limits, expected);
});

test("the limit that decides has the same numbers as the decision, also for logs and permits", async () => {
  const jobs = [
    slidingLog({ limit: 3, window: "1h", name: "log" }),
    concurrency({ limit: 5, ttl: "10s", name: "held" }),
  ];
  const { limiter } = createTestLimiter({ jobs: { limits: jobs } });
  const job = { policy: "jobs", key: "a" };
  await limiter.reserve({ ...job, cost: 2 });

  const { limits, limitName, limit, remaining, resetAfterMs } = await limiter.peek(job);

  assert.deepEqual(limits[0], { name: limitName, limit, remaining, resetAfterMs });
  assert.deepEqual(limits[1], { name: "held", limit: 5, remaining: 3, resetAfterMs: 10_000 });
});

test("a key that is blocked or unlimited has the one limit that the decision names", async () => {
  const limits = [tokenBucket({ capacity: 5, refill: "5/m" })];
  const overrides = [
    { key: "bad", blocked: true },
    { key: "vip", unlimited: true },
  ];
  const { limiter } = createTestLimiter({ tokens: { limits, overrides } });

  for (const { key, name } of [
    { key: "bad", name: "blocked" },
    { key: "vip", name: "unlimited" },
  ] as const) {
    const status = await limiter.peek({ ...request, key });
    assert.deepEqual(
      status.limits.map(({ name, remaining }) => ({ name, remaining })),
      [{ name, remaining: status.remaining }],
    );
  }
});

test("a key that a denial has blocked still has its limits, and no other", async () => {
  const limits = [fixedWindow({ limit: 1, window: "1m", name: "minute" })];
  const { limiter } = createTestLimiter({ tokens: { limits, blockFor: "15m" } });
  await limiter.check(request);
  await limiter.check(request);

  const status = await limiter.peek(request);

  assert.equal(status.limitName, "blocked");
  assert.deepEqual(
    status.limits.map(({ name, remaining }) => ({ name, remaining })),
    [{ name: "minute", remaining: 0 }],
  );
});

test("only a peek has limits", async () => {
  const limits = [
    tokenBucket({ capacity: 5, refill: "5/m" }),
    fixedWindow({ limit: 9, window: "1h" }),
  ];
  const { limiter } = createTestLimiter({ tokens: { limits } });

  const decisions = [
    await limiter.check(request),
    await limiter.check({ ...request, cost: 0 }),
    await limiter.check({ ...request, cost: 9 }),
    await limiter.refund(request),
  ];

  for (const decision of decisions) assert.equal("limits" in decision, false);
});
