// The telemetry hook onDecision gets each decision exactly once, whichever call has made it. Calls that decide nothing,
// such as peeks and refunds, are not reported.

import assert from "node:assert/strict";
import { concurrency, type Decision, fixedWindow, leakyBucket } from "tidegate";
import { test } from "vitest";
import { createTestLimiter } from "./support/test-limiter.ts";

const apiRequest = { policy: "api", key: "a" };
const jobRequest = { policy: "job", key: "j" };
const LIMIT = 10;
const policies = {
  api: {
    limits: [fixedWindow({ limit: LIMIT, window: "1h" })],
    overrides: [
      { key: "unlimited", unlimited: true },
      { key: "blocked", blocked: true },
    ],
  },
  job: { limits: [concurrency({ limit: 1, ttl: "10s" })] },
  queue: { limits: [leakyBucket({ rate: "1/s", queue: 3 })] },
};

/** Creates a limiter. `reported` has the decisions that its telemetry has got. */
function createReportingLimiter() {
  const { limiter, timer, told: reported } = createTestLimiter(policies);

  /** Makes a call, and asserts that its decision is the only new report. */
  async function assertReportedOnce(call: () => Promise<Decision>): Promise<void> {
    const before = reported.length;
    const { policy, key, allowed } = await call();
    assert.equal(reported.length, before + 1);
    assert.partialDeepStrictEqual(reported.at(-1), { policy, key, allowed });
  }

  return { limiter, timer, reported, assertReportedOnce };
}

test("a check is reported once, also if it is denied, repeated or overridden", async () => {
  const { limiter, assertReportedOnce } = createReportingLimiter();

  await assertReportedOnce(() => limiter.check(apiRequest));
  await assertReportedOnce(() => limiter.check({ ...apiRequest, cost: LIMIT + 1 }));
  await assertReportedOnce(() => limiter.check({ ...apiRequest, cost: 0 }));
  await assertReportedOnce(() => limiter.check(apiRequest, { id: "1" }));
  await assertReportedOnce(() => limiter.check(apiRequest, { id: "1" }));
  await assertReportedOnce(() => limiter.check({ ...apiRequest, key: "unlimited" }));
  await assertReportedOnce(() => limiter.check({ ...apiRequest, key: "blocked" }));
});

test("a list is reported as one decision", async () => {
  const { limiter, assertReportedOnce } = createReportingLimiter();

  await assertReportedOnce(() => limiter.check([apiRequest, { ...apiRequest, key: "b" }]));
  await assertReportedOnce(() => limiter.check([apiRequest, { ...apiRequest, key: "blocked" }]));
  await assertReportedOnce(() => limiter.check([{ ...apiRequest, key: "unlimited" }]));
});

test("a reservation or a scheduled request is reported once", async () => {
  const { limiter, assertReportedOnce } = createReportingLimiter();

  await assertReportedOnce(() => limiter.reserve(apiRequest));
  await assertReportedOnce(() => limiter.reserve({ ...apiRequest, cost: LIMIT + 1 }));
  await assertReportedOnce(() => limiter.reserve({ ...apiRequest, key: "blocked" }));
  await assertReportedOnce(() => limiter.schedule(apiRequest));
});

test("a request for a permit is reported once, also if the permit is taken", async () => {
  const { limiter, assertReportedOnce } = createReportingLimiter();

  await assertReportedOnce(() => limiter.reserve(jobRequest));
  await assertReportedOnce(() => limiter.reserve(jobRequest));
  await assertReportedOnce(() => limiter.reserve({ ...jobRequest, key: "other" }));
});

test("the extensions of a long job's permit are not reported", async () => {
  const { limiter, timer, reported } = createReportingLimiter();

  // The job runs for three times the ttl of its permit.
  await limiter.schedule(jobRequest, async () => timer.advanceMs(30_000));

  assert.equal(reported.length, 1);
});

test("each decision of a batch is reported, as it was returned", async () => {
  const { limiter, reported } = createReportingLimiter();
  // This makes the second request of the batch a repetition.
  await limiter.check(apiRequest, { id: "1" });
  const before = reported.length;

  const batch = await limiter.checkEach([
    apiRequest,
    { ...apiRequest, id: "1" },
    { ...apiRequest, key: "blocked" },
  ]);

  assert.deepEqual(reported.slice(before), batch);
  assert.equal(batch.length, 3);
});

test("a request that waits in a queue is reported once", async () => {
  const { limiter, timer, reported } = createReportingLimiter();

  const immediate = limiter.schedule({ policy: "queue", key: "q", cost: 2 });
  const queued = limiter.schedule({ policy: "queue", key: "q" });
  await immediate;
  await timer.advanceMs(2_000);
  await queued;

  assert.equal(reported.length, 2);
});

test("peeks, settlements, refunds, resets and changes of permits are not reported", async () => {
  const { limiter, reported } = createReportingLimiter();
  const reservation = await limiter.reserve({ ...apiRequest, cost: 3 });
  const permit = await limiter.reserve(jobRequest);
  const before = reported.length;

  await limiter.peek(apiRequest);
  await limiter.peek({ ...apiRequest, key: "blocked" });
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

  assert.equal(reported.length, before);
});
