// Checks docs/coming-from/bottleneck.md against the real Bottleneck.
//
// The first tests are about the page's wrapper, which offers Bottleneck's API on top of Tidegate. Then each `row`
// tests one row of the page's tables, which translate an option of Bottleneck. Both sides get the same jobs on a fake
// clock, and the tests compare when the jobs start. ADA is a request for the policy "api" that `limiterOf` creates.

import assert from "node:assert/strict";
import { Redis } from "ioredis";
import {
  concurrency,
  fixedWindow,
  type Limiter,
  leakyBucket,
  type Requests,
  type ScheduleOptions,
  slidingLog,
  tokenBucket,
} from "tidegate";
import { redisStore } from "tidegate/redis";
import { fc } from "tidegate-test-support/fast-check";
import { startRedis } from "tidegate-test-support/redis-server";
import {
  ADA,
  elapsed,
  fakeTime,
  importWrapper,
  inTurn,
  limiterOf,
  rowsOf,
  START_MS,
  sharedLimiterOf,
  usePackages,
} from "tidegate-test-support/side-by-side";
import { test, vi } from "vitest";

const { createBottleneck } = await importWrapper("docs/coming-from/bottleneck.md");
const require = usePackages("bottleneck@2.19.5");
const row = rowsOf("docs/coming-from/bottleneck.md");
const bottleneck = (options: object) => new (require("bottleneck"))(options);

/** Gives a job to one of the limiters that are compared. */
type Submit = (work: () => Promise<void>, index: number) => Promise<unknown>;

const viaBottleneck = (options: object, job: object = {}): Submit => {
  const limiter = bottleneck(options);
  return (work) => limiter.schedule(job, work);
};
const viaTidegate = (
  limiter: Limiter,
  requests: Requests = ADA,
  options?: ScheduleOptions,
): Submit => {
  return (work) => limiter.schedule(requests, work, options);
};
/** One job every 100 ms. */
const paced = (queue = 100) => leakyBucket({ rate: "10/s", queue });
const permits = (limit: number) => concurrency({ limit, ttl: "30s" });

/**
 * Gives each limiter the same jobs at once, and returns their starts in milliseconds. These are rounded down to 100,
 * because Bottleneck takes some timers for each step.
 */
async function startsOf(
  { jobs, workMs }: { jobs: number; workMs: number },
  create: () => Submit[],
) {
  const pass = fakeTime();
  const startsByLimiter = create().map((submit) => {
    const starts: number[] = [];
    const work = () => {
      starts.push(100 * Math.floor((Date.now() - START_MS) / 100));
      return elapsed(workMs);
    };
    // Some tests drop jobs on purpose. Such a job has no start.
    for (let index = 0; index < jobs; index += 1) submit(work, index).catch(() => undefined);
    return starts;
  });

  await pass(11_000);
  return startsByLimiter;
}

function assertBothStart([original, tidegate]: number[][], expected: number[]): void {
  assert.deepEqual({ original, tidegate }, { original: expected, tidegate: expected });
}

test("the wrapper starts its jobs at the same times, under random options", async () => {
  const times = fc.constantFrom(0, 100, 300, 1_000);
  const drawn = fc.record({ minTime: times, maxConcurrent: fc.integer({ min: 1, max: 5 }) });

  for (const [options, workMs] of await fc.sample(fc.tuple(drawn, times), { numRuns: 10 })) {
    const [original, tidegate] = await startsOf({ jobs: 8, workMs }, () => [
      viaBottleneck(options),
      createBottleneck(options).schedule,
    ]);

    const drawnCase = JSON.stringify({ options, workMs });
    assert.deepEqual(tidegate, original, drawnCase);
    assert.equal(tidegate!.length, 8, drawnCase);
    vi.useRealTimers();
  }
});

test("the wrapper rejects a reservoir", () => {
  assert.throws(() => createBottleneck({ minTime: 1, reservoir: 0 }), /reservoir/);
});

test("in an outage, neither the wrapper nor the original starts a job", async (t) => {
  const redis = await startRedis();
  const clientOptions = { port: redis.port, maxRetriesPerRequest: 5 };
  const original = bottleneck({ minTime: 1, datastore: "ioredis", Redis, clientOptions }).on(
    "error",
    () => {},
  );
  const tidegate = createBottleneck({ minTime: 1, store: redisStore({ url: redis.url }) });
  t.onTestFinished(() => original.disconnect(false));
  const work = vi.fn(async () => {});
  await Promise.all([original.schedule(work), tidegate.schedule(work)]);

  await redis.stop();
  const waiting = assert.rejects(tidegate.schedule(work), /closed/);
  await assert.rejects(original.schedule(work));
  await Promise.all([tidegate.stop(), waiting]);

  // Only the two jobs from before the outage have run.
  assert.equal(work.mock.calls.length, 2);
});

