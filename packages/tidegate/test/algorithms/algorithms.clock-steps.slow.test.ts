// A clock may step back or forward, and a paused process sees a step forward too. No algorithm may then allow a flood
// of units, or lock a key out for more than one further window.
//
// The properties replay random bursts of requests with random steps between them. "True time" is the time without the
// steps. Each counts the interesting cases in `coverage`, and fails if it met too few. An "open key" runs an algorithm
// without a store, and shows its state and its waits in microseconds. The examples at the end reach the bounds.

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
import { ALGORITHMS, COUNTING, limitArbitraries } from "../support/any-limit.ts";
import { numbersOf } from "../support/numbers-of.ts";
import { createOpenKey, createTestKey } from "../support/test-key.ts";
import {
  type Burst,
  boundaryFrom,
  costOf,
  instantOf,
  START_US,
  trafficArbitrary,
} from "../support/traffic.ts";

/** Random limits of one algorithm that deny, unlike soft ones. */
const hardLimitOf = (algorithm: AlgorithmName) => limitArbitraries(false)[algorithm];

const HOUR_US = 3_600_000_000;

/** Size of a clock step: thousandths of a window, and microseconds. */
interface Step {
  readonly thousandths: number;
  readonly us: number;
}

/** A step for each of the at most 30 bursts. Three in four are 0, and the others reach three windows. */
const stepsArbitrary = fc.array(
  fc.oneof(
    { arbitrary: fc.constant({ thousandths: 0, us: 0 }), weight: 3 },
    {
      arbitrary: fc.record({
        thousandths: fc.oneof(
          fc.integer({ min: -3_000, max: 3_000 }),
          fc.constantFrom(-3_000, -2_000, -1_000, 1_000, 2_000),
        ),
        us: fc.integer({ min: -1, max: 1 }),
      }),
      weight: 1,
    },
  ),
  { minLength: 30, maxLength: 30 },
);

const stepUs = ({ thousandths, us }: Step, limit: Limit) => {
  const { windowUs } = numbersOf(limit);
  return Math.floor((windowUs / 1_000) * thousandths) + us;
};

interface HistoryEvent {
  readonly trueUs: number;
  /** Units allowed; 0 for steps. */
  readonly cost: number;
  /** Negative for a step back, positive for a step forward, 0 for an allowed request. */
  readonly step: number;
}

/**
 * Runs a history on a clock that sometimes steps. Returns the events in true time. Checks that a store makes the same
 * decisions.
 * @param observe called with the key before and after each step, and after each request.
 */
function runHistory(
  limit: Limit,
  traffic: readonly Burst[],
  steps: readonly Step[],
  observe?: (key: ReturnType<typeof createOpenKey>, now: number, step: number) => void,
): HistoryEvent[] {
  const key = createOpenKey(limit);
  const stored = createTestKey([limit]);
  // The open key moves its state with every call. In a store a peek does not, but a denial does.
  const advanceStored = (to: number) => {
    stored.clock.setUs(to);
    const impossibleCost = numbersOf(limit).limit + 1;
    stored.check(impossibleCost);
  };

  const events: HistoryEvent[] = [];
  let now = START_US;
  let trueUs = 0;
  traffic.forEach((burst, index) => {
    const beforeStepUs = instantOf(burst, limit, now);
    trueUs += beforeStepUs - now;
    if (observe !== undefined) advanceStored(beforeStepUs);
    observe?.(key, beforeStepUs, 0);

    const step = stepUs(steps[index]!, limit);
    now = beforeStepUs + step;
    if (step !== 0) events.push({ trueUs, cost: 0, step });
    observe?.(key, now, step);

    const cost = costOf(burst, limit);
    advanceStored(now);
    for (let time = 0; time < burst.times; time += 1) {
      const wait = key.waitUs(now, cost);
      const retryAfterMs = wait === Number.POSITIVE_INFINITY ? null : Math.ceil(wait / 1_000);
      assert.equal(stored.check(cost).retryAfterMs, retryAfterMs);
      if (key.take(now, cost, `p${index}.${time}`)) events.push({ trueUs, cost, step: 0 });
      observe?.(key, now, 0);
    }
  });
  return events;
}

/** The longest time for which a cost within the limit is denied: without clock steps, and with them. */
const LONGEST_WAITS: Record<
  AlgorithmName,
  (limit: CompiledLimit, now: number) => { usual: number; max: number }
