// Telemetry gets each decision once, and nothing for calls without a decision.

import assert from "node:assert/strict";
import { concurrency, type Decision, fixedWindow, leakyBucket } from "tidegate";
import { test } from "vitest";
import { createTestLimiter } from "./support/test-limiter.ts";

const apiRequest = { policy: "api", key: "a" };
const jobRequest = { policy: "job", key: "j" };
const hour = (limit: number) => [fixedWindow({ limit, window: "1h" })];
const policies = {
  api: {
    limits: hour(10),
    overrides: [
      { key: "free", unlimited: true },
      { key: "bad", blocked: true },
    ],
  },
  job: { limits: [concurrency({ limit: 1, ttl: "10s" })] },
  queue: { limits: [leakyBucket({ rate: "1/s", queue: 3 })] },
};

test("every decision is reported once, as it was returned", async () => {
  const { limiter, told, timer } = createTestLimiter(policies);
  const assertReportedOnce = async (call: () => Promise<Decision>) => {
    const before = told.length;
    const { policy, key, allowed } = await call();
    assert.equal(told.length, before + 1);
    const last = told.at(-1)!;
    assert.partialDeepStrictEqual(last, { policy, key, allowed });
  };

  await assertReportedOnce(() => limiter.check(apiRequest));
  await assertReportedOnce(() => limiter.check({ ...apiRequest, cost: 11 }));
  await assertReportedOnce(() => limiter.check({ ...apiRequest, cost: 0 }));
  await assertReportedOnce(() => limiter.check(apiRequest, { id: "1" }));
  await assertReportedOnce(() => limiter.check(apiRequest, { id: "1" }));
  await assertReportedOnce(() => limiter.check({ ...apiRequest, key: "free" }));
  await assertReportedOnce(() => limiter.check({ ...apiRequest, key: "bad" }));

  await assertReportedOnce(() => limiter.check([apiRequest, { ...apiRequest, key: "b" }]));
  await assertReportedOnce(() => limiter.check([apiRequest, { ...apiRequest, key: "bad" }]));
  await assertReportedOnce(() => limiter.check([{ ...apiRequest, key: "free" }]));

  await assertReportedOnce(() => limiter.reserve(apiRequest));
  await assertReportedOnce(() => limiter.reserve({ ...apiRequest, cost: 11 }));
  await assertReportedOnce(() => limiter.reserve({ ...apiRequest, key: "bad" }));
  await assertReportedOnce(() => limiter.schedule(apiRequest));

  await assertReportedOnce(() => limiter.reserve(jobRequest));
  await assertReportedOnce(() => limiter.reserve(jobRequest));
  await assertReportedOnce(() => limiter.reserve({ ...jobRequest, key: "other" }));

  const beforeJob = told.length;
  await limiter.schedule({ ...jobRequest, key: "third" }, async () => timer.advanceMs(30_000));
  assert.equal(told.length, beforeJob + 1, "the extensions of its permit are not reported");

  const beforeBatch = told.length;
  const batch = await limiter.checkEach([
    apiRequest,
    { ...apiRequest, id: "1" },
    { ...apiRequest, key: "bad" },
  ]);
  assert.deepEqual(told.slice(beforeBatch), batch);
  assert.equal(batch.length, 3);

  const beforeQueue = told.length;
  const first = limiter.schedule({ policy: "queue", key: "q", cost: 2 });
  const second = limiter.schedule({ policy: "queue", key: "q" });
  await first;
  await timer.advanceMs(2_000);
  await second;
  assert.equal(told.length, beforeQueue + 2);
});

test("peeks, settlements, refunds, resets and changes of permits are not reported", async () => {
  const { limiter, told } = createTestLimiter(policies);
  const reservation = await limiter.reserve({ ...apiRequest, cost: 3 });
  const permit = await limiter.reserve(jobRequest);
  const before = told.length;

  await limiter.peek(apiRequest);
  await limiter.peek({ ...apiRequest, key: "bad" });
  await limiter.settle(reservation, 1);
  await limiter.settle(reservation, 1);
  await limiter.refund(apiRequest);
  await limiter.refund(apiRequest, { id: "1" });
  await limiter.extend(permit);
  await limiter.settle(permit);
  await limiter.reset(apiRequest);
  limiter.describe("api", "a");
  await assert.rejects(limiter.check({ ...apiRequest, cost: -1 }));
  await assert.rejects(limiter.checkEach([apiRequest, { ...apiRequest, cost: -1 }]));
  await assert.rejects(limiter.check(apiRequest, { signal: AbortSignal.abort() }));

  assert.equal(told.length, before);
});
