// schedule() forecasts the turn of each waiting job from the rate of the limit and the costs of the jobs ahead. A job
// whose turn lies beyond its `maxWait` is denied at once. The forecast is a lower bound, so it never denies a job that
// could have started in time.

import assert from "node:assert/strict";
import {
  concurrency,
  fixedWindow,
  type Limit,
  leakyBucket,
  type Requests,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { createTestLimiter } from "../../../support/test-limiter.ts";

const API = { policy: "api", key: "k" };
const LEAKY_BUCKET = leakyBucket({ rate: "5/s", queue: 100 });
const LIMITS_OF_5_PER_SECOND = [
  LEAKY_BUCKET,
  tokenBucket({ capacity: 5, refill: "5/s" }),
  ...[fixedWindow, slidingLog, slidingWindow].map((create) => create({ limit: 5, window: "1s" })),
];

/** Creates a limiter with these limits for "api". Its other policy, "host", lets a key start one job an hour. */
function create(...limits: Limit[]) {
  const host = { limits: [leakyBucket({ rate: "1/h", queue: 1 })] };
  const fixture = createTestLimiter({ api: { limits }, host });
  const startUs = fixture.clock.now();

  /** Schedules a job. Returns its decision, and the time from the start of the test until it was made. */
  const schedule = async (
    requests: Requests,
    { maxWaitMs }: { maxWaitMs?: number | undefined } = {},
  ) => {
    const maxWait = maxWaitMs === undefined ? undefined : `${maxWaitMs}ms`;
    const decision = await fixture.limiter.schedule(requests, undefined, { maxWait });
    return { ...decision, endMs: (fixture.clock.now() - startUs) / 1_000 };
  };
  return { ...fixture, schedule };
}

for (const limit of LIMITS_OF_5_PER_SECOND) {
  test(`under a ${limit.algorithm}, late jobs are denied at once and reported`, async () => {
    const {
      limiter,
      timer,
      told: reported,
      schedule,
    } = create(limit, concurrency({ limit: 5, ttl: "1m" }));
    await limiter.check({ ...API, cost: 5 });

    const burst = Array.from({ length: 50 }, () => schedule(API, { maxWaitMs: 2_100 }));
    await timer.advanceMs(10);
    const late = schedule(API, { maxWaitMs: 2_000 });
    const patient = schedule(API, { maxWaitMs: 3_000 });
    await timer.advanceMs(4_000);

    // Two seconds bring 10 units, so 40 of the 50 jobs are late. The leaky bucket is busy with the check for the first
    // second, and then starts only 6 jobs, at 1,000, 1,200, … 2,000 ms.
    const denials = (await Promise.all(burst)).filter(({ allowed }) => !allowed);
    assert.equal(denials.length, limit === LEAKY_BUCKET ? 44 : 40);
    assert.ok(denials.every(({ endMs, retryAfterMs }) => endMs === 0 && retryAfterMs! > 2_100));
    assert.equal((await late).endMs, 10);
    assert.equal((await patient).allowed, true);

    const reportedDenials = reported.filter(({ allowed }) => !allowed);
    const returnedDenials = [...denials, await late];
    assert.deepEqual(
      reportedDenials.map(({ limitName, retryAfterMs }) => ({ limitName, retryAfterMs })),
      returnedDenials.map(({ limitName, retryAfterMs }) => ({ limitName, retryAfterMs })),
    );
  });
}

const AMPLE_MS = 60_000;

/**
 * Schedules a job for each cost, and returns the time at which each has started, or -1 for a denial.
 * @param turnsMs each job may wait 1 ms longer than its entry. A job without one has ample time.
 */
async function findStartTimes(limit: Limit, costs: number[], turnsMs: number[] = []) {
  const { timer, schedule } = create(limit);
  const jobs = costs.map((cost, index) =>
    schedule({ ...API, cost }, { maxWaitMs: (turnsMs[index] ?? AMPLE_MS) + 1 }),
  );
  await timer.advanceMs(AMPLE_MS);
  return (await Promise.all(jobs)).map(({ allowed, endMs }) => (allowed ? endMs : -1));
}

test("a job that can wait until its turn is never denied", () => {
  const limitArbitrary = fc.constantFrom(...LIMITS_OF_5_PER_SECOND);
  const costsArbitrary = fc.array(fc.nat(5), { minLength: 4 });

  return fc.assert(
    fc.property(limitArbitrary, costsArbitrary, async (limit, costs) => {
      const turnsMs = await findStartTimes(limit, costs);
      assert.deepEqual(await findStartTimes(limit, costs, turnsMs), turnsMs);
    }),
    { numRuns: sized(100) },
  );
});

test("aborted jobs, and lists that wait for another key, make no job late", async () => {
  const { limiter, timer, schedule } = create(LEAKY_BUCKET);
  await limiter.check(API);

  // At 5 a second, either group of 50 would delay the last job by 10 s if it counted.
  for (let count = 0; count < 50; count += 1) {
    schedule([API, { policy: "host", key: count === 0 ? "a" : "b" }]);
  }
  const abort = new AbortController();
  for (let count = 0; count < 50; count += 1) {
    limiter.schedule(API, undefined, { signal: abort.signal }).catch(() => undefined);
  }
  await timer.advanceMs(10);
  abort.abort();
  await timer.advanceMs(10);

  const job = schedule(API, { maxWaitMs: 2_000 });
  await timer.advanceMs(2_000);

  assert.equal((await job).allowed, true);
});

for (const call of ["reset", "refund"] as const) {
  test(`a forecast from before a ${call} denies no new job`, async () => {
    const { limiter, timer, schedule } = create(tokenBucket({ capacity: 5, refill: "1/h" }));
    await limiter.check({ ...API, cost: 5 });
    const first = schedule(API);
    await timer.advanceMs(10);

    await (call === "reset" ? limiter.reset(API) : limiter.refund({ ...API, cost: 5 }));
    const next = schedule(API, { maxWaitMs: 1_000 });
    await timer.advanceMs(20_000);

    assert.equal((await first).allowed, true);
    assert.equal((await next).allowed, true);
  });
}

test("the rate of the first job does not apply to jobs with other limits", async () => {
  const { limiter, timer, schedule } = create(tokenBucket({ capacity: 1, refill: "1/s" }));
  await limiter.check(API);
  const limits = [tokenBucket({ capacity: 100, refill: "100/s" })];

  const jobs = [
    schedule(API),
    ...Array.from({ length: 9 }, () => schedule({ ...API, limits }, { maxWaitMs: 3_000 })),
  ];
  await timer.advanceMs(3_000);

  assert.equal((await Promise.all(jobs)).filter(({ allowed }) => allowed).length, 10);
});

test("jobs that give up behind a permit are reported", async () => {
  const { limiter, timer, told: reported, schedule } = create(concurrency({ limit: 1, ttl: "1m" }));
  await limiter.reserve(API);

  for (const maxWaitMs of [undefined, 100, 100]) schedule(API, { maxWaitMs });
  await timer.advanceMs(100);

  assert.deepEqual(
    reported.map(({ allowed }) => allowed),
    [true, false, false],
    "the holder, and the two jobs with a maxWait",
  );
});