> = {
  "token-bucket": ({ windowUs }) => ({ usual: windowUs, max: windowUs }),
  "leaky-bucket": ({ windowUs }) => ({ usual: windowUs, max: windowUs }),
  "fixed-window": ({ windowUs }) => ({ usual: windowUs, max: 2 * windowUs }),
  "sliding-window": ({ windowUs }) => ({ usual: 2 * windowUs, max: 3 * windowUs }),
  "sliding-log": ({ windowUs }) => ({ usual: windowUs, max: 2 * windowUs }),
  "calendar-window": (limit, now) => {
    assert.ok(limit.algorithm === "calendar-window");
    // The current window ends at index 2, and the next at index 3.
    const boundaries = limit.calendar.boundariesAround(now);
    return { usual: boundaries[2]! - now, max: boundaries[3]! - now };
  },
  concurrency: ({ windowUs }) => ({ usual: windowUs, max: windowUs }),
};

for (const algorithm of ALGORITHMS) {
  test(`${algorithm}: no lockout: clock steps lengthen a wait by at most one window`, async () => {
    const coverage = { denied: 0, longer: 0 };
    await fc.assert(
      fc.property(
        hardLimitOf(algorithm),
        trafficArbitrary,
        stepsArbitrary,
        (limit, traffic, steps) => {
          runHistory(limit, traffic, steps, (key, now) => {
            const { usual, max } = LONGEST_WAITS[algorithm](numbersOf(limit), now);
            for (const cost of [1, numbersOf(limit).limit]) {
              const wait = key.waitUs(now, cost);
              assert.ok(wait <= max, `${wait} of ${max}`);
              if (wait > 0) coverage.denied += 1;
              if (wait > usual) coverage.longer += 1;
            }
          });
        },
      ),
      { numRuns: 300 },
    );

    assert.ok(coverage.denied > 500, `${coverage.denied} were denied`);
    const mayBeLonger = !["token-bucket", "leaky-bucket", "concurrency"].includes(algorithm);
    assert.equal(
      coverage.longer > 0,
      mayBeLonger,
      `${coverage.longer} waited for longer than ever`,
    );
  });
}

for (const algorithm of ALGORITHMS) {
  const freed =
    algorithm === "sliding-window" ? "at most some units of the previous window" : "nothing";
  test(`${algorithm}: no flood: a clock step back frees ${freed}`, async () => {
    const coverage = { stepped: 0, far: 0 };
    await fc.assert(
      fc.property(
        hardLimitOf(algorithm),
        trafficArbitrary,
        stepsArbitrary,
        (limit, traffic, steps) => {
          // The state before the step. The first two numbers of a sliding window are its start and its own count.
          let used = 0;
          let start = 0;
          let count = 0;
          runHistory(limit, traffic, steps, (key, now, step) => {
            // After a step back of more than a window, a sliding window need keep only its current count.
            const isFarBack =
              algorithm === "sliding-window" && start - now > numbersOf(limit).windowUs;
            const minUsed = isFarBack ? count : used;
            if (step < 0) {
              assert.ok(key.used(now) >= minUsed, `${key.used(now)} in use, and before ${minUsed}`);
              if (minUsed > 0) coverage[isFarBack ? "far" : "stepped"] += 1;
            }

            used = key.used(now);
            start = key.numbers[0]!;
            count = key.numbers[1]!;
          });
        },
      ),
      { numRuns: 300 },
    );

    assert.ok(coverage.stepped > 100, JSON.stringify(coverage));
    assert.ok(algorithm !== "sliding-window" || coverage.far > 50, JSON.stringify(coverage));
  });
}

for (const algorithm of COUNTING.filter((name) => name !== "token-bucket")) {
  test(`${algorithm}: a fully refunded key is like an unused one, even after a clock step back`, async () => {
    const stepArbitrary = fc.integer({ min: -2_500, max: 0 });
    await fc.assert(
      fc.property(hardLimitOf(algorithm), stepArbitrary, (limit, thousandths) => {
        const key = createOpenKey(limit);
        const fresh = createOpenKey(limit);
        assert.ok(key.take(START_US, numbersOf(limit).limit));
        key.give(START_US, numbersOf(limit).limit);

        const now = START_US + stepUs({ thousandths, us: 0 }, limit);
        for (const each of [key, fresh]) assert.ok(each.take(now, numbersOf(limit).limit));
        assert.equal(
          key.waitUs(now, numbersOf(limit).limit),
          fresh.waitUs(now, numbersOf(limit).limit),
        );
        assert.equal(key.resetUs(now), fresh.resetUs(now));
      }),
      { numRuns: 100 },
    );
  });
}

