// Trap 15: somebody sets the machine's wall clock forward or back. Buckets, logs, permits, blocks and records go by the
// time that really passes, so they must not notice. Windows keep to the wall clock, but a clock that jumps to and fro
// must not open the same one twice.

import assert from "node:assert/strict";
import {
  calendarWindow,
  concurrency,
  createLimiter,
  fixedWindow,
  type LimiterOptions,
  leakyBucket,
  manualClock,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { test } from "vitest";

const START_US = Date.UTC(2026, 0, 1) * 1_000;
const SECOND_US = 1_000_000;
const HOUR_US = 3_600 * SECOND_US;

/** Creates a limiter whose test sets how much time has passed, and by how much the wall clock was changed. */
function create(policies: LimiterOptions["policies"]) {
  const time = { passedUs: 0, changedUs: 0 };
  const clock = {
    now: () => START_US + time.passedUs + time.changedUs,
    steady: () => time.passedUs,
  };
  return { limiter: createLimiter({ policies, clock }), time };
}

const STEPS_PER_SECOND = 10;

/** Moves to a step of 100 ms. Every 1.5 s, the wall clock jumps 11 s ahead, or back to the right time. */
function goToStep(time: { passedUs: number; changedUs: number }, step: number): void {
  time.passedUs = (step * SECOND_US) / STEPS_PER_SECOND;
  if (step > 0 && step % 15 === 0) time.changedUs = time.changedUs === 0 ? 11 * SECOND_US : 0;
}

test("trap 15: a wall clock that jumps by 11 s does not change what a bucket allows", async () => {
  const policies = {
    token: { limits: [tokenBucket({ capacity: 10, refill: "1/s" })] },
    mixed: {
      limits: [
        fixedWindow({ limit: 1_000, window: "1d" }),
        tokenBucket({ capacity: 10, refill: "1/s" }),
      ],
    },
    leaky: { limits: [leakyBucket({ queue: 9, rate: "1/s" })] },
  };
  for (const policy of Object.keys(policies)) {
    const { limiter, time } = create(policies);
    let allowed = 0;
    for (let step = 0; step <= 200; step += 1) {
      goToStep(time, step);
      if ((await limiter.check({ policy, key: "busy" })).allowed) allowed += 1;
      if (step % STEPS_PER_SECOND !== 0) continue;

      // A key that takes just the refill, once a second, finds its bucket full each time.
      const calm = await limiter.check({ policy, key: "calm" });
      assert.partialDeepStrictEqual(
        calm,
        { allowed: true, remaining: 9 },
        `${policy} after ${step / STEPS_PER_SECOND} s`,
      );
    }
    assert.equal(allowed, 30, `${policy}: 10 at once, and 20 in 20 s`);
  }
});

test("trap 15: a wall clock set back does not empty a bucket", async () => {
  const { limiter, time } = create({
    api: { limits: [tokenBucket({ capacity: 100, refill: "1/s" })] },
  });
  const api = { policy: "api", key: "a" };
  await limiter.check(api);

  time.changedUs = -11 * SECOND_US;
  assert.equal((await limiter.check(api)).remaining, 98);
});

test("a permit lasts for its ttl after the wall clock was changed", async () => {
  const { limiter, time } = create({ job: { limits: [concurrency({ limit: 1, ttl: "30s" })] } });
  const job = { policy: "job", key: "a" };
  await limiter.reserve(job);

  for (const changedUs of [HOUR_US, -HOUR_US]) {
    time.changedUs = changedUs;
    assert.equal((await limiter.peek(job)).retryAfterMs, 30_000);
  }

  time.passedUs = 30 * SECOND_US;
  assert.equal((await limiter.reserve(job)).allowed, true);
});

test("a block lasts for its time after the wall clock was changed", async () => {
  const limits = [fixedWindow({ limit: 1, window: "1s" })];
  const { limiter, time } = create({ login: { limits, blockFor: "15m" } });
  const login = { policy: "login", key: "a" };
  for (const allowed of [true, false]) {
    assert.equal((await limiter.check(login)).allowed, allowed);
  }

  for (const changedUs of [HOUR_US, -HOUR_US]) {
    time.changedUs = changedUs;
    assert.equal((await limiter.peek(login)).retryAfterMs, 15 * 60_000);
  }
});

test("a reservation gives back what has not come back by itself, after the wall clock was changed", async () => {
  for (const changedUs of [HOUR_US, -HOUR_US]) {
    const { limiter, time } = create({
      api: { limits: [tokenBucket({ capacity: 100, refill: "1/s" })] },
    });
    const api = { policy: "api", key: "a" };
    const reservation = await limiter.reserve({ ...api, cost: 50 }, { ttl: "1d" });
    time.passedUs = 30 * SECOND_US;
    await limiter.check({ ...api, cost: 40 });

    time.changedUs = changedUs;
    // 30 of the 50 units have returned, and the other 20 are refunded. The check's 40 stay in use.
    assert.equal((await limiter.settle(reservation, 0)).remaining, 60);
  }
});

test("an id and a reservation last for their time after the wall clock was changed", async () => {
  for (const changedUs of [HOUR_US, -HOUR_US]) {
    const { limiter, time } = create({
      api: { limits: [tokenBucket({ capacity: 100, refill: "1/h" })] },
    });
    const api = { policy: "api", key: "a" };
    const checkWithId = () => limiter.check({ ...api, cost: 10 }, { id: "request" });
    await checkWithId();
    const reservation = await limiter.reserve({ ...api, cost: 50 }, { ttl: "1m" });

    time.changedUs = changedUs;
    time.passedUs = 59 * SECOND_US;
    assert.equal((await checkWithId()).remaining, 90, "the recorded answer");
    const { settled, remaining } = await limiter.settle(reservation, 20);
    assert.deepEqual({ settled, remaining }, { settled: true, remaining: 70 });

    time.passedUs = 60 * SECOND_US;
    assert.equal((await checkWithId()).remaining, 60, "the record has expired");
  }
});

for (const createLimit of [slidingLog, slidingWindow]) {
  test(`trap 15: a wall clock that jumps by 11 s does not change what ${createLimit.name} allows`, async () => {
    const { limiter, time } = create({
      log: { limits: [createLimit({ limit: 10, window: "10s" })] },
    });
    let allowed = 0;
    for (let step = 0; step < 200; step += 1) {
      goToStep(time, step);
      if ((await limiter.check({ policy: "log", key: "a" })).allowed) allowed += 1;
    }
    assert.equal(allowed, 20, "10 in each of two windows");
  });

  test(`a reservation finds its units in ${createLimit.name} after the wall clock was changed`, async () => {
    const { limiter, time } = create({
      log: { limits: [createLimit({ limit: 10, window: "1m" })] },
    });
    const log = { policy: "log", key: "a" };
    const earlier = await limiter.reserve({ ...log, cost: 5 });
    time.passedUs = SECOND_US;
    time.changedUs = -HOUR_US;
    const later = await limiter.reserve({ ...log, cost: 3 });

    time.changedUs = HOUR_US;
    assert.equal((await limiter.settle(earlier, 1)).remaining, 6);
    const { remaining, resetAfterMs } = await limiter.settle(later, 0);
    assert.deepEqual({ remaining, resetAfterMs }, { remaining: 9, resetAfterMs: 59_000 });
  });
}

test("trap 15: a clock without steady() that steps back changes no bucket and no log", async () => {
  const bucket = tokenBucket({ capacity: 100, refill: "10/s" });
  for (const limit of [bucket, slidingLog({ limit: 100, window: "100ms" })]) {
    const clock = manualClock();
    const limiter = createLimiter({ policies: { api: { limits: [limit] } }, clock });
    const api = { policy: "api", key: "a" };
    await limiter.check(api);

    clock.advanceMs(-11_000);
    assert.partialDeepStrictEqual(await limiter.peek(api), { remaining: 99, resetAfterMs: 100 });
  }
});

test("windows keep to the wall clock, and logs do not", async () => {
  const { limiter, time } = create({
    window: { limits: [fixedWindow({ limit: 1, window: "1h" })] },
    log: { limits: [slidingLog({ limit: 1, window: "1h" })] },
  });
  for (const policy of ["window", "log"]) await limiter.check({ policy, key: "a" });

  time.changedUs = HOUR_US;
  assert.equal((await limiter.check({ policy: "window", key: "a" })).allowed, true);
  assert.equal((await limiter.check({ policy: "log", key: "a" })).allowed, false);
});

/** Windows, and their lengths. Each request below costs the whole limit. */
const WINDOWS = [
  { name: "fixed", limit: fixedWindow({ limit: 1, window: "10s" }), seconds: 10 },
  {
    name: "from the first request",
    limit: fixedWindow({ limit: 1, window: "10s", start: "first-request" }),
    seconds: 10,
  },
  { name: "calendar", limit: calendarWindow({ limit: 1, per: "day" }), seconds: 86_400 },
];

for (const { name, limit, seconds } of WINDOWS) {
  const windowUs = seconds * SECOND_US;
  const api = { policy: "api", key: "a", cost: limit.limit };

  test(`trap 15: a wall clock that jumps ahead and back four times opens one window: ${name}`, async () => {
    const { limiter, time } = create({ api: { limits: [limit] } });
    // The clock jumps by 1.1 windows, from 95 % of one window to the beginning of the next but one, and back.
    time.passedUs = (95 * windowUs) / 100;

    const answers: boolean[] = [];
    for (let jump = 0; jump < 8; jump += 1) {
      time.changedUs = ((jump % 2) * 11 * windowUs) / 10;
      answers.push((await limiter.check(api)).allowed);
    }
    assert.deepEqual(answers, [true, true, false, false, false, false, false, false]);

    const { retryAfterMs } = await limiter.check(api);
    assert.ok(retryAfterMs! <= seconds * 1_000, "no lock-out");
    time.passedUs += 1_000 * retryAfterMs!;
    assert.equal((await limiter.check(api)).allowed, true);
  });

  test(`trap 15: a wall clock that is set back and corrected opens no window, and closes none: ${name}`, async () => {
    const { limiter, time } = create({ api: { limits: [limit] } });
    // While the clock is wrong, one key uses a window that then ends, and the other uses the present one.
    time.changedUs = -100 * windowUs;
    await limiter.check({ ...api, key: "ended" });
    time.passedUs = 2 * windowUs;
    await limiter.check(api);

    time.changedUs = 0;
    assert.equal((await limiter.check(api)).allowed, false);
    assert.equal((await limiter.check({ ...api, key: "ended" })).allowed, true);

    time.changedUs = 2 * windowUs;
    assert.equal(
      (await limiter.check(api)).allowed,
      true,
      "a time that the clock has not shown before opens a window",
    );
  });
}
