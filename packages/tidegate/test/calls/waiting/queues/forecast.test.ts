// A job whose turn lies beyond its maxWait is denied at once, and no other job is.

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
const PACE = leakyBucket({ rate: "5/s", queue: 100 });
const RATES = [
  PACE,
  tokenBucket({ capacity: 5, refill: "5/s" }),
  ...[fixedWindow, slidingLog, slidingWindow].map((create) => create({ limit: 5, window: "1s" })),
];

function create(...limits: Limit[]) {
  const host = { limits: [leakyBucket({ rate: "1/h", queue: 1 })] };
  const fixture = createTestLimiter({ api: { limits }, host });
  const startUs = fixture.clock.now();

  /** Schedules a job. Returns its decision, and the time from the start of the test until it was made. */
  const run = async (requests: Requests, maxWaitMs?: number) => {
    const maxWait = maxWaitMs === undefined ? undefined : `${maxWaitMs}ms`;
    const decision = await fixture.limiter.schedule(requests, undefined, { maxWait });
    return { ...decision, endMs: (fixture.clock.now() - startUs) / 1_000 };
  };
  return { ...fixture, run };
}

for (const limit of RATES) {
  test(`under a ${limit.algorithm}, late jobs are denied at once and reported`, async () => {
    const { limiter, timer, told, run } = create(limit, concurrency({ limit: 5, ttl: "1m" }));
    await limiter.check({ ...API, cost: 5 });

    const burst = Array.from({ length: 50 }, () => run(API, 2_100));
    await timer.advanceMs(10);
    const late = run(API, 2_000);
    const patient = run(API, 3_000);
    await timer.advanceMs(4_000);

    const denials = (await Promise.all(burst)).filter(({ allowed }) => !allowed);
    assert.equal(denials.length, limit === PACE ? 44 : 40);
    assert.ok(denials.every(({ endMs, retryAfterMs }) => endMs === 0 && retryAfterMs! > 2_100));
    assert.equal((await late).endMs, 10);
    assert.equal((await patient).allowed, true);

    const reported = told.filter(({ allowed }) => !allowed);
    const returned = [...denials, await late];
    assert.deepEqual(
      reported.map(({ limitName, retryAfterMs }) => ({ limitName, retryAfterMs })),
      returned.map(({ limitName, retryAfterMs }) => ({ limitName, retryAfterMs })),
    );
  });
}

test("a job that can wait until its turn is never denied", () =>
  fc.assert(
    fc.property(
      fc.constantFrom(...RATES),
      fc.array(fc.nat(5), { minLength: 4 }),
      async (limit, costs) => {
        const endsOf = async (waits: number[]) => {
          const { timer, run } = create(limit);
          const jobs = costs.map((cost, at) => run({ ...API, cost }, (waits[at] ?? 60_000) + 1));
          await timer.advanceMs(60_000);
          return (await Promise.all(jobs)).map(({ allowed, endMs }) => (allowed ? endMs : -1));
        };

        // Find the turns with ample time, and then let each job wait only 1 ms longer than its turn.
        const turns = await endsOf([]);
        assert.deepEqual(await endsOf(turns), turns);
      },
    ),
    { numRuns: sized(100) },
  ));

test("aborted jobs, and lists that wait for another key, make no job late", async () => {
  const { limiter, timer, run } = create(PACE);
  await limiter.check(API);
  for (let count = 0; count < 50; count += 1) {
    run([API, { policy: "host", key: count === 0 ? "a" : "b" }]);
  }
  const abort = new AbortController();
  for (let count = 0; count < 50; count += 1) {
    limiter.schedule(API, undefined, { signal: abort.signal }).catch(() => undefined);
  }
  await timer.advanceMs(10);
  abort.abort();
  await timer.advanceMs(10);

  const job = run(API, 2_000);
  await timer.advanceMs(2_000);

  assert.equal((await job).allowed, true);
});

for (const call of ["reset", "refund"] as const) {
  test(`a forecast from before a ${call} denies no new job`, async () => {
    const { limiter, timer, run } = create(tokenBucket({ capacity: 5, refill: "1/h" }));
    await limiter.check({ ...API, cost: 5 });
    const first = run(API);
    await timer.advanceMs(10);

    await (call === "reset" ? limiter.reset(API) : limiter.refund({ ...API, cost: 5 }));
    const next = run(API, 1_000);
    await timer.advanceMs(20_000);

    assert.equal((await first).allowed, true);
    assert.equal((await next).allowed, true);
  });
}

test("the rate of the first job does not apply to jobs with other limits", async () => {
  const { limiter, timer, run } = create(tokenBucket({ capacity: 1, refill: "1/s" }));
  await limiter.check(API);
  const limits = [tokenBucket({ capacity: 100, refill: "100/s" })];

  const jobs = [run(API), ...Array.from({ length: 9 }, () => run({ ...API, limits }, 3_000))];
  await timer.advanceMs(3_000);

  assert.equal((await Promise.all(jobs)).filter(({ allowed }) => allowed).length, 10);
});

test("jobs that give up behind a permit are reported", async () => {
  const { limiter, timer, told, run } = create(concurrency({ limit: 1, ttl: "1m" }));
  await limiter.reserve(API);

  for (const maxWait of [undefined, 100, 100]) run(API, maxWait);
  await timer.advanceMs(100);

  assert.deepEqual(
    told.map(({ allowed }) => allowed),
    [true, false, false],
  );
});
