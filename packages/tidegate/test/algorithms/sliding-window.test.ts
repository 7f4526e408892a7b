// A sliding window keeps a log of spans. In the tables a row is one check of the same key, and the clock jumps to its
// time. `resetAfterMs` is the time until all units are back, and a `retryAfterMs` of null means that no wait helps.

import assert from "node:assert/strict";
import { slidingLog, slidingWindow } from "tidegate";
import { test } from "vitest";
import { runSteps } from "../support/step-table.ts";
import { createOpenKey } from "../support/test-key.ts";
import { boundaryFrom, START_US } from "../support/traffic.ts";

const hundredAMinute = slidingWindow({ limit: 100, window: "1m" });
const threeAMinute = slidingWindow({ limit: 3, window: "1m" });
const MINUTE_US = 60_000_000;

// Columns: time in ms, cost, then the expected allowed, remaining, retryAfterMs and resetAfterMs.
runSteps(
  "sliding window: the units of a span leave in the steps of its requests",
  [slidingWindow({ limit: 1_000, window: "1m" })],
  [
    [0, 20, true, 980, 0, 60_000],
    [500, 20, true, 960, 0, 60_000],
    [2_000, 20, true, 940, 0, 60_000],
    // This is a twentieth of the window after the first request, so it starts a new span.
    [3_000, 940, true, 0, 0, 60_000],
    [59_999, 20, false, 0, 1, 3_001],
    [60_000, 21, false, 20, 1_000, 3_000],
    [61_000, 61, false, 40, 2_000, 2_000],
    [62_000, 60, true, 0, 0, 60_000],
    [63_000, 0, true, 940, 0, 59_000],
    [63_000, 1_001, false, 940, null, 59_000],
  ],
);

runSteps(
  "sliding window: a request for a twentieth of the limit leaves at its own time",
  [hundredAMinute],
  [
    [0, 5, true, 95, 0, 60_000],
    [500, 1, true, 94, 0, 60_000],
    [2_000, 94, true, 0, 0, 60_000],
    [59_999, 5, false, 0, 1, 2_001],
    [60_000, 5, true, 0, 0, 60_000],
  ],
);

runSteps(
  "sliding window: a small limit is exact",
  [threeAMinute],
  [
    [0, 1, true, 2, 0, 60_000],
    [100, 1, true, 1, 0, 60_000],
    [2_000, 1, true, 0, 0, 60_000],
    [60_000, 2, false, 1, 100, 2_000],
    [60_100, 2, true, 0, 0, 60_000],
  ],
);

runSteps(
  "sliding window: its spans become the entries of a log, and the reverse",
  [threeAMinute],
  [
    [50_000, 1, true, 2, 0, 60_000],
    [70_000, 2, true, 0, 0, 60_000],
    [slidingLog({ limit: 3, window: "1m" })],
    [80_000, 1, false, 0, 30_000, 50_000],
    [110_000, 1, true, 0, 0, 60_000],
    [threeAMinute],
    [120_000, 2, false, 0, 10_000, 50_000],
    [120_000, 3, false, 0, 50_000, 50_000],
  ],
);

test("sliding window: a job that sends 80 every 61 seconds gets them all", () => {
  const key = createOpenKey(hundredAMinute);
  for (let request = 0; request < 8_000; request += 1) {
    const now = START_US + Math.floor(request / 80) * 61_000_000 + (request % 80) * 5_000;
    assert.ok(key.take(now, 1), `request ${request}`);
  }
});

test("sliding window: a flood that starts at 0:59 gets the limit in any minute, and no more", () => {
  const key = createOpenKey(hundredAMinute);
  const start = boundaryFrom(hundredAMinute, START_US) - 1_000_000;
  const allowed: number[] = [];
  for (let now = start; now < start + 10 * MINUTE_US; now += 10_000) {
    if (key.take(now, 1)) allowed.push(now);
  }

  assert.equal(allowed.length, 1_000);
  assert.ok(allowed.slice(100).every((time, index) => time - allowed[index]! >= MINUTE_US));
});

for (const { limit, cost } of [
  { limit: 100, cost: 1 },
  { limit: 1_000, cost: 25 },
  { limit: 1_000, cost: 500 },
  { limit: 6_000, cost: 1 },
  { limit: 6e14, cost: 2e12 },
]) {
  test(`sliding window: a steady caller with a cost of ${cost} gets all of ${limit}`, () => {
    const key = createOpenKey(slidingWindow({ limit, window: "1m" }));
    const gapUs = MINUTE_US / (limit / cost);
    for (let now = START_US; now < START_US + 3 * MINUTE_US; now += gapUs) {
      assert.ok(key.take(now, cost), `after ${now - START_US} µs`);
    }
  });
}