row("`minTime: 100`", async () => {
  const starts = await startsOf({ jobs: 4, workMs: 0 }, () => [
    viaBottleneck({ minTime: 100 }),
    viaTidegate(limiterOf([paced(1)])),
  ]);

  assertBothStart(starts, [0, 100, 200, 300]);
});

row("`maxConcurrent: 5`", async () => {
  const starts = await startsOf({ jobs: 7, workMs: 1_000 }, () => [
    viaBottleneck({ maxConcurrent: 5 }),
    viaTidegate(limiterOf([permits(5)])),
  ]);

  assertBothStart(starts, [0, 0, 0, 0, 0, 1_000, 1_000]);
});

row("`reservoir` with `reservoirRefreshInterval`", async () => {
  const [bottlenecks, bySlidingLog, byFixedWindow] = await startsOf({ jobs: 5, workMs: 0 }, () => [
    viaBottleneck({ reservoir: 2, reservoirRefreshAmount: 2, reservoirRefreshInterval: 5_000 }),
    viaTidegate(limiterOf([slidingLog({ limit: 2, window: "5s" })])),
    viaTidegate(limiterOf([fixedWindow({ limit: 2, window: "5s" })])),
  ]);

  assert.deepEqual(bottlenecks, [0, 0, 5_000, 5_000, 10_000]);
  assert.deepEqual(bySlidingLog, bottlenecks);
  // The clock starts at 3 s, so the first fixed window ends 2 s later.
  assert.deepEqual(byFixedWindow, [0, 0, 2_000, 2_000, 7_000], "twice the calls in the first 5 s");
});

row("`reservoir` with `reservoirIncreaseInterval`", async () => {
  const increase = { reservoirIncreaseAmount: 2, reservoirIncreaseInterval: 1_000 };
  const [bottlenecks, byTokenBucket] = await startsOf({ jobs: 7, workMs: 0 }, () => [
    viaBottleneck({ reservoir: 3, reservoirIncreaseMaximum: 3, ...increase }),
    viaTidegate(limiterOf([tokenBucket({ capacity: 3, refill: "2/s" })])),
  ]);

  assert.deepEqual(bottlenecks, [0, 0, 0, 1_000, 1_000, 2_000, 2_000]);
  // The bucket refills evenly, and the reservoir in steps.
  assert.deepEqual(byTokenBucket, [0, 0, 0, 500, 1_000, 1_500, 2_000]);
});

row("`weight`", async () => {
  const weighed = concurrency({ limit: 6, ttl: "30s", unit: "weight" });
  const [bottlenecks, byUnit, byPlainCost] = await startsOf({ jobs: 3, workMs: 1_000 }, () => [
    viaBottleneck({ minTime: 100, maxConcurrent: 6 }, { weight: 3 }),
    viaTidegate(limiterOf([paced(), weighed]), { ...ADA, cost: { weight: 3 } }),
    viaTidegate(limiterOf([paced(), permits(6)]), { ...ADA, cost: 3 }),
  ]);

  assert.deepEqual(bottlenecks, [0, 100, 1_000]);
  assert.deepEqual(byUnit, bottlenecks);
  assert.deepEqual(byPlainCost, [0, 300, 1_000], "a plain cost slows the pace too");
});

row("`Bottleneck.Group`", async () => {
  const starts = await startsOf({ jobs: 4, workMs: 0 }, () => {
    const group = new (require("bottleneck").Group)({ minTime: 100 });
    const limiter = limiterOf([paced()]);
    return [
      (work, index) => group.key(`${index % 2}`).schedule(work),
      (work, index) => limiter.schedule({ ...ADA, key: `${index % 2}` }, work),
    ];
  });

  assertBothStart(starts, [0, 0, 100, 100]);
});

row("`chain`", async () => {
  const starts = await startsOf({ jobs: 3, workMs: 1_000 }, () => {
    const chained = bottleneck({ maxConcurrent: 2 }).chain(bottleneck({ minTime: 100 }));
    const limiter = limiterOf([permits(2)]);
    limiter.setPolicy("all", { limits: [paced()] });
    return [
      (work) => chained.schedule(work),
      viaTidegate(limiter, [ADA, { policy: "all", key: "all" }]),
    ];
  });

  assertBothStart(starts, [0, 100, 1_000]);
});

