// The simulator's check "bound" rests on `findExcess()`. It replays the requests that were allowed for a key against
// one limit, and returns the largest number of units beyond that limit, and when it occurred. Most cases lie just
// before or just after the moment at which the limit has room again.

import assert from "node:assert/strict";
import {
  calendarWindow,
  fixedWindow,
  type Limit,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { test } from "vitest";
import { counterWindow, numbersOf } from "../../../tidegate/test/support/numbers-of.ts";
import { findExcess } from "../../src/checks/usage-counters.ts";

/** Midnight in UTC, at which every window begins. */
const START_US = 1_767_225_600_000_000;

const take = (cost: number, { atMs }: { atMs: number }) => ({ cost, atMs });

/** Two allowed requests, and the units by which the second exceeds the limit. */
interface ExcessCase {
  readonly name: string;
  readonly limit: Limit;
  readonly steps: readonly ReturnType<typeof take>[];
  readonly excess: number;
}

const EXCESS_CASES: readonly ExcessCase[] = [
  {
    name: "a bucket that has just refilled the unit",
    limit: tokenBucket({ capacity: 5, refill: "5/s" }),
    steps: [take(5, { atMs: 0 }), take(1, { atMs: 200 })],
    excess: 0,
  },
  {
    name: "a bucket 1 ms before it has refilled the unit",
    limit: tokenBucket({ capacity: 5, refill: "5/s" }),
    steps: [take(5, { atMs: 0 }), take(1, { atMs: 199 })],
    excess: 0.005, // 199 ms refill 0.995 units.
  },
  {
    name: "a bucket that is emptied twice",
    limit: tokenBucket({ capacity: 5, refill: "3/s" }),
    steps: [take(5, { atMs: 0 }), take(5, { atMs: 999 })],
    excess: 2.003, // 999 ms refill 2.997 units.
  },
  {
    name: "a queue",
    limit: leakyBucket({ rate: "5/s", queue: 4 }),
    steps: [take(5, { atMs: 0 }), take(1, { atMs: 0 })],
    excess: 1, // One unit passes, and four may wait.
  },
  {
    name: "two fixed windows that are each used up",
    limit: fixedWindow({ limit: 5, window: "1s" }),
    steps: [take(5, { atMs: 900 }), take(5, { atMs: 1_000 })],
    excess: 0,
  },
  {
    name: "a fixed window in its last millisecond",
    limit: fixedWindow({ limit: 5, window: "1s" }),
    steps: [take(5, { atMs: 0 }), take(2, { atMs: 999 })],
    excess: 2,
  },
  {
    name: "two days that are each used up",
    limit: calendarWindow({ limit: 5, per: "day" }),
    steps: [take(5, { atMs: -1 }), take(5, { atMs: 0 })],
    excess: 0,
  },
  {
    name: "a day in its last millisecond",
    limit: calendarWindow({ limit: 5, per: "day" }),
    steps: [take(5, { atMs: 0 }), take(1, { atMs: 86_399_999 })],
    excess: 1,
  },
  {
    name: "gossip's sliding window that has half passed",
    limit: counterWindow({ limit: 4, window: "1s" }),
    steps: [take(4, { atMs: 0 }), take(2, { atMs: 1_500 })],
    excess: 0,
  },
  {
    name: "gossip's sliding window 1 ms before it has half passed",
    limit: counterWindow({ limit: 4, window: "1s" }),
    steps: [take(4, { atMs: 0 }), take(2, { atMs: 1_499 })],
    excess: 1,
  },
  {
    name: "gossip's sliding window that has wholly passed",
    limit: counterWindow({ limit: 4, window: "1s" }),
    steps: [take(4, { atMs: 0 }), take(4, { atMs: 2_000 })],
    excess: 0,
  },
  {
    name: "a sliding window whose first units may have left",
    limit: slidingWindow({ limit: 40, window: "1s" }),
    steps: [take(40, { atMs: 0 }), take(2, { atMs: 950 })],
    excess: 0,
  },
  {
    name: "a sliding window 1 ms before they may leave",
    limit: slidingWindow({ limit: 40, window: "1s" }),
    steps: [take(40, { atMs: 0 }), take(2, { atMs: 949 })],
    excess: 2,
  },
  {
    name: "a log whose first entry has expired",
    limit: slidingLog({ limit: 4, window: "1s" }),
    steps: [take(4, { atMs: 100 }), take(4, { atMs: 1_100 })],
    excess: 0,
  },
  {
    name: "a log 1 ms before its first entry expires",
    limit: slidingLog({ limit: 4, window: "1s" }),
    steps: [take(3, { atMs: 100 }), take(4, { atMs: 1_099 })],
    excess: 3,
  },
];

for (const { name, limit, steps, excess } of EXCESS_CASES) {
  test(`the excess of ${name}`, () => {
    const requests = steps.map(({ atMs, cost }) => {
      const atUs = START_US + 1_000 * atMs;
      return { atUs, cost, trueUs: atUs };
    });

    const { units, trueUs } = findExcess(numbersOf(limit), requests);

    assert.equal(Number(units.toFixed(3)), excess);
    assert.equal(trueUs, excess === 0 ? 0 : requests[1]!.trueUs);

    // An excess within the tolerance is not reported.
    const tolerance = Math.ceil(excess);
    assert.equal(findExcess(numbersOf(limit), requests, tolerance).units, 0);
  });
}
