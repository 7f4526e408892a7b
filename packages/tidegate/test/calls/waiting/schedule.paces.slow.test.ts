// Under a leaky bucket, a job of schedule takes nothing until it can start.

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
const FIVE = concurrency({ limit: 5, ttl: "30s" });
const ALL = { policy: "all", key: "k" };
const each = (key: number) => ({ policy: "each", key: `${key}` });

/** Creates a limiter. `run` schedules a job of 100 ms, and `starts` has the millisecond at which each began. */
function create(where: string, all: Limit[], own = [pace("1/s")]) {
  const clock = createManualClock();
  const store =
    where === "memory" ? undefined : createSharedStore(clock, { slots: where === "several slots" });
  const { limiter, timer } = createTestLimiter(
    { all: { limits: all, ...(store && { timeout: "1s" }) }, each: { limits: own } },
    { clock, store: store && wrapStore(store) },
  );

  const startUs = clock.now();
  const starts: number[] = [];
  const sleep = (ms: number) => new Promise<void>((resolve) => timer.after(ms, resolve));
  const run = (requests: Requests, signal = new AbortController().signal) => {
    const work = () => {
      starts.push((clock.now() - startUs) / 1_000);
      return sleep(100);
    };
    return limiter.schedule(requests, work, { signal });
  };
  return { limiter, store, timer, starts, sleep, run };
}

for (const where of ["memory", "one slot", "several slots"]) {
  describe(`in ${where}`, () => {
    test("trap 65: jobs that time out use up no slots", async () => {
      const { timer, starts, run } = create(where, [pace("10/s"), FIVE]);

      for (let count = 0; count < 150; count += 1) {
        const timeout = new AbortController();
        timer.after(1_000, () => timeout.abort());
        run(ALL, timeout.signal).catch(() => undefined);
        await timer.advanceMs(67);
      }

      assert.equal(starts.filter((ms) => ms > 5_000).length, 50);
    });

    for (const { perSecond, gapMs } of [
      { perSecond: 20, gapMs: 33 },
      { perSecond: 100, gapMs: 7 },
      { perSecond: 500, gapMs: 1 },
    ]) {
      test(`jobs that time out do not stall a pace of ${perSecond}/s`, async () => {
        const { timer, starts, run } = create(where, [pace(`${perSecond}/s`)]);
        for (let ms = 0; ms < 1_000; ms += gapMs) {
          const timeout = new AbortController();
          timer.after(100, () => timeout.abort());
          run(ALL, timeout.signal).catch(() => undefined);
          await timer.advanceMs(gapMs);
        }

        assert.equal(starts.filter((ms) => ms >= 500 && ms < 1_000).length, perSecond / 2);
      });
    }

    test("jobs that wait for their own pace hold no common permits", async () => {
      const { timer, starts, run } = create(where, [FIVE], [pace("1/10s")]);
      for (let page = 0; page < 40; page += 1) run([each(Math.floor(page / 4)), ALL]);
      await timer.advanceMs(31_000);

      assert.equal(starts.length, 40);
    });

    test("a common log counts a job when it starts", async () => {
      const { timer, starts, run } = create(where, [slidingLog({ limit: 5, window: "1s" })]);
      for (let message = 0; message < 40; message += 1) run([each(Math.floor(message / 4)), ALL]);
      await timer.advanceMs(15_000);

      assert.equal(starts.length, 40);
      assert.ok(
        starts.slice(5).every((ms, at) => ms - starts[at]! >= 1_000),
        starts.join(),
      );
    });

    test("maxWait also bounds a job with a cost of 0", async () => {
      const { limiter } = create(where, [pace("1/h")]);
      await limiter.check(ALL);
      const job = limiter.schedule({ ...ALL, cost: 0 }, undefined, { maxWait: "1m" });
      assert.equal((await job).allowed, false);
    });

    test("a list of two paces starts when both are due", async () => {
      const { limiter, timer, starts, run } = create(where, [pace("1/s")]);
      await limiter.check(ALL);
      await timer.advanceMs(500);
      run([each(0), ALL]);
      await timer.advanceMs(5_000);

      assert.deepEqual(starts, [1_000]);
    });

    for (const limitOf of [pace, (refill: string) => tokenBucket({ capacity: 1, refill })]) {
      test(`a waiting job notices the raised rate of a ${limitOf("1/m").algorithm}`, async () => {
        const { limiter, timer, starts, run } = create(where, [limitOf("1/m")]);
        run(ALL);
        run(ALL);
        await timer.advanceMs(2_000);

        limiter.setPolicy("all", { limits: [limitOf("10/s")] });
        await timer.advanceMs(1_000);

        assert.equal(starts.length, 2);
      });

      test(`an override wakes a job that waits under a ${limitOf("1/m").algorithm}`, async () => {
        const { limiter, timer, starts, run } = create(where, [limitOf("1/m")]);
        run(ALL);
        run(ALL);
        await timer.advanceMs(2_500);

        limiter.setOverride("all", ALL.key, { unlimited: true });
        await timer.advanceMs(1);

        assert.equal(starts.length, 2);
      });
    }
  });
}

test("a fast pace is reached, at most 5 ms early, with a store that is a millisecond away", async () => {
  const { store, timer, starts, sleep, run } = create("one slot", [pace("500/s")]);
  const send = store!.run;
  store!.run = (command) => sleep(1).then(() => send(command));

  for (let count = 0; count < 100; count += 1) run(ALL);
  await timer.advanceMs(400);

  assert.equal(starts.length, 100);
  // The first job is due after the millisecond to the store, and another one every 2 ms.
  const earlyMs = starts.map((ms, index) => 1 + 2 * index - ms);
  assert.ok(
    earlyMs.every((ms) => ms >= 0 && ms <= 5),
    earlyMs.join(),
  );
});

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
    const { store, timer, starts, sleep, run } = create("one slot", [pace(`${perSecond}/s`)]);
    const send = store!.run;
    store!.run = (command) =>
      sleep(tripMs / 2)
        .then(() => send(command))
        .finally(() => sleep(tripMs / 2));

    for (let count = 0; count <= 3 * perSecond; count += 1) run(ALL);
    await timer.advanceMs(6_000);

    const spanMs = starts[3 * perSecond]! - starts[0]!;
    assert.ok(spanMs >= 2_995 && spanMs <= 3_200, starts.join());
  });
}

test("equal jobs that cannot wait are denied together, and a smaller one still asks", async () => {
  const { limiter, store, timer, sleep } = create("one slot", [
    slidingLog({ limit: 3, window: "1h" }),
  ]);
  await limiter.check({ ...ALL, cost: 2 });
  const send = store!.run;
  store!.run = (command) => sleep(20).then(() => send(command));

  const ends: boolean[] = [];
  for (const cost of [...Array(20).fill(2), 1])
    limiter
      .schedule({ ...ALL, cost }, undefined, { maxWait: "1m" })
      .then(({ allowed }) => ends.push(allowed));
  await timer.advanceMs(100);

  assert.deepEqual(ends, [...Array(20).fill(false), true]);
});
