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
  ...[fixedWindow, slidingLog, slidingWindow].map((algorithm) =>
    algorithm({ limit: 5, window: "1s" }),
  ),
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

const BURST_SIZE = 50;
const BURST_MAX_WAIT_MS = 2_100;

/** Uses up a limit and schedules a burst. 10 ms later come a job that can wait 2 s, and one that can wait 3 s. */
async function runBurst(limit: Limit) {
  const {
    limiter,
    timer,
    told: reported,
    schedule,
  } = create(limit, concurrency({ limit: 5, ttl: "1m" }));
  await limiter.check({ ...API, cost: 5 });

  const burst = Array.from({ length: BURST_SIZE }, () =>
    schedule(API, { maxWaitMs: BURST_MAX_WAIT_MS }),
  );
  await timer.advanceMs(10);
  const impatient = schedule(API, { maxWaitMs: 2_000 });
  const patient = schedule(API, { maxWaitMs: 3_000 });
  await timer.advanceMs(4_000);

  const denials = (await Promise.all(burst)).filter(({ allowed }) => !allowed);
  return { denials, impatient: await impatient, patient: await patient, reported };
}

for (const limit of LIMITS_OF_5_PER_SECOND) {
  test(`${limit.algorithm}: the jobs of a burst whose turn is too late are denied at once`, async () => {
    const { denials } = await runBurst(limit);

    // Two seconds bring 10 units. The leaky bucket is busy with the check for the first second, and then starts only 6
    // jobs, at 1,000, 1,200, … 2,000 ms.
    const startedInTime = limit === LEAKY_BUCKET ? 6 : 10;
    assert.equal(denials.length, BURST_SIZE - startedInTime);
    for (const { endMs, retryAfterMs } of denials) {
      assert.equal(endMs, 0);
      assert.ok(retryAfterMs! > BURST_MAX_WAIT_MS);
    }
  });

  test(`${limit.algorithm}: a job behind a burst is denied at once, unless it can wait for its turn`, async () => {
    const { impatient, patient } = await runBurst(limit);

    assert.equal(impatient.endMs, 10);
    assert.equal(patient.allowed, true);
  });

  test(`${limit.algorithm}: denials by the forecast are reported`, async () => {
    const { denials, impatient, reported } = await runBurst(limit);

    const reportedDenials = reported.filter(({ allowed }) => !allowed);
    assert.deepEqual(
      reportedDenials.map(({ limitName, retryAfterMs }) => ({ limitName, retryAfterMs })),
      [...denials, impatient].map(({ limitName, retryAfterMs }) => ({ limitName, retryAfterMs })),
    );
  });
}

const AMPLE_MS = 60_000;

/** Schedules jobs at once, and returns the time at which each has started, or null for a denial. */
async function findStartTimes(limit: Limit, jobs: { cost: number; maxWaitMs: number }[]) {
  const { timer, schedule } = create(limit);
  const decisions = jobs.map(({ cost, maxWaitMs }) => schedule({ ...API, cost }, { maxWaitMs }));
  await timer.advanceMs(AMPLE_MS);
  return (await Promise.all(decisions)).map(({ allowed, endMs }) => (allowed ? endMs : null));
}

test("a job that can wait until its turn is never denied", () => {
  const limitArbitrary = fc.constantFrom(...LIMITS_OF_5_PER_SECOND);
  const costsArbitrary = fc.array(fc.nat(5), { minLength: 4 });

  return fc.assert(
    fc.property(limitArbitrary, costsArbitrary, async (limit, costs) => {
      const patientJobs = costs.map((cost) => ({ cost, maxWaitMs: AMPLE_MS + 1 }));
      const turnsMs = await findStartTimes(limit, patientJobs);

      const tightJobs = costs.map((cost, index) => {
        const turnMs = turnsMs[index] ?? null;
        return { cost, maxWaitMs: turnMs === null ? 0 : turnMs + 1 };
      });
      assert.deepEqual(await findStartTimes(limit, tightJobs), turnsMs);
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
