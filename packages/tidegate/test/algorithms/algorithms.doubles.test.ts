// The algorithms calculate in doubles, which lie a quarter apart at today's 1.7e15 microseconds. These tests look for
// rounding errors with the largest limit (999 trillion units), windows of a century, and long runs.
//
// Gossip's sliding window is most at risk: it "weighs" the previous window: units × time left / window, rounded up. An
// "open key" runs an algorithm without a store, and shows its state and its waits in microseconds.

import assert from "node:assert/strict";
import {
  calendarWindow,
  fixedWindow,
  type Limit,
  leakyBucket,
  slidingLog,
  slidingWindow,
} from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { MAX_UNITS } from "../../src/options/options.ts";
import { ceilDivide } from "../support/bucket-oracle.ts";
import { counterWindow, numbersOf } from "../support/numbers-of.ts";
import { createOpenKey, createTestKey, type OpenKey } from "../support/test-key.ts";
import { boundaryFrom, START_US } from "../support/traffic.ts";

const DAY_MS = 86_400_000;
const CENTURY_MS = 36_500 * DAY_MS;
/** Three windows of these 95 years end before 2^53 microseconds. */
const LONGEST_MS = 3_000_000_000_000;
/** Up to this product of units and microseconds, a weight has no rounding error. */
const EXACT_BELOW = 2 ** 52;

/** Sets the counts of a sliding window. The current window is the second since the epoch. Returns its end. */
function setCounts(key: OpenKey, windowUs: number, counts: { current: number; previous: number }) {
  const startUs = windowUs;
  key.numbers.set([startUs, counts.current, counts.previous]);
  return startUs + windowUs;
}

const TRILLION = 1_000_000_000_000n;

/** Shortens the time left in a window to the nearest at which a whole number of the previous `units` counts. */
function roundToWholeUnits(
  leftUs: bigint,
  { units, windowUs }: { units: number; windowUs: number },
): number {
  const wholeUnits = (BigInt(units) * leftUs) / BigInt(windowUs);
  return Number((wholeUnits * BigInt(windowUs)) / BigInt(units));
}

/** The units of the previous window, and the time that is left of the current one. */
const previousWindowArbitrary = fc
  .record({
    windowMs: fc.oneof(
      fc.constantFrom(1, 1_000, 60_000, 3_600_000, DAY_MS, LONGEST_MS),
      fc.integer({ min: 1, max: LONGEST_MS }),
      fc.integer({ min: 1, max: 10_000_000 }),
    ),
    units: fc.oneof(
      fc.integer({ min: 1, max: 100 }),
      fc.integer({ min: 1, max: 1_000_000_000 }),
      fc.integer({ min: 1, max: MAX_UNITS }),
      fc.integer({ min: MAX_UNITS - 100, max: MAX_UNITS }),
    ),
    trillionthsLeft: fc.bigInt({ min: 0n, max: TRILLION }),
    /** Distance from an instant at which a whole number of units counts. Rounding errors show there. */
    offsetUs: fc.option(fc.integer({ min: -2, max: 2 })),
  })
  .map(({ windowMs, units, trillionthsLeft, offsetUs }) => {
    const windowUs = windowMs * 1_000;
    const leftUs = (BigInt(windowUs) * trillionthsLeft) / TRILLION;
    if (offsetUs === null) return { windowMs, units, leftUs: Number(leftUs) };

    const nearWholeUs = roundToWholeUnits(leftUs, { units, windowUs }) + offsetUs;
    return { windowMs, units, leftUs: Math.min(Math.max(nearWholeUs, 0), windowUs) };
  });

test("window counters: weights are exact up to units × microseconds = 2^52, and off by at most one above", async () => {
  const coverage = { exact: 0, large: 0, off: 0 };

  await fc.assert(
    fc.property(previousWindowArbitrary, ({ windowMs, units, leftUs }) => {
      const limit = counterWindow({ limit: MAX_UNITS, window: `${windowMs}ms` });
      const { windowUs } = numbersOf(limit);
      const key = createOpenKey(limit);
      const endUs = setCounts(key, windowUs, { current: 0, previous: units });
      if (leftUs === 0) return;

      const used = key.used(endUs - leftUs);

      const exact = Number(ceilDivide(BigInt(units) * BigInt(leftUs), BigInt(windowUs)));
      assert.ok(Math.abs(used - exact) <= 1, `${used} for ${exact}`);
      assert.ok(used > 0 && used <= units, "never nothing before the window is over, never more");
      if (units * windowUs < EXACT_BELOW) {
        assert.equal(used, exact);
        coverage.exact += 1;
      } else {
        coverage.large += 1;
        if (used !== exact) coverage.off += 1;
      }
    }),
    {
      numRuns: sized(10_000, 2_500),
      // The quotient comes out above the units.
      examples: [[{ windowMs: LONGEST_MS, units: 999_999_925, leftUs: 1_000 * LONGEST_MS }]],
    },
  );

  assert.ok(
    coverage.exact > sized(1_000) && coverage.large > sized(1_000) && coverage.off > 0,
    JSON.stringify(coverage),
  );
});

/** The cost, the current count and the limit, each relative to the units of the previous window. */
const proportionsArbitrary = fc.record({
  costThousandths: fc.integer({ min: 1, max: 1_000 }),
  currentQuarters: fc.nat(3),
  limitAbove: fc.oneof(fc.constant(0), fc.integer({ min: 1, max: 1_000 })),
});