row('`datastore: "ioredis"`', async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const options = { id: "api", datastore: "ioredis", Redis, clientOptions: { port: redis.port } };
  const bottlenecks = [0, 1].map(() => bottleneck({ ...options, reservoir: 2 }));
  const limits = [slidingLog({ limit: 2, window: "1h" })];
  const limiters = [0, 1].map(() => sharedLimiterOf(t, redis.url, { limits }));
  t.onTestFinished(async () => {
    await Promise.all(bottlenecks.map((instance) => instance.disconnect()));
  });

  // Two processes share a limit of 2, so the third job finds no room.
  const outcomes = await inTurn([0, 1, 0], async (node) => {
    const hasRoom = await bottlenecks[node].check();
    if (hasRoom) await bottlenecks[node].schedule(async () => undefined);
    const { allowed } = await limiters[node]!.schedule(ADA, () => {}, { retry: false });
    return { original: hasRoom, tidegate: allowed };
  });

  assert.deepEqual(outcomes, [
    { original: true, tidegate: true },
    { original: true, tidegate: true },
    { original: false, tidegate: false },
  ]);
});

row("`updateSettings`", async () => {
  const [originalStarts, tidegateStarts] = await startsOf({ jobs: 3, workMs: 5_000 }, () => {
    const [original, limiter] = [bottleneck({ maxConcurrent: 1 }), limiterOf([permits(1)])];
    elapsed(1_000).then(() => {
      original.updateSettings({ maxConcurrent: 3 });
      limiter.setPolicy("api", { limits: [permits(3)] });
    });
    return [(work) => original.schedule(work), viaTidegate(limiter)];
  });

  assert.deepEqual(originalStarts, [0, 1_000, 1_000]);
  assert.equal(tidegateStarts!.length, 3);
  assert.ok(tidegateStarts![2]! <= 2_000, `starts: ${tidegateStarts}`);
});

row("`highWater`, `strategy`", async () => {
  // One job runs, and two may queue. The fourth would wait for 3 s, which is beyond `maxWait`.
  const { OVERFLOW } = require("bottleneck").strategy;
  const starts = await startsOf({ jobs: 6, workMs: 1_000 }, () => [
    viaBottleneck({ maxConcurrent: 1, highWater: 2, strategy: OVERFLOW }),
    viaTidegate(limiterOf([permits(1)]), ADA, { maxWait: "2500ms" }),
  ]);

  assertBothStart(starts, [0, 1_000, 2_000]);
});

row("`expiration`", async () => {
  const pass = fakeTime();
  const [original, limiter] = [bottleneck({ maxConcurrent: 1 }), limiterOf([permits(1)])];
  // AbortSignal.timeout() does not follow fake timers.
  const timeout = (ms: number) => {
    const controller = new AbortController();
    elapsed(ms).then(() => controller.abort());
    return controller.signal;
  };
  const work = (ms: number, signal: AbortSignal) =>
    new Promise((resolve, reject) => {
      elapsed(ms).then(resolve);
      signal.addEventListener("abort", reject);
    });
  const submits = [
    (ms: number) => original.schedule({ expiration: 500 }, () => elapsed(ms)),
    (ms: number) => limiter.schedule(ADA, () => work(ms, timeout(500))),
  ];

  const ends = submits.map((submit) => Promise.allSettled([400, 400, 600].map(submit)));
  await pass(2_000);

  for (const results of await Promise.all(ends)) {
    assert.deepEqual(
      results.map(({ status }) => status),
      ["fulfilled", "fulfilled", "rejected"],
    );
  }
});

row("`stop`", async () => {
  const stoppedMs: { original?: number; tidegate?: number } = {};
  const noteStop = (side: "original" | "tidegate") => () => {
    stoppedMs[side] = Date.now() - START_MS;
  };

  const starts = await startsOf({ jobs: 2, workMs: 1_000 }, () => {
    const [original, limiter] = [bottleneck({ maxConcurrent: 1 }), limiterOf([permits(1)])];
    elapsed(500).then(() => {
      original.stop().then(noteStop("original"));
      limiter.close().then(noteStop("tidegate"));
    });
    return [(work) => original.schedule(work), viaTidegate(limiter)];
  });

  // Both drop the second job, and wait for the end of the first.
  assertBothStart(starts, [0]);
  assert.ok(stoppedMs.original! >= 1_000, `Bottleneck stopped at ${stoppedMs.original} ms`);
  assert.equal(stoppedMs.tidegate, 1_000);
});
