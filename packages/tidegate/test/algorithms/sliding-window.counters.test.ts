// Under gossip, a sliding window has counters for aligned windows. The units of the previous window return evenly
// during the current one. In the tables a row is one check of the same key, and the clock jumps to its time.
// `resetAfterMs` is the time until all units are back, and a `retryAfterMs` of null means that no wait helps.
//
// The last tests use an "open key", which runs the algorithm without a store and shows its waits in microseconds.

import assert from "node:assert/strict";
import { test } from "vitest";
import { counterWindow } from "../support/numbers-of.ts";
import { runSteps } from "../support/step-table.ts";
import { createOpenKey } from "../support/test-key.ts";
import { boundaryFrom, START_US } from "../support/traffic.ts";

// After a full window, one of its six units returns every 10 seconds.
const sixAMinute = counterWindow({ limit: 6, window: "1m" });

// Columns: time in ms, cost, then the expected allowed, remaining, retryAfterMs and resetAfterMs.
runSteps(
  "window counters: units of the previous window return gradually",
  [sixAMinute],
  [
    [0, 6, true, 0, 0, 120_000],
    [59_999, 1, false, 0, 10_001, 60_001],
    [60_000, 0, true, 0, 0, 60_000],
    [60_000, 1, false, 0, 10_000, 60_000],
    [69_999.999, 1, false, 0, 1, 50_001],
    [70_000, 1, true, 0, 0, 110_000],
    [75_000, 1, false, 0, 5_000, 105_000],
    [75_000, 5, false, 0, 45_000, 105_000],
    [75_000, 6, false, 0, 105_000, 105_000],
    [80_000, 1, true, 0, 0, 100_000],
    [119_999, 4, false, 3, 1, 60_001],
    [119_999, 3, true, 0, 0, 60_001],
    // The window that has just ended took 5 units, so one returns every 12 seconds.
    [120_000, 2, false, 1, 12_000, 60_000],
    [120_000, 1, true, 0, 0, 120_000],
    [240_000, 6, true, 0, 0, 120_000],
  ],
);

runSteps(
  "window counters: a cost of 0 peeks, a cost above the limit is never allowed",
  [sixAMinute],
  [
    [0, 0, true, 6, 0, 0],
    [0, 7, false, 6, null, 0],
    [0, 6, true, 0, 0, 120_000],
    [0, 0, true, 0, 0, 120_000],
    [60_000, 1_000_000_000, false, 0, null, 60_000],
  ],
);

runSteps(
  "window counters: one less than twice the limit fits into a window's length",
  [sixAMinute],
  [
    [59_999, 6, true, 0, 0, 60_001],
    [119_998, 5, true, 0, 0, 60_002],
    [119_998, 1, false, 0, 2, 60_002],
  ],
);

runSteps(
  "window counters: a clock that jitters at the boundary allows nothing twice",
  [sixAMinute],
  [
    [60_000, 6, true, 0, 0, 120_000],
    [59_990, 1, false, 0, 70_010, 120_010],
    [60_001, 1, false, 0, 69_999, 119_999],
    [130_000, 1, true, 0, 0, 110_000],
  ],
);

runSteps(
  "window counters: a clock step back of an hour keeps the counts",
  [sixAMinute],
  [
    [3_600_000, 6, true, 0, 0, 120_000],
    [30_000, 1, false, 0, 40_000, 90_000],
    [70_000, 1, true, 0, 0, 110_000],
  ],
);

runSteps(
  "window counters: a clock stepped forward two windows gives one limit, no more",
  [sixAMinute],
  [
    [0, 6, true, 0, 0, 120_000],
    [119_999, 5, true, 0, 0, 60_001],
    [240_000, 6, true, 0, 0, 120_000],
    [240_000, 1, false, 0, 70_000, 120_000],
  ],
);

const SECOND_US = 1_000_000;

// An exact log would give all ten units back after one second.
for (const { cost, returnsAfterUs } of [
  { cost: 1, returnsAfterUs: 1_100_000 },
  { cost: 5, returnsAfterUs: 1_500_000 },
  { cost: 10, returnsAfterUs: 2_000_000 },
]) {
  test(`window counters: of 10 units taken at the start of a window, ${cost} return later than in a log`, () => {
    const limit = counterWindow({ limit: 10, window: "1s" });
    const start = boundaryFrom(limit, START_US);
    const key = createOpenKey(limit);
    assert.ok(key.take(start, 10));

    const endOfWindow = start + SECOND_US - 1;
    assert.equal(endOfWindow + key.waitUs(endOfWindow, cost), start + returnsAfterUs);
  });
}

/** Takes every unit as soon as it is available, and returns the units of each of eight windows. */
function takeGreedily(units: number): number[] {
  const limit = counterWindow({ limit: units, window: "1s" });
  const key = createOpenKey(limit);
  const start = boundaryFrom(limit, START_US);
  const perWindow = Array.from({ length: 8 }, () => 0);

  let now = start;
  while (now < start + perWindow.length * SECOND_US) {
    const window = Math.floor((now - start) / SECOND_US);
    while (perWindow[window]! <= units && key.take(now, 1)) perWindow[window]! += 1;
    now += Math.max(key.waitUs(now, 1), 1);
  }
  return perWindow;
}

test("window counters: after the first window, constant load gets one unit less than the limit", () => {
  for (const limit of [2, 3, 7, 1_000]) {
    const laterWindows = Array.from({ length: 7 }, () => limit - 1);
    assert.deepEqual(takeGreedily(limit), [limit, ...laterWindows]);
  }
});

test("window counters: under a limit of 1, constant load gets a unit in every other window", () => {
  assert.deepEqual(takeGreedily(1), [1, 0, 1, 0, 1, 0, 1, 0]);
});
