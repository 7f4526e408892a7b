// A clock may step back or forward, and a paused process sees a step forward too. No algorithm may then allow a flood
// of units, or lock a key out for more than one further window.
//
// The properties run random bursts of requests with random clock steps between them, and fail if they met too few
// interesting cases. The examples at the end reach the bounds. A key is an algorithm without a store, and its times are
// in microseconds.

import assert from "node:assert/strict";
import {
  type AlgorithmName,
  calendarWindow,
  fixedWindow,
  type Limit,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import type { CompiledLimit } from "../../src/algorithms/dispatch.ts";
import { ALGORITHMS, COUNTING } from "../support/any-limit.ts";
import { counterWindow, numbersOf } from "../support/numbers-of.ts";
import { createOpenKey } from "../support/test-key.ts";
import { boundaryFrom, START_US } from "../support/traffic.ts";
import {
  forRandomHistories,
  hardLimitOf,
  momentsOf,
  spansOf,
  stepUsOf,
  type Totals,
} from "./stepped-histories.ts";

const HOUR_US = 3_600_000_000;

// No lockout

/** The longest time for which a cost within the limit is denied. */
type LongestWait = (
  limit: CompiledLimit,
  now: number,
) => { withoutSteps: number; withSteps: number };

function inWindows(windows: { withoutSteps: number; withSteps: number }): LongestWait {
  return ({ windowUs }) => ({
    withoutSteps: windows.withoutSteps * windowUs,
    withSteps: windows.withSteps * windowUs,
  });
}

const untilPeriodEnds: LongestWait = (limit, now) => {
  assert.ok(limit.algorithm === "calendar-window");
  const [_previousStart, _start, end, nextEnd] = limit.calendar.boundariesAround(now);
  return { withoutSteps: end! - now, withSteps: nextEnd! - now };
};

const LONGEST_WAITS: Record<AlgorithmName, LongestWait> = {
  "token-bucket": inWindows({ withoutSteps: 1, withSteps: 1 }),
  "leaky-bucket": inWindows({ withoutSteps: 1, withSteps: 1 }),
  "fixed-window": inWindows({ withoutSteps: 1, withSteps: 2 }),
  "sliding-window": inWindows({ withoutSteps: 1, withSteps: 2 }),
  "sliding-log": inWindows({ withoutSteps: 1, withSteps: 2 }),
  "calendar-window": untilPeriodEnds,
  concurrency: inWindows({ withoutSteps: 1, withSteps: 1 }),
};
const NEVER_LENGTHENED: AlgorithmName[] = ["token-bucket", "leaky-bucket", "concurrency"];

for (const algorithm of ALGORITHMS) {
  test(`${algorithm}: no lockout: clock steps lengthen a wait by at most one window`, async () => {
    let waits = 0;
    let lengthenedWaits = 0;

    await forRandomHistories(algorithm, (history) => {
      const limit = numbersOf(history.limit);
      for (const { key, now } of momentsOf(history)) {
        const { withoutSteps, withSteps } = LONGEST_WAITS[algorithm](limit, now);
        for (const cost of [1, limit.limit]) {
          const waitUs = key.waitUs(now, cost);
          assert.ok(waitUs <= withSteps, `${waitUs} of ${withSteps}`);
          if (waitUs > 0) waits += 1;
          if (waitUs > withoutSteps) lengthenedWaits += 1;
        }
      }
    });

    assert.ok(waits > 500, `${waits} waits`);
    const mayBeLengthened = !NEVER_LENGTHENED.includes(algorithm);
    assert.equal(lengthenedWaits > 0, mayBeLengthened, `steps lengthened ${lengthenedWaits} waits`);
  });
}

for (const algorithm of COUNTING.filter((name) => name !== "token-bucket")) {
  test(`${algorithm}: a fully refunded key is like an unused one, even after a clock step back`, async () => {
    const stepArbitrary = fc.integer({ min: -2_500, max: 0 });
    await fc.assert(
      fc.property(hardLimitOf(algorithm), stepArbitrary, (limit, thousandths) => {
        const allUnits = numbersOf(limit).limit;
        const refunded = createOpenKey(limit);
        const unused = createOpenKey(limit);
        assert.ok(refunded.take(START_US, allUnits));
        refunded.give(START_US, allUnits);

        const now = START_US + stepUsOf({ thousandths, us: 0 }, limit);
        assert.ok(refunded.take(now, allUnits));
        assert.ok(unused.take(now, allUnits));
        assert.equal(refunded.waitUs(now, allUnits), unused.waitUs(now, allUnits));
        assert.equal(refunded.resetUs(now), unused.resetUs(now));
      }),
      { numRuns: 100 },
    );
  });
}

// No flood

for (const algorithm of ALGORITHMS) {
  test(`${algorithm}: no flood: a clock step back frees nothing`, async () => {
    let stepsWithUnitsInUse = 0;

    await forRandomHistories(algorithm, (history) => {
      let usedBefore = 0;
      for (const { key, now, isAfterStepBack } of momentsOf(history)) {
        if (isAfterStepBack) {
          assert.ok(
            key.used(now) >= usedBefore,
            `${key.used(now)} in use, and before ${usedBefore}`,
          );
          if (usedBefore > 0) stepsWithUnitsInUse += 1;
        }
        usedBefore = key.used(now);
      }
    });

    assert.ok(stepsWithUnitsInUse > 100, `${stepsWithUnitsInUse} steps`);
  });
}

/** The most units allowed within one window's length of true time, given the clock steps in it. */
type MaxUnits = (limit: number, steps: Omit<Totals, "units">) => number;

/** The capacity and one refill. Each step forward can fill the bucket again. */
const maxOfBucket: MaxUnits = (limit, { forward }) => (2 + forward) * limit;
/** Both sides of a boundary. A step can land just before another one, and a step forward also clears the count. */
const maxOfWindow: MaxUnits = (limit, { forward, back }) => (2 + 2 * forward + back) * limit;
/** The limit. Each step forward can empty the log. */
const maxOfLog: MaxUnits = (limit, { forward }) => (1 + forward) * limit;

const FLOODS: {
  algorithm: AlgorithmName;
  maxOf: MaxUnits;
  shorterByUs?: number;
  share?: number;
}[] = [
  { algorithm: "token-bucket", maxOf: maxOfBucket },
  { algorithm: "leaky-bucket", maxOf: maxOfBucket },
  { algorithm: "fixed-window", maxOf: maxOfWindow },
  // Daylight saving time can shorten a calendar day by an hour.
  { algorithm: "calendar-window", maxOf: maxOfWindow, shorterByUs: HOUR_US },
  // A unit may leave a twentieth of the window early.
  { algorithm: "sliding-window", maxOf: maxOfLog, share: 0.95 },
  { algorithm: "sliding-log", maxOf: maxOfLog },
];

for (const { algorithm, maxOf, shorterByUs = 0, share = 1 } of FLOODS) {
  test(`${algorithm}: no flood: within a window, each clock step allows at most the normal amount more`, async () => {
    let stepsInSpans = 0;
    let spansAboveNormal = 0;

    await forRandomHistories(algorithm, (history) => {
      const { limit, windowUs } = numbersOf(history.limit);
      for (const { units, forward, back } of spansOf(history, share * windowUs - shorterByUs)) {
        const max = maxOf(limit, { forward, back });
        assert.ok(units <= max, `${units} of ${max}, ${forward} forward, ${back} back`);
        stepsInSpans += forward + back;
        if (units > maxOf(limit, { forward: 0, back: 0 })) spansAboveNormal += 1;
      }
    });

    assert.ok(stepsInSpans > 500, `${stepsInSpans} steps were in spans`);
    assert.ok(spansAboveNormal > 0, `${spansAboveNormal} spans held more than without steps`);
  });
}

// Examples that reach the bounds

const FIXED = fixedWindow({ limit: 10, window: "1m" });
const SLIDING = slidingWindow({ limit: 10, window: "1m" });
const COUNTERS = counterWindow({ limit: 10, window: "1m" });
const LOG = slidingLog({ limit: 10, window: "1m" });
const DAILY = calendarWindow({ limit: 10, per: "day" });

/** A limit of 10, the step back right after all units were taken, and the wait for the next unit. */
const WORST_CASES: { name: string; limit: Limit; steppedMs: number; waitMs: number }[] = [
  // A bucket stays empty, and a unit returns in a tenth of a minute.
  {
    name: "token bucket",
    limit: tokenBucket({ capacity: 10, refill: "10/m" }),
    steppedMs: -3_600_000,
    waitMs: 6_000,
  },
  {
    name: "leaky bucket",
    limit: leakyBucket({ queue: 9, rate: "10/m" }),
    steppedMs: -3_600_000,
    waitMs: 6_000,
  },
  // A step of up to one window is waited out. After a farther one, the count moves to the new time: a window that ends
  // a microsecond later, or log entries of that instant.
  { name: "fixed window", limit: FIXED, steppedMs: -60_000, waitMs: 120_000 },
  { name: "fixed window, farther", limit: FIXED, steppedMs: -60_000.001, waitMs: 0.001 },
  { name: "sliding window", limit: SLIDING, steppedMs: -60_000, waitMs: 120_000 },
  { name: "sliding window, farther", limit: SLIDING, steppedMs: -60_000.001, waitMs: 60_000 },
  { name: "window counters", limit: COUNTERS, steppedMs: -60_000, waitMs: 126_000 },
  { name: "sliding log", limit: LOG, steppedMs: -60_000, waitMs: 120_000 },
  { name: "sliding log, farther", limit: LOG, steppedMs: -60_000.001, waitMs: 60_000 },
  { name: "day", limit: DAILY, steppedMs: -86_400_000, waitMs: 172_800_000 },
  { name: "day, farther", limit: DAILY, steppedMs: -86_400_000.001, waitMs: 0.001 },
];

for (const { name, limit, steppedMs, waitMs } of WORST_CASES) {
  test(`tight bound: ${name}: a full window at its start, and a clock step back of ${-steppedMs} ms`, () => {
    const key = createOpenKey(limit);
    const day = calendarWindow({ limit: 1, per: "day" });
    const start = boundaryFrom(day, START_US);
    assert.ok(key.take(start, 10));

    const now = start + Math.round(steppedMs * 1_000);
    assert.equal(key.waitUs(now, 1), Math.round(waitMs * 1_000));
    assert.equal(key.used(now), 10);
  });
}

for (const { direction, stepMinutes, timesLimit } of [
  { direction: "forward", stepMinutes: 5, timesLimit: 4 },
  { direction: "back", stepMinutes: -5, timesLimit: 3 },
]) {
  test(`tight bound: fixed window: ${timesLimit} × the limit within microseconds, with a step ${direction}`, () => {
    const key = createOpenKey(FIXED);
    const boundary = boundaryFrom(FIXED, START_US);
    const otherBoundary = boundary + stepMinutes * 60_000_000;

    // Take the whole limit on both sides of a boundary, step the clock, and try the same at another boundary.
    let limitsTaken = 0;
    for (const now of [boundary - 1, boundary, otherBoundary - 1, otherBoundary]) {
      if (key.take(now, 10)) limitsTaken += 1;
      assert.equal(key.take(now, 1), false);
    }

    assert.equal(limitsTaken, timesLimit);
  });
}