test("window counters: waits are exact to the microsecond, for all numbers", async () => {
  let waited = 0;

  await fc.assert(
    fc.property(previousWindowArbitrary, proportionsArbitrary, (previousWindow, proportions) => {
      const { windowMs, units, leftUs } = previousWindow;
      const { costThousandths, currentQuarters, limitAbove } = proportions;
      const limit = counterWindow({
        limit: Math.min(units + limitAbove, MAX_UNITS),
        window: `${windowMs}ms`,
      });
      const key = createOpenKey(limit);
      const counts = { current: Math.floor((units * currentQuarters) / 4), previous: units };
      const endUs = setCounts(key, numbersOf(limit).windowUs, counts);
      const now = endUs - Math.max(leftUs, 1);

      // If the drawn cost is allowed at once, try a second one.
      const drawnCost = Math.min(Math.ceil((units * costThousandths) / 1_000), units);
      const secondCost = Math.max(limit.limit - units, 1);
      const cost = key.waitUs(now, drawnCost) === 0 ? secondCost : drawnCost;
      const waitUs = key.waitUs(now, cost);
      assert.ok(waitUs >= 0);
      if (waitUs === 0) return;

      assert.notEqual(key.waitUs(now + waitUs - 1, cost), 0, "a microsecond before");
      assert.equal(key.waitUs(now + waitUs, cost), 0);
      assert.ok(key.used(now + waitUs) + cost <= limit.limit);
      waited += 1;
    }),
    {
      numRuns: sized(3_000, 750),
      // The estimate of the remaining time comes out a microsecond too high.
      examples: [
        [
          { windowMs: 1_641_887_133_002, units: 121, leftUs: 1_200_000_000_000_000 },
          { costThousandths: 347, currentQuarters: 0, limitAbove: 0 },
        ],
      ],
    },
  );

  assert.ok(waited > sized(1_000), `${waited} denials were waited for`);
});

const LARGEST_LIMITS: [name: string, limit: Limit, maxResetDays: number][] = [
  ["fixed window", fixedWindow({ limit: MAX_UNITS, window: `${CENTURY_MS}ms` }), 36_500],
  ["window counters", counterWindow({ limit: MAX_UNITS, window: `${CENTURY_MS}ms` }), 2 * 36_500],
  ["sliding window", slidingWindow({ limit: MAX_UNITS, window: `${CENTURY_MS}ms` }), 36_500],
  ["sliding log", slidingLog({ limit: 1_000_000, window: `${CENTURY_MS}ms` }), 36_500],
  ["calendar window", calendarWindow({ limit: MAX_UNITS, per: "month" }), 31],
];

for (const [name, limit, maxResetDays] of LARGEST_LIMITS) {
  test(`${name}: the largest limit is filled exactly by a thousand uneven requests`, () => {
    const key = createTestKey([limit]);
    let left = numbersOf(limit).limit;

    for (let part = 1; part < 1_000; part += 1) {
      key.clock.setUs(key.clock.now() + 1);
      // Between 0 and 0.6 % of what is left, plus one unit.
      const cost = Math.floor((left * (part % 7)) / 1_000) + 1;
      left -= cost;
      const decision = key.check(cost);
      assert.equal(decision.allowed, true);
      assert.equal(decision.remaining, left);
    }

    assert.equal(key.check(left + 1).allowed, false);
    const last = key.check(left);
    assert.equal(last.remaining, 0);
    assert.equal(key.check(1).allowed, false);
    assert.ok(last.resetAfterMs <= maxResetDays * DAY_MS, `${last.resetAfterMs}`);

    key.clock.advanceMs(last.resetAfterMs - 1);
    assert.ok(key.peek(0).remaining < numbersOf(limit).limit, "1 ms before");
    key.clock.advanceMs(1);
    assert.equal(key.check(numbersOf(limit).limit).allowed, true);
  });
}

const WINDOWS = 10_000;
const WINDOW_US = 7_000;

/** Limits under constant load, and the units that each allows in all those windows. */
const LONG_RUNS: [name: string, limit: Limit, total: number][] = [
  ["fixed window", fixedWindow({ limit: 3, window: "7ms" }), 3 * WINDOWS],
  // After the first window, the previous one always holds back a unit.
  ["window counters", counterWindow({ limit: 3, window: "7ms" }), 3 + 2 * (WINDOWS - 1)],
  ["sliding window", slidingWindow({ limit: 3, window: "7ms" }), 3 * WINDOWS],
  ["sliding log", slidingLog({ limit: 3, window: "7ms" }), 3 * WINDOWS],
  // Two at once, and then 3 in each 7 ms. The last of those is due just as the run ends, and so is not taken.
  ["leaky bucket", leakyBucket({ queue: 1, rate: "3/7ms" }), 2 + 3 * WINDOWS - 1],
];

for (const [name, limit, total] of LONG_RUNS) {
  test(`${name}: no drift over ten thousand windows of seven milliseconds`, () => {
    const key = createOpenKey(limit);
    const start = boundaryFrom(fixedWindow({ limit: 1, window: "7ms" }), START_US);
    const end = start + WINDOWS * WINDOW_US;

    let allowed = 0;
    // Take every unit as soon as it is available. The bound by `total` ends the loop if a limit never denies.
    for (let now = start; now < end; now += Math.max(key.waitUs(now, 1), 1)) {
      while (allowed <= total && key.take(now, 1)) allowed += 1;
    }

    assert.equal(allowed, total);
  });
}