/** For each event, sums the units and counts the clock steps in the `spanUs` of true time that end with it. */
function* spansOf(events: readonly HistoryEvent[], spanUs: number) {
  const span = { cost: 0, forward: 0, back: 0 };
  const count = ({ cost, step }: HistoryEvent, sign: 1 | -1) => {
    span.cost += sign * cost;
    if (step > 0) span.forward += sign;
    if (step < 0) span.back += sign;
  };

  let oldest = 0;
  for (const event of events) {
    count(event, 1);
    while (events[oldest]!.trueUs <= event.trueUs - spanUs) {
      count(events[oldest]!, -1);
      oldest += 1;
    }
    yield { ...span };
  }
}

/** The most units allowed within the true time of one window, by the number of steps in it. */
const FLOODS: {
  algorithm: AlgorithmName;
  maxOf: (limit: number, forward: number, back: number) => number;
}[] = [
  { algorithm: "token-bucket", maxOf: (limit, forward) => (2 + forward) * limit },
  { algorithm: "leaky-bucket", maxOf: (limit, forward) => (2 + forward) * limit },
  { algorithm: "fixed-window", maxOf: (limit, forward, back) => (2 + 2 * forward + back) * limit },
  {
    algorithm: "calendar-window",
    maxOf: (limit, forward, back) => (2 + 2 * forward + back) * limit,
  },
  {
    algorithm: "sliding-window",
    maxOf: (limit, forward, back) => (1 + forward + back) * (2 * limit - 1),
  },
  { algorithm: "sliding-log", maxOf: (limit, forward) => (1 + forward) * limit },
];

for (const { algorithm, maxOf } of FLOODS) {
  test(`${algorithm}: no flood: within a window, each clock step allows at most the normal amount more`, async () => {
    const coverage = { steps: 0, beyond: 0 };
    await fc.assert(
      fc.property(
        hardLimitOf(algorithm),
        trafficArbitrary,
        stepsArbitrary,
        (limit, traffic, steps) => {
          const events = runHistory(limit, traffic, steps);
          // Daylight saving time can shorten a calendar day by an hour.
          const spanUs =
            numbersOf(limit).windowUs - (algorithm === "calendar-window" ? HOUR_US : 0);
          for (const { cost, forward, back } of spansOf(events, spanUs)) {
            const max = maxOf(numbersOf(limit).limit, forward, back);
            assert.ok(cost <= max, `${cost} of ${max}, ${forward} forward, ${back} back`);
            coverage.steps += forward + back;
            if (cost > maxOf(numbersOf(limit).limit, 0, 0)) coverage.beyond += 1;
          }
        },
      ),
      { numRuns: 300 },
    );

    assert.ok(coverage.steps > 500, `${coverage.steps} steps were in spans`);
    assert.ok(coverage.beyond > 0, `${coverage.beyond} spans held more than without steps`);
  });
}

const FIXED = fixedWindow({ limit: 10, window: "1m" });
const SLIDING = slidingWindow({ limit: 10, window: "1m" });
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
  { name: "sliding window", limit: SLIDING, steppedMs: -60_000, waitMs: 126_000 },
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

test("tight bound: fixed window: 4 × the limit within microseconds with a step forward, 3 × with one back", () => {
  const limit = fixedWindow({ limit: 10, window: "1m" });
  const boundary = boundaryFrom(limit, START_US);
  const before = (minutes: number) => boundary + minutes * 60_000_000 - 1;

  for (const { minutes, allowed } of [
    { minutes: 5, allowed: 4 },
    { minutes: -5, allowed: 3 },
  ]) {
    const key = createOpenKey(limit);
    // Take the whole limit on both sides of a boundary, step the clock, and try the same at another boundary.
    let batches = 0;
    for (const now of [before(0), boundary, before(minutes), before(minutes) + 1]) {
      if (key.take(now, 10)) batches += 1;
      assert.equal(key.take(now, 1), false);
    }
    assert.equal(batches, allowed);
  }
});
