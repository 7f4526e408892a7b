// Compares the sliding window with an exact log, under random checks, reservations, settlements and refunds. All times
// are in microseconds.

import assert from "node:assert/strict";
import { slidingWindow } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { numbersOf } from "../support/numbers-of.ts";
import { createOpenKey, type OpenKey } from "../support/test-key.ts";
import { START_US } from "../support/traffic.ts";

const limitArbitrary = fc
  .record({
    limit: fc.oneof(
      fc.integer({ min: 1, max: 20 }),
      fc.integer({ min: 21, max: 300 }),
      fc.constantFrom(100_000, 999_999_999_999_999),
    ),
    window: fc.constantFrom("7ms", "1s", "1m", "1d", "400d"),
  })
  .map((rule) => slidingWindow(rule));

/** Most pauses are shorter than a span, and most costs are small, so that keys get many spans of several requests. */
const stepsArbitrary = fc.array(
  fc.record({
    pause: fc.oneof(
      { arbitrary: fc.integer({ min: 0, max: 40 }), weight: 20 },
      { arbitrary: fc.integer({ min: 0, max: 1_100 }), weight: 1 },
    ),
    share: fc.oneof(
      { arbitrary: fc.integer({ min: 0, max: 4 }), weight: 10 },
      { arbitrary: fc.integer({ min: 0, max: 100 }), weight: 1 },
    ),
    /** Which earlier request is settled at half its cost, counted from the newest. */
    settles: fc.option(fc.integer({ min: 0, max: 30 }), { freq: 2 }),
  }),
  { minLength: 50, maxLength: 200 },
);

interface Moment {
  key: OpenKey;
  now: number;
  cost: number;
  limit: number;
  windowUs: number;
  /** The units of an exact log over any length. */
  exactUsed: (lengthUs: number) => number;
}

/** Runs the steps, and calls `inspect` before each request. */
async function forEachRequest(inspect: (moment: Moment) => void, { withSettlements = false }) {
  const property = fc.property(limitArbitrary, stepsArbitrary, (written, steps) => {
    const { limit, windowUs } = numbersOf(written);
    const key = createOpenKey(written);
    const log: { at: number; units: number }[] = [];
    let now = START_US;
    const exactUsed = (lengthUs: number) =>
      log.reduce((sum, { at, units }) => (now - at < lengthUs ? sum + units : sum), 0);

    for (const { pause, share, settles } of steps) {
      now += Math.floor((windowUs * pause) / 1_000);
      const cost = Math.max(Math.floor((limit * share) / 100), 1);
      inspect({ key, now, cost, limit, windowUs, exactUsed });
      if (key.take(now, cost)) log.push({ at: now, units: cost });

      const settled = withSettlements && settles !== null ? log.at(-1 - settles) : undefined;
      if (settled !== undefined && now - settled.at < 0.9 * windowUs) {
        const given = Math.ceil(settled.units / 2);
        if (given > 0) key.give(now, given, settled.at);
        settled.units -= given;
      }
    }
  });
  await fc.assert(property, { numRuns: sized(400, 100) });
}

for (const withSettlements of [false, true]) {
  const title = withSettlements ? "with settlements" : "without settlements";

  test(`sliding window ${title}: each unit counts for the window, give or take a twentieth`, async () => {
    let estimates = 0;
    await forEachRequest(
      ({ key, now, limit, windowUs, exactUsed }) => {
        const slackUs = limit <= 20 ? 0 : windowUs / 20;
        const used = key.used(now);
        assert.ok(used >= exactUsed(windowUs - slackUs), "a unit has left too early");
        assert.ok(used <= exactUsed(windowUs + slackUs), "a unit has left too late");
        if (used !== exactUsed(windowUs)) estimates += 1;
      },
      { withSettlements },
    );
    assert.ok(estimates > sized(400), `${estimates} counts differed from the log`);
  });

  test(`sliding window ${title}: a request passes after its wait, and not a microsecond earlier`, async () => {
    let waits = 0;
    await forEachRequest(
      ({ key, now, cost }) => {
        const waitUs = key.waitUs(now, cost);
        if (waitUs === 0) return;

        waits += 1;
        const later = key.copy();
        assert.equal(later.waitUs(now + waitUs - 1, cost), 1);
        assert.equal(later.waitUs(now + waitUs, cost), 0);
      },
      { withSettlements },
    );
    assert.ok(waits > sized(400), `${waits} waits`);
  });
}

test("sliding window: a key has at most 21 spans", () => {
  const key = createOpenKey(slidingWindow({ limit: 1_000_000, window: "1s" }));
  let maxSpans = 0;
  for (let now = START_US; now < START_US + 3_000_000; now += 1_000) {
    key.take(now, 1);
    maxSpans = Math.max(maxSpans, key.log?.size ?? 1);
  }
  assert.equal(maxSpans, 21);
});

test("sliding window: charges beyond a small limit add at most 21 spans", () => {
  const key = createOpenKey(slidingWindow({ limit: 5, window: "1s" }));
  for (let now = START_US; now < START_US + 3_000_000; now += 1_000) {
    key.charge(now, 1);
    assert.ok((key.log?.size ?? 1) <= 20 + 21);
  }
});

test("sliding window: large requests add at most 20 spans", () => {
  const key = createOpenKey(slidingWindow({ limit: 100_000, window: "1s" }));
  let maxSpans = 0;
  for (let ms = 0; ms < 3_000; ms += 1) {
    // Each window begins with a burst of large requests, and the small ones fill the rest of it.
    key.charge(START_US + 1_000 * ms, ms % 1_000 < 19 ? 5_000 : 1);
    maxSpans = Math.max(maxSpans, key.log?.size ?? 1);
  }
  assert.ok(maxSpans > 35 && maxSpans <= 21 + 20, `${maxSpans} spans`);
});

test("sliding window: large estimates that are settled at a small cost leave at most 61 spans", () => {
  const key = createOpenKey(slidingWindow({ limit: 100_000, window: "1m" }));
  for (let now = START_US; now < START_US + 130_000_000; now += 20_000) {
    assert.ok(key.take(now, 5_000));
    key.give(now + 10_000, 4_990, now);
    assert.ok((key.log?.size ?? 1) <= 61);
  }
});

for (const [limit, costs] of [
  [60, [10, 1, 1, 1, 1, 1]],
  [120, [10, 1, 1, 1, 1, 1]],
  [600, [10, 1, 1, 1, 1, 1]],
  [1_000, [40, 1, 2, 7]],
  [10_000, [900, 20, 300, 30]],
] as const) {
  test(`sliding window: a steady ${limit} a minute at the costs ${costs} gets 95 % or more`, () => {
    const key = createOpenKey(slidingWindow({ limit, window: "1m" }));
    const averageCost = costs.reduce((sum: number, cost) => sum + cost, 0) / costs.length;
    const pauseUs = (60_000_000 * averageCost) / limit;

    let [sent, allowed] = [0, 0];
    for (let index = 0; sent < 20 * limit; index += 1) {
      const cost = costs[index % costs.length]!;
      sent += cost;
      if (key.take(START_US + Math.ceil(index * pauseUs), cost)) allowed += cost;
    }
    assert.ok(allowed >= 0.95 * sent, `${allowed} of ${sent}`);
  });
}
