// A fixed window counts units from one multiple of its length to the next, and then starts again at 0. So any span as
// long as n windows allows at most n + 1 times the limit.
//
// In the tables a row is one check of the same key, and the clock jumps to its time, also backwards. `resetAfterMs` is
// the time until the key is as unused, and a `retryAfterMs` of null means that no wait helps. The properties replay
// random bursts of requests, and end by asserting that they met the interesting cases often enough.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { numbersOf } from "../support/numbers-of.ts";
import { runSteps } from "../support/step-table.ts";
import { allowedRequestsOf, createTestKey } from "../support/test-key.ts";
import { boundaryFrom, busiestSpan, START_US, trafficArbitrary } from "../support/traffic.ts";

const threeAMinute = fixedWindow({ limit: 3, window: "1m" });

// Columns: time in ms, cost, then the expected allowed, remaining, retryAfterMs and resetAfterMs.
runSteps(
  "fixed window: at most the limit from one boundary to the next",
  [threeAMinute],
  [
    [30_000, 2, true, 1, 0, 30_000],
    [30_000, 2, false, 1, 30_000, 30_000],
    [59_999, 1, true, 0, 0, 1],
    [59_999.999, 1, false, 0, 1, 1],
    [60_000, 3, true, 0, 0, 60_000],
    [119_999, 1, false, 0, 1, 1],
    [120_000, 1, true, 2, 0, 60_000],
  ],
);

runSteps(
  "fixed window: a cost of 0 peeks, a cost above the limit is never allowed",
  [threeAMinute],
  [
    [0, 0, true, 3, 0, 0],
    [0, 4, false, 3, null, 0],
    [0, 3, true, 0, 0, 60_000],
    [0, 0, true, 0, 0, 60_000],
  ],
);

runSteps(
  "fixed window: a clock that jitters at the boundary allows nothing twice",
  [threeAMinute],
  [
    [60_000, 3, true, 0, 0, 60_000],
    // The clock is back in the previous window, but the count of the later one holds until 120 s.
    [59_990, 1, false, 0, 60_010, 60_010],
    [60_001, 1, false, 0, 59_999, 59_999],
  ],
);

runSteps(
  "fixed window: after a clock step back of an hour, no wait is longer than a window",
  [threeAMinute],
  [
    [3_600_000, 3, true, 0, 0, 60_000],
    [30_000, 1, false, 0, 30_000, 30_000],
    [60_000, 1, true, 2, 0, 60_000],
  ],
);

const ruleArbitrary = fc.record({
  limit: fc.oneof(
    fc.integer({ min: 1, max: 10 }),
    fc.integer({ min: 1, max: 999_999_999_999_999 }),
  ),
  window: fc
    .oneof(fc.integer({ min: 1, max: 10_000 }), fc.constantFrom(60_000, 86_400_000))
    .map((ms) => `${ms}ms`),
});

test("fixed window: each window allows at most the limit, any span of n windows n + 1 times that", async () => {
  let historiesAboveLimit = 0;

  await fc.assert(
    fc.property(ruleArbitrary, trafficArbitrary, (rule, traffic) => {
      const limit = fixedWindow(rule);
      const { windowUs } = numbersOf(limit);
      const allowed = allowedRequestsOf([limit], traffic);

      const perWindow = new Map<number, number>();
      for (const { at, cost } of allowed) {
        const index = Math.floor(at / windowUs);
        perWindow.set(index, (perWindow.get(index) ?? 0) + cost);
      }
      for (const sum of perWindow.values()) assert.ok(sum <= rule.limit);

      for (const windows of [1, 2, 5]) {
        const max = busiestSpan(allowed, windows * windowUs);
        assert.ok(max <= (windows + 1) * rule.limit, `${max} in ${windows} windows`);
        if (windows === 1 && max > rule.limit) historiesAboveLimit += 1;
      }
    }),
    { numRuns: sized(600, 150) },
  );

  assert.ok(
    historiesAboveLimit > sized(100),
    `${historiesAboveLimit} histories had more than the limit in a window's length`,
  );
});

test("fixed window: bursts around a boundary can get twice the limit, and n + 1 times over n windows", async () => {
  await fc.assert(
    fc.property(ruleArbitrary, fc.integer({ min: 1, max: 5 }), (rule, windows) => {
      const limit = fixedWindow(rule);
      const key = createTestKey([limit]);
      const boundary = boundaryFrom(limit, START_US);

      // The last microsecond of one window, and the first of each that follows.
      const instants = [boundary - 1];
      for (let index = 0; index < windows; index += 1) {
        instants.push(boundary + index * numbersOf(limit).windowUs);
      }

      for (const instant of instants) {
        key.clock.setUs(instant);
        assert.ok(key.check(rule.limit).allowed);
        assert.equal(key.check(1).allowed, false, "and no more");
      }
      assert.equal(instants.length, windows + 1);
      assert.equal(instants.at(-1)! - instants[0]!, (windows - 1) * numbersOf(limit).windowUs + 1);
    }),
    { numRuns: 100 },
  );
});
