// A leaky bucket sets a pace: an even gap between jobs. A job of schedule() takes nothing until it can start. So a job
// that gives up wastes no turn, and a job that waits for one limit holds nothing of another.
//
// Jobs ask for the key COMMON, and some also for the key of a host, which has a policy of its own. Each job works for
// 100 ms.

import assert from "node:assert/strict";
import {
  concurrency,
  type Limit,
  leakyBucket,
  type Requests,
  slidingLog,
  tokenBucket,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { describe, test } from "vitest";
import { createManualClock } from "../../support/manual-clock.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const pace = (rate: string) => leakyBucket({ rate, queue: 100 });
const FIVE_PERMITS = concurrency({ limit: 5, ttl: "30s" });
const COMMON = { policy: "common", key: "k" };
const host = (key: number) => ({ policy: "host", key: `${key}` });

/** In "several slots", the store decides the keys of a list apart, as a Cluster does. */
const STORAGES = ["memory", "one slot", "several slots"] as const;

/** Creates a limiter. `starts` has the millisecond at which each job of `schedule` began. */
function create(
  storage: (typeof STORAGES)[number],
  commonLimits: Limit[],
  hostLimits = [pace("1/s")],
) {
  const clock = createManualClock();
  const store =
    storage === "memory"
      ? undefined
      : createSharedStore(clock, { slots: storage === "several slots" });
  const { limiter, timer } = createTestLimiter(
    {
      common: { limits: commonLimits, ...(store && { timeout: "1s" }) },
      host: { limits: hostLimits },
    },
    { clock, store: store && wrapStore(store) },
  );

  const startUs = clock.now();
  const starts: number[] = [];
  const sleep = (ms: number) => new Promise<void>((resolve) => timer.after(ms, resolve));
  const schedule = (requests: Requests, signal = new AbortController().signal) => {
    const work = () => {
      starts.push((clock.now() - startUs) / 1_000);
      return sleep(100);
    };
    return limiter.schedule(requests, work, { signal });
  };

  /** Schedules a job for COMMON that gives up after this time. */
  const scheduleWithTimeout = (timeoutMs: number) => {
    const timeout = new AbortController();
    timer.after(timeoutMs, () => timeout.abort());
    schedule(COMMON, timeout.signal).catch(() => undefined);
  };

  /** Lets each further command take this long to reach the shared store, and its answer to return. */
  const delayStore = ({ outboundMs, returnMs }: { outboundMs: number; returnMs?: number }) => {
    const send = store!.run;
    store!.run = (command) => {
      const answer = sleep(outboundMs).then(() => send(command));
      return returnMs === undefined ? answer : answer.finally(() => sleep(returnMs));
    };
  };
  return { limiter, timer, starts, schedule, scheduleWithTimeout, delayStore };
}

for (const storage of STORAGES) {
  describe(`in ${storage}`, () => {
    test("jobs that time out use up no turns", async () => {
      const { timer, starts, scheduleWithTimeout } = create(storage, [pace("10/s"), FIVE_PERMITS]);

      // 15 jobs a second arrive for 10 s, which is more than the pace.
      for (let count = 0; count < 150; count += 1) {
        scheduleWithTimeout(1_000);
        await timer.advanceMs(67);
      }

      // The last 5 s still have the full 10 starts a second.
      assert.equal(starts.filter((ms) => ms > 5_000).length, 50);
    });

    for (const { perSecond, gapMs } of [
      { perSecond: 20, gapMs: 33 },
      { perSecond: 100, gapMs: 7 },
      { perSecond: 500, gapMs: 1 },
    ]) {
      test(`jobs that time out do not stall a pace of ${perSecond}/s`, async () => {
        const { timer, starts, scheduleWithTimeout } = create(storage, [pace(`${perSecond}/s`)]);
        for (let ms = 0; ms < 1_000; ms += gapMs) {
          scheduleWithTimeout(100);
          await timer.advanceMs(gapMs);
        }

        assert.equal(starts.filter((ms) => ms >= 500 && ms < 1_000).length, perSecond / 2);
      });
    }

    test("jobs that wait for their own pace hold no common permits", async () => {
      const { timer, starts, schedule } = create(storage, [FIVE_PERMITS], [pace("1/10s")]);

      // Ten hosts have four pages each, which start 10 s apart.
      for (let page = 0; page < 40; page += 1) schedule([host(Math.floor(page / 4)), COMMON]);
      await timer.advanceMs(31_000);

      assert.equal(starts.length, 40);
    });

    test("a common log counts a job when it starts", async () => {
      const { timer, starts, schedule } = create(storage, [slidingLog({ limit: 5, window: "1s" })]);
      for (let message = 0; message < 40; message += 1) {
        schedule([host(Math.floor(message / 4)), COMMON]);
      }
      await timer.advanceMs(15_000);

      assert.equal(starts.length, 40);
      assert.ok(
        // Each start is at least a window after the fifth before it.
        starts.slice(5).every((ms, index) => ms - starts[index]! >= 1_000),
        starts.join(),
      );
    });

    test("maxWait also bounds a job with a cost of 0", async () => {
      const { limiter } = create(storage, [pace("1/h")]);
      await limiter.check(COMMON);
      const job = limiter.schedule({ ...COMMON, cost: 0 }, undefined, { maxWait: "1m" });
      assert.equal((await job).allowed, false);
    });

    test("a list of two paces starts when both are due", async () => {
      const { limiter, timer, starts, schedule } = create(storage, [pace("1/s")]);
      await limiter.check(COMMON);
      await timer.advanceMs(500);
      schedule([host(0), COMMON]);
      await timer.advanceMs(5_000);

      assert.deepEqual(starts, [1_000]);
    });

    for (const limitOf of [pace, (refill: string) => tokenBucket({ capacity: 1, refill })]) {
      test(`a waiting job notices the raised rate of a ${limitOf("1/m").algorithm}`, async () => {
        const { limiter, timer, starts, schedule } = create(storage, [limitOf("1/m")]);
        schedule(COMMON);
        schedule(COMMON);
        await timer.advanceMs(2_000);

        limiter.setPolicy("common", { limits: [limitOf("10/s")] });
        await timer.advanceMs(1_000);

        assert.equal(starts.length, 2);
      });

      test(`an override wakes a job that waits under a ${limitOf("1/m").algorithm}`, async () => {
        const { limiter, timer, starts, schedule } = create(storage, [limitOf("1/m")]);
        schedule(COMMON);
        schedule(COMMON);
        await timer.advanceMs(2_500);

        limiter.setOverride("common", COMMON.key, { unlimited: true });
        await timer.advanceMs(1);

        assert.equal(starts.length, 2);
      });
    }
  });
}

const MAX_EARLY_MS = 5;

test("a fast pace is reached, at most 5 ms early, with a store that is a millisecond away", async () => {
  const { timer, starts, schedule, delayStore } = create("one slot", [pace("500/s")]);
  delayStore({ outboundMs: 1 });

  for (let count = 0; count < 100; count += 1) schedule(COMMON);
  await timer.advanceMs(400);

  assert.equal(starts.length, 100);
  // The first job is due after the millisecond to the store, and another one every 2 ms.
  const earlyMs = starts.map((ms, index) => 1 + 2 * index - ms);
  assert.ok(
    earlyMs.every((ms) => ms >= 0 && ms <= MAX_EARLY_MS),
    earlyMs.join(),
  );
});

// A round trip takes from a small part of the gap between two jobs to four fifths of it.
for (const { perSecond, tripMs } of [
  { perSecond: 4, tripMs: 20 },
  { perSecond: 10, tripMs: 20 },
  { perSecond: 10, tripMs: 80 },
  { perSecond: 20, tripMs: 22 },
  { perSecond: 7, tripMs: 20 },
  { perSecond: 30, tripMs: 20 },
  { perSecond: 40, tripMs: 20 },
]) {
  test(`a pace of ${perSecond}/s is kept with a store that is ${tripMs} ms away`, async () => {
    const { timer, starts, schedule, delayStore } = create("one slot", [pace(`${perSecond}/s`)]);
    delayStore({ outboundMs: tripMs / 2, returnMs: tripMs / 2 });

    for (let count = 0; count <= 3 * perSecond; count += 1) schedule(COMMON);
    await timer.advanceMs(6_000);

    const lateMs = starts[3 * perSecond]! - starts[0]! - 3_000;
    assert.ok(lateMs >= -MAX_EARLY_MS && lateMs <= 200, starts.join());
  });
}

test("equal jobs that cannot wait are denied together, and a smaller one still asks", async () => {
  const { limiter, timer, delayStore } = create("one slot", [
    slidingLog({ limit: 3, window: "1h" }),
  ]);
  await limiter.check({ ...COMMON, cost: 2 });
  delayStore({ outboundMs: 20 });

  // One unit is left. Twenty jobs want 2, and the last one wants 1.
  const ends: boolean[] = [];
  for (const cost of [...Array(20).fill(2), 1]) {
    limiter
      .schedule({ ...COMMON, cost }, undefined, { maxWait: "1m" })
      .then(({ allowed }) => ends.push(allowed));
  }
  await timer.advanceMs(100);

  assert.deepEqual(ends, [...Array(20).fill(false), true]);
});
