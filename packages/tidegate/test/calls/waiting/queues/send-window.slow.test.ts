// While the limits have room, the jobs of schedule() do not wait for each other's round trips to the store. Several ask
// at once, within a "send window" that each allowed answer widens and each denial halves. They must still start in
// order, and must not ask for units that are not there.
//
// A round trip takes 20 ms. Jobs are numbered as they are scheduled. `limits` apply to the common key MAIL, and each
// user has 3 units an hour.

import assert from "node:assert/strict";
import {
  concurrency,
  fixedWindow,
  type Limit,
  leakyBucket,
  type PolicyOptions,
  type Requests,
  type ScheduleOptions,
  slidingLog,
  tokenBucket,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { describe, test } from "vitest";
import { createPolicy } from "../../../../src/policy/policy.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualTimer } from "../../../support/manual-timer.ts";
import { createSharedStore } from "../../../support/shared-store.ts";
import { createTestLimiter } from "../../../support/test-limiter.ts";

const MAIL = { policy: "mail", key: "smtp" };
const user = (id: number) => ({ policy: "user", key: `${id}` });
const range = (length: number) => Array.from({ length }, (_, index) => index);

const ROUND_TRIP_MS = 20;

/** Returns outbound times of 10 ms, except that every nth call takes `slowMs`. */
const slowCalls = ({ every, slowMs }: { every: number; slowMs: number }) => {
  return (call: number) => (call % every === 0 ? slowMs : ROUND_TRIP_MS / 2);
};

const ROOMY_BUCKET = tokenBucket({ capacity: 10_000, refill: "10000/s" });

interface Options extends Partial<PolicyOptions> {
  /** Whether the store decides the keys of a list apart, as a Cluster does. */
  readonly hasSlots?: boolean;
  /** The number of limiters. They get the jobs in turn. */
  readonly processes?: number;
  /** The time that the nth call takes to reach the store. The answer always takes 10 ms. */
  readonly outboundMs?: (call: number) => number;
}

/** Creates workers whose store is 20 ms away. */
function createWorkers(limits: Limit[], options: Options = {}) {
  const { hasSlots = false, processes = 1, outboundMs = () => 10, ...policy } = options;
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const sleep = (ms: number) => new Promise<void>((resolve) => timer.after(ms, resolve));

  const store = createSharedStore(clock, { slots: hasSlots });
  const counts = { takes: 0 };
  const runInStore = store.run;
  store.run = async (command) => {
    if (command.kind === "take") counts.takes += 1;
    await sleep(outboundMs(counts.takes));
    const outcome = await runInStore(command);
    await sleep(10);
    return outcome;
  };

  const policies = {
    mail: { limits, timeout: "1s", ...policy },
    user: { limits: [slidingLog({ limit: 3, window: "1h" })], timeout: "1s" },
  } as const;
  const limiters = range(processes).map(
    () =>
      createTestLimiter(policies, { clock, store: wrapStore(store), internal: { timer } }).limiter,
  );

  /** The numbers of the jobs, in the order of their starts. */
  const started: number[] = [];
  let scheduled = 0;
  function schedule(requests: Requests = MAIL, options: ScheduleOptions = {}) {
    const job = scheduled++;
    const work = async () => {
      started.push(job);
    };
    return limiters[job % processes]!.schedule(requests, work, options);
  }

  /** Schedules this many jobs for MAIL at once. */
  function scheduleMany(count: number): void {
    for (let job = 0; job < count; job += 1) schedule();
  }

  /** Resets MAIL in the store at once, as a process beside it would. */
  function resetElsewhere() {
    return runInStore({
      kind: "reset",
      part: { policy: createPolicy("mail", { limits }), key: MAIL.key, cost: 0 },
    });
  }
  return { timer, counts, started, schedule, scheduleMany, resetElsewhere, limiter: limiters[0]! };
}

// Throughput

const WORKLOADS: [name: string, limits: Limit[], requestsOf: (job: number) => Requests][] = [
  ["a token bucket", [ROOMY_BUCKET], () => MAIL],
  ["a window", [fixedWindow({ limit: 10_000, window: "1h" })], () => MAIL],
  ["permits", [concurrency({ limit: 1_000, ttl: "30s" })], () => MAIL],
  ["different costs", [ROOMY_BUCKET], (job) => ({ ...MAIL, cost: 1 + (job % 7) })],
  [
    "different costs in a unit",
    [tokenBucket({ capacity: 1e6, refill: "1000000/s", unit: "tokens" })],
    (job) => ({ ...MAIL, cost: { tokens: 100 + (job % 7) } }),
  ],
  ["lists with the common key first", [ROOMY_BUCKET], (job) => [MAIL, user(job)]],
];

for (const hasSlots of [false, true]) {
  describe(hasSlots ? "on a Cluster" : "on one server", () => {
    for (const [name, limits, requestsOf] of WORKLOADS) {
      test(`500 jobs start in order within 25 round trips, with ${name}`, async () => {
        const { timer, started, schedule } = createWorkers(limits, { hasSlots });

        for (const job of range(500)) schedule(requestsOf(job));
        await timer.advanceMs(25 * ROUND_TRIP_MS);

        assert.deepEqual(started, range(500));
      });
    }
  });
}

test("a steady stream of jobs below the limit builds no backlog", async () => {
  const { timer, started, schedule } = createWorkers([
    tokenBucket({ capacity: 350, refill: "350/s" }),
  ]);

  for (const _ of range(100)) {
    schedule();
    await timer.advanceMs(10);
  }
  await timer.advanceMs(ROUND_TRIP_MS);

  assert.equal(started.length, 100);
});

for (const { name, limits, perSecond } of [
  {
    name: "a token bucket",
    limits: [tokenBucket({ capacity: 50, refill: "350/s" })],
    perSecond: 350,
  },
  {
    name: "a leaky bucket with a short queue",
    limits: [leakyBucket({ rate: "100/s", queue: 10 })],
    perSecond: 100,
  },
  {
    name: "a fast leaky bucket",
    limits: [leakyBucket({ rate: "400/s", queue: 50 })],
    perSecond: 400,
  },
  {
    name: "a leaky bucket with permits",
    limits: [leakyBucket({ rate: "100/s", queue: 10 }), concurrency({ limit: 20, ttl: "30s" })],
    perSecond: 100,
  },
] as const) {
  test(`a backlog drains at the full rate of ${name}, with one call for each job`, async () => {
    const { timer, started, counts, scheduleMany } = createWorkers([...limits]);
    scheduleMany(2 * perSecond);
    await timer.advanceMs(500);
    const afterWarmUp = { jobs: started.length, takes: counts.takes };

    await timer.advanceMs(1_000);

    const jobs = started.length - afterWarmUp.jobs;
    const takes = counts.takes - afterWarmUp.takes;
    assert.ok(Math.abs(jobs - perSecond) <= 0.03 * perSecond, `${jobs} jobs`);
    assert.ok(takes <= 1.03 * jobs, `${takes} calls for ${jobs} jobs`);
    assert.deepEqual(started, range(started.length));
  });
}

test("lists drain at the pace of their common key, wherever it stands in the list", async () => {
  const { timer, started, schedule } = createWorkers([leakyBucket({ rate: "100/s", queue: 10 })]);

  for (const job of range(100)) schedule([user(job), MAIL]);

  // 100 jobs at 100 a second, and a few round trips for the start.
  await timer.advanceMs(1_150);

  assert.deepEqual(started, range(100));
});

// Order

test("jobs keep their order if the network delays some calls, so that others come too early", async () => {
  const { timer, started, counts, scheduleMany } = createWorkers(
    [leakyBucket({ rate: "100/s", queue: 10 })],
    { outboundMs: slowCalls({ every: 9, slowMs: 25 }) },
  );

  scheduleMany(60);
  await timer.advanceMs(1_200);

  assert.ok(counts.takes > 60, "some calls must have been denied and repeated");
  assert.deepEqual(started, range(60));
});

test("jobs with different costs start in order, although their answers overtake each other", async () => {
  const { timer, started, schedule } = createWorkers([ROOMY_BUCKET], {
    outboundMs: slowCalls({ every: 7, slowMs: 18 }),
  });

  for (const job of range(200)) schedule({ ...MAIL, cost: 1 + (job % 2) });
  await timer.advanceMs(20 * ROUND_TRIP_MS);

  assert.deepEqual(started, range(200));
});

test("an invalid cost rejects its own job, and no other", async () => {
  const { timer, started, schedule } = createWorkers([ROOMY_BUCKET]);

  const jobs = range(12).map((job) => schedule({ ...MAIL, cost: job === 5 ? (null as never) : 1 }));
  await assert.rejects(jobs[5]!, { code: "INVALID_REQUEST" });
  await timer.advanceMs(6 * ROUND_TRIP_MS);

  assert.deepEqual(started, range(12).toSpliced(5, 1));
});

test("small jobs do not pass a large one that must wait for its units", async () => {
  const { timer, started, schedule } = createWorkers([
    tokenBucket({ capacity: 100, refill: "100/s" }),
  ]);

  for (const job of range(80)) schedule({ ...MAIL, cost: job === 40 ? 90 : 1 });
  await timer.advanceMs(1_500);

  assert.deepEqual(started, range(80));
});

// Limits without room

test("jobs beyond the limit make no calls to the store", async () => {
  const { timer, started, counts, scheduleMany } = createWorkers([
    slidingLog({ limit: 20, window: "1h" }),
  ]);

  scheduleMany(100);
  await timer.advanceMs(6.5 * ROUND_TRIP_MS);

  assert.equal(started.length, 20);
  assert.equal(counts.takes, 21, "only the first of the waiting jobs has asked");
});

test("competing processes waste fewer calls than they start jobs", async () => {
  const processes = 10;
  const { timer, started, counts, scheduleMany } = createWorkers(
    [slidingLog({ limit: 200, window: "1h" })],
    { processes },
  );

  scheduleMany(2_000);
  await timer.advanceMs(7 * ROUND_TRIP_MS);

  assert.equal(started.length, 200);
  assert.ok(counts.takes - started.length < started.length, `${counts.takes} calls`);
});

test("a list that its user's limit denies holds up no other", async () => {
  const { timer, started, schedule, limiter } = createWorkers([ROOMY_BUCKET]);

  // Uses up the limit of the user of job 50.
  limiter.reserve({ ...user(50), cost: 3 });

  for (const job of range(200)) schedule([MAIL, user(job)]);
  await timer.advanceMs(12.5 * ROUND_TRIP_MS);

  assert.deepEqual(started, range(200).toSpliced(50, 1));
});

test("a shadow policy and an unlimited key leave room for all jobs", async () => {
  const limits = [leakyBucket({ rate: "1/s", queue: 0 })];
  const overrides = [{ key: "other", unlimited: true as const }];
  const { timer, started, schedule } = createWorkers(limits, { shadow: true, overrides });

  for (const job of range(200)) schedule([{ ...MAIL, key: job % 2 ? "other" : "smtp" }, user(job)]);
  await timer.advanceMs(12.5 * ROUND_TRIP_MS);

  assert.equal(started.length, 200);
});

// Denials that are in flight during a reset

describe("a job that arrives after a reset is not denied by an earlier call", () => {
  const HOURLY = [slidingLog({ limit: 5, window: "1h" })];
  const IMPATIENT = { maxWait: "1m" } as const;

  /** Another process resets the key while the answer to the first job's call is on its way. */
  async function scheduleAroundReset(optionsOfFirst: ScheduleOptions): Promise<boolean> {
    const { timer, schedule, limiter, resetElsewhere } = createWorkers(HOURLY);
    await limiter.check({ ...MAIL, cost: 5 });

    schedule(MAIL, optionsOfFirst);
    await timer.advanceMs(0.75 * ROUND_TRIP_MS);
    await resetElsewhere();
    const next = schedule(MAIL, IMPATIENT);
    await timer.advanceMs(5 * ROUND_TRIP_MS);
    return (await next).allowed;
  }

  test("through a forecast", async () => assert.equal(await scheduleAroundReset({}), true));

  test("if the first job gives up", async () =>
    assert.equal(await scheduleAroundReset(IMPATIENT), true));

  test("if equal jobs swap their answers", async () => {
    const { timer, schedule, scheduleMany, limiter, resetElsewhere } = createWorkers(HOURLY);
    // Two allowed jobs open the window for two calls. The third is denied by a block.
    scheduleMany(3);
    await timer.advanceMs(1.25 * ROUND_TRIP_MS);
    limiter.block(MAIL, "1h");
    await timer.advanceMs(1.5 * ROUND_TRIP_MS);

    await resetElsewhere();
    const next = schedule(MAIL, IMPATIENT);
    await timer.advanceMs(5 * ROUND_TRIP_MS);
    assert.equal((await next).allowed, true);
  });
});

// Jobs that end while their call to the store is in flight

test("an abort ends only its own job, and returns its permit", async () => {
  const permits = concurrency({ limit: 100, ttl: "30s" });
  // The calls overtake each other, so an aborted job may have used the answer to another job's call.
  const everFasterMs = [15, 14, 13, 12, 11, 10];
  const outboundMs = (call: number) => everFasterMs[call % everFasterMs.length]!;
  const { timer, started, schedule, limiter } = createWorkers([permits], { outboundMs });
  const aborted: number[] = [];

  for (const job of range(60)) {
    const controller = new AbortController();
    if (job % 3 === 0) timer.after(100 + job, () => controller.abort());
    schedule(MAIL, { signal: controller.signal }).catch(() => aborted.push(job));
  }
  await timer.advanceMs(600);

  // The peek is answered while the timer advances.
  const usage = limiter.peek(MAIL);
  await timer.advanceMs(50);

  assert.ok(aborted.length > 0 && aborted.every((job) => job % 3 === 0), aborted.join());
  assert.deepEqual(
    started,
    range(60).filter((job) => !aborted.includes(job)),
  );
  assert.equal((await usage).remaining, 100);
});

test("close() rejects the jobs whose calls are in flight, and returns their permits", async () => {
  const { timer, started, schedule, limiter } = createWorkers(
    [concurrency({ limit: 100, ttl: "30s" })],
    { processes: 2 },
  );
  const jobs = Promise.allSettled(range(120).map(() => schedule()));
  const midFlightMs = 4.5 * ROUND_TRIP_MS;
  await timer.advanceMs(midFlightMs);

  const closed = limiter.close();
  await timer.advanceMs(500);
  await closed;

  const rejected = (await jobs).filter((job) => job.status === "rejected");
  assert.ok(
    rejected.length > 0 && rejected.every(({ reason }) => reason.code === "LIMITER_CLOSED"),
  );
  assert.equal(started.length + rejected.length, 120);
});
