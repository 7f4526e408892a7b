// schedule() waits until the limits allow a job, and then runs its work. The jobs of a key are served first come, first
// served, unless `maxWait`, an abort or close() ends their wait.
//
// Each job is named by a letter, and the tests compare a log of their starts: "b 100" means that job b started after
// 100 ms. The leaky bucket of `queue` and the token bucket of `bucket` both gain a unit every 100 ms.

import assert from "node:assert/strict";
import {
  concurrency,
  fixedWindow,
  leakyBucket,
  type PolicyOptions,
  type Requests,
  type ScheduleOptions,
  tokenBucket,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { test } from "vitest";
import { createManualClock } from "../../support/manual-clock.ts";
import { settled } from "../../support/manual-timer.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const HOUR_MS = 3_600_000;

const queue = { policy: "queue", key: "k" };
const bucket = { policy: "bucket", key: "k" };
const hourly = { policy: "hour", key: "k" };
const permits = { policy: "permits", key: "k" };

const POLICIES: Record<string, PolicyOptions> = {
  queue: {
    limits: [leakyBucket({ rate: "10/s", queue: 5 })],
    overrides: [{ key: "bad", blocked: true }],
  },
  bucket: { limits: [tokenBucket({ capacity: 3, refill: "10/s" })] },
  hour: { limits: [fixedWindow({ limit: 1, window: "1h" })] },
  permits: { limits: [concurrency({ limit: 2, ttl: "1m" })] },
  pacedPermits: {
    limits: [concurrency({ limit: 5, ttl: "1m" }), leakyBucket({ rate: "1/s", queue: 10 })],
  },
};

/**
 * Creates a limiter for work that lasts `workMs`. `schedule("abc", …)` schedules the jobs a, b and c. `log` gets a line
 * for each, with its time in milliseconds: "a 100" for a start, "b denied 100", or "c MESSAGE 100" for an error.
 */
function create({ isShared = false, workMs = 0 } = {}) {
  const clock = createManualClock();
  const store = isShared ? createSharedStore(clock) : undefined;
  const fixture = createTestLimiter(POLICIES, { clock, store: store && wrapStore(store) });
  const startUs = clock.now();
  const log: string[] = [];
  const note = (text: string) => {
    log.push(`${text} ${(clock.now() - startUs) / 1_000}`);
  };

  const schedule = (names: string, requests: Requests, options?: ScheduleOptions) => {
    for (const name of names) {
      const work = () => {
        note(name);
        return workMs > 0
          ? new Promise<void>((resolve) => fixture.timer.after(workMs, resolve))
          : undefined;
      };
      fixture.limiter.schedule(requests, work, options).then(
        ({ allowed }) => {
          if (!allowed) note(`${name} denied`);
        },
        (error: Error) => note(`${name} ${error.message}`),
      );
    }
  };
  return { ...fixture, store, log, schedule };
}

// Order and pace

for (const isShared of [false, true]) {
  const storage = isShared ? "in a shared store" : "in memory";

  test(`a leaky bucket spaces the work, also beyond its queue, ${storage}`, async () => {
    const { timer, log, schedule } = create({ isShared });

    schedule("abcdefgh", queue);
    await timer.advanceMs(1_000);

    assert.deepEqual(
      log,
      [..."abcdefgh"].map((name, index) => `${name} ${100 * index}`),
    );
    assert.equal(timer.size, 0);
  });

  test(`a small request does not overtake a large one; other keys do not wait, ${storage}`, async () => {
    const { timer, log, schedule } = create({ isShared });

    schedule("ab", { ...bucket, cost: 2 });
    schedule("c", { ...bucket, cost: 3 });
    schedule("d", bucket);
    schedule("e", { ...bucket, key: "other" });
    await timer.advanceMs(1_000);

    // After a, 1 of 3 units is left. Job b lacks 1, and then c needs 3, and d needs 1.
    assert.deepEqual(log, ["a 0", "e 0", "b 100", "c 400", "d 500"]);
  });

  test(`work starts as soon as this limiter releases a permit, ${storage}`, async () => {
    const { timer, log, schedule } = create({ isShared, workMs: 1_234 });

    schedule("abcde", permits);
    await timer.advanceMs(5_000);

    assert.deepEqual(log, ["a 0", "b 0", "c 1234", "d 1234", "e 2468"]);
    assert.equal(timer.size, 0);
  });

  test(`a block also holds up a job that waits for its slot, ${storage}`, async () => {
    const { limiter, timer, log, schedule } = create({ isShared });
    schedule("abc", queue);
    await timer.advanceMs(50);

    await limiter.block(queue, "4s");
    await timer.advanceMs(5_000);

    assert.deepEqual(log, ["a 0", "b 4050", "c 4150"]);
  });
}

test("workers that block their key after a 429 start no call once the first 429 has arrived", async () => {
  const { clock, store, timer } = create({ isShared: true });

  // An upstream API answers 429 from second 1 to second 5. Each call to it takes 250 ms.
  const banUs = clock.now() + 1_000_000;
  const isBanned = () => clock.now() >= banUs && clock.now() < banUs + 4_000_000;
  const calls = { made: 0, banned: 0 };

  // Four workers schedule 20 calls each, at a common pace of 10 a second.
  const workers = [0, 1, 2, 3].flatMap(() => {
    const { limiter } = createTestLimiter(POLICIES, {
      clock,
      store: store && wrapStore(store),
      internal: { timer },
    });
    const call = async () => {
      const isDenied = isBanned();
      await new Promise<void>((resolve) => timer.after(250, resolve));
      calls.made += 1;
      if (!isDenied) return;
      calls.banned += 1;
      await limiter.block(queue, "4s");
    };
    return Array.from({ length: 20 }, () => limiter.schedule(queue, call));
  });

  await timer.advanceMs(20_000);
  await Promise.all(workers);

  // Three calls start in the 250 ms that the first 429 takes.
  assert.deepEqual(calls, { made: 80, banned: 3 });
});

test("after a busy moment, jobs keep their distance", async () => {
  const { clock, timer, log, schedule } = create();
  schedule("abcd", queue);
  await settled();

  // Moving the clock without the timer stands for a busy event loop: due timers fire late.
  clock.advanceMs(900);
  await timer.advanceMs(1_000);

  assert.deepEqual(log, ["a 0", "b 900", "c 1000", "d 1100"]);
  assert.equal(timer.size, 0);
});

test("a late job holds back only its own key, for the time of its cost, and a block still applies", async () => {
  const { limiter, clock, timer, log, schedule } = create();
  schedule("abc", { ...queue, cost: 3 });
  await settled();

  // Job b starts late, at 900 ms, so c is due 300 ms later. The block from 1,100 to 2,100 ms comes before that.
  clock.advanceMs(900);
  await timer.advanceMs(0);
  schedule("d", { ...queue, key: "other" });
  await timer.advanceMs(200);
  await limiter.block(queue, "1s");
  await timer.advanceMs(2_000);

  assert.deepEqual(log, ["a 0", "b 900", "d 900", "c 2100"]);
});

test("permits and a leaky bucket of one policy both apply", async () => {
  const { timer, log, schedule } = create({ workMs: 60_000 });

  schedule("abcdef", { policy: "pacedPermits", key: "k" });
  await timer.advanceMs(130_000);

  // The pace is 1 a second, and the sixth job also needs the permit of the first.
  assert.deepEqual(log, ["a 0", "b 1000", "c 2000", "d 3000", "e 4000", "f 60000"]);
});

test("a permit that another node releases is found within a second", async () => {
  const { clock, store, timer, log, schedule } = create({ isShared: true });
  const other = createTestLimiter(POLICIES, { clock, store: store && wrapStore(store) }).limiter;
  const held = await other.reserve({ ...permits, cost: 2 });
  schedule("a", permits);
  await timer.advanceMs(10_000);

  await other.settle(held);
  assert.deepEqual(log, []);
  await timer.advanceMs(1_000);
  assert.equal(log.length, 1);
});

test("a job rejects at once if the policy for which it waits is deleted", async () => {
  const { limiter } = createTestLimiter(POLICIES);
  await limiter.check(hourly);
  const codes: string[] = [];
  limiter.schedule(hourly).catch(({ code }) => codes.push(code));
  await settled();

  limiter.deletePolicy("hour");
  await settled();
  assert.deepEqual(codes, ["UNKNOWN_POLICY"]);
});

test("only the head of a wait queue asks the store", async () => {
  const { timer, store, log, schedule } = create({ isShared: true });

  schedule("x".repeat(1_000), hourly);
  await timer.advanceMs(60_000);

  assert.equal(log.length, 1);
  assert.ok(store!.works.length < 12, `${store!.works.length} calls`);
});

// Lists of several keys

test("an exhausted key does not hold up other lists that share a key with it", async () => {
  const { timer, log, schedule } = create();
  const listOf = (key: string) => [bucket, { policy: "hour", key }];

  schedule("ab", listOf("ann"));
  schedule("c", listOf("bob"));
  await timer.advanceMs(HOUR_MS);

  assert.deepEqual(log, ["a 0", "c 0", "b 3600000"]);
});

for (const [kind, request] of Object.entries({
  buckets: { ...bucket, cost: 3 },
  permits: { ...permits, cost: 2 },
})) {
  test(`a list gets its turn although later requests keep both of its ${kind} busy`, async () => {
    const { timer, log, schedule } = create({ isShared: true, workMs: 300 });
    const left = request;
    const right = { ...request, key: "other" };
    schedule("a", left);
    await timer.advanceMs(100);

    schedule("b", right);
    schedule("L", [left, right]);
    schedule("x".repeat(30), left);
    schedule("y".repeat(30), right);
    await timer.advanceMs(20_000);

    // The list starts after a and b, and long before the 60 later jobs are through.
    const position = log.findIndex((line) => line.startsWith("L"));
    assert.ok(position >= 2 && position <= 5, log.join());
    assert.equal(log.length, 3 + 30 + 30);
    assert.equal(timer.size, 0);
  });
}

test("a list holds up a key only for as long as it has waited for it", async () => {
  const { limiter, timer, log, schedule } = create();
  const hour = { policy: "hour", key: "ann" };
  await limiter.check({ ...bucket, cost: 3 });
  schedule("L", [bucket, hour]);
  await timer.advanceMs(50);

  await limiter.check(hour);
  schedule("a", bucket);
  await timer.advanceMs(HOUR_MS);

  assert.deepEqual(log, ["a 200", "L 3600000"]);
});

// maxWait, and `retry: false`

test("maxWait denies at once if the wait is known to be longer, and else when it ends", async () => {
  const { timer, log, schedule } = create({ workMs: 1_000 });

  schedule("ab", hourly, { maxWait: "1m" });
  schedule("cdef", permits, { maxWait: "300ms" });
  await timer.advanceMs(5_000);
  schedule("g", hourly, { maxWait: "1m" });
  await timer.advanceMs(1_000);

  // Until the work of "a" ends, its unit might still be given back. Only then is the wait of "b" known.
  assert.deepEqual(log.sort(), [
    "a 0",
    "b denied 1000",
    "c 0",
    "d 0",
    "e denied 300",
    "f denied 300",
    "g denied 5000",
  ]);
});

test("a short maxWait ends behind a long one, and a turn that is too late is not taken", async () => {
  const { limiter, timer, log, schedule } = create();

  schedule("ab", hourly);
  schedule("c", hourly, { maxWait: "250ms" });
  schedule("de", queue, { maxWait: "50ms" });
  await settled();
  assert.equal((await limiter.peek(queue)).delayMs, 100);

  await timer.advanceMs(1_000);
  assert.deepEqual(log.sort(), ["a 0", "c denied 0", "d 0", "e denied 0"]);
});

for (const maxWait of [0, "0ms", "0s"] as const) {
  test(`with a maxWait of ${maxWait}, requests that fit are all allowed`, async () => {
    const { log, schedule } = create({ isShared: true });

    schedule("abcde", bucket, { maxWait });
    await settled();

    assert.deepEqual(log.sort(), ["a 0", "b 0", "c 0", "d denied 0", "e denied 0"]);
  });
}

test("a request that no wait would allow is denied at once", async () => {
  const { log, schedule } = create();

  schedule("a", { ...queue, key: "bad" });
  schedule("b", { ...bucket, cost: 4 });
  await settled();

  assert.deepEqual(log, ["a denied 0", "b denied 0"]);
});

test("without retries, only the queue of a leaky bucket waits", async () => {
  const { timer, log, schedule } = create();

  schedule("abcdefg", queue, { retry: false });
  await timer.advanceMs(1_000);

  assert.deepEqual(log.sort(), ["a 0", "b 100", "c 200", "d 300", "e 400", "f 500", "g denied 0"]);
});

test("without retries, an abort ends the delay", async () => {
  const { timer, log, schedule } = create();
  const controller = new AbortController();
  schedule("ab", queue, { retry: false, signal: controller.signal });
  await timer.advanceMs(50);

  controller.abort(new Error("gave up"));
  await settled();

  assert.deepEqual(log, ["a 0", "b gave up 50"]);
  assert.equal(timer.size, 0);
});

test("without retries, maxWait is rejected", async () => {
  const { limiter } = create();

  await assert.rejects(
    limiter.schedule(queue, undefined, { retry: false, maxWait: "5ms" }),
    /maxWait.*retry: false/,
  );
});

// Other ends of a wait

test("an abort ends the wait, and the others move up", async () => {
  const { timer, log, schedule } = create();
  const controller = new AbortController();
  schedule("a", queue);
  schedule("bc", queue, { signal: controller.signal });
  schedule("d", queue);
  await timer.advanceMs(50);

  controller.abort(new Error("gave up"));
  schedule("e", queue, { signal: controller.signal });
  await timer.advanceMs(1_000);

  assert.deepEqual(log.sort(), ["a 0", "b gave up 50", "c gave up 50", "d 100", "e gave up 50"]);
  assert.equal(timer.size, 0);
});

test("when the limiter closes, waiting jobs are rejected", async () => {
  const { limiter, timer, log, schedule } = create();
  schedule("ab", queue);
  schedule("cde", hourly);
  await settled();

  await limiter.close();
  await timer.advanceMs(100);

  const closed = "the limiter is closed 0";
  assert.deepEqual(log.sort(), ["a 0", `b ${closed}`, "c 0", `d ${closed}`, `e ${closed}`]);
  assert.equal(timer.size, 0);
});

test("beyond 50,000 waiting requests, one more is denied, but a key with room is served", {
  tags: "release",
}, async () => {
  const { limiter } = create();
  await limiter.check(hourly);
  const waiting = Promise.allSettled(
    Array.from({ length: 50_000 }, () => limiter.schedule(hourly)),
  );

  assert.partialDeepStrictEqual(await limiter.schedule(hourly), {
    allowed: false,
    source: "overload",
  });
  assert.equal((await limiter.schedule(bucket)).allowed, true);

  await limiter.close();
  await waiting;
});
