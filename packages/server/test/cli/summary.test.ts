// The command line describes durations, limits and policies in short phrases, such as "5 in any 2s". The summary of a
// configuration has one aligned line for each policy, with its unusual options in brackets.

import assert from "node:assert/strict";
import {
  calendarWindow,
  concurrency,
  fixedWindow,
  type Limit,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { describeLimit } from "tidegate/internal/options";
import { test } from "vitest";
import { formatDuration } from "../../src/base/words.ts";
import { describePolicies } from "../../src/cli/summary.ts";
import { accepted, load } from "../config/support.ts";

/** Durations are rounded up: to tenths below a minute, and to seconds above. At most two units are shown. */
const DURATIONS = [
  { ms: 1, expected: "1 ms" },
  { ms: 812, expected: "812 ms" },
  { ms: 999.2, expected: "1 s" },
  { ms: 1_000, expected: "1 s" },
  { ms: 1_001, expected: "1.1 s" },
  { ms: 12_345, expected: "12.4 s" },
  { ms: 59_900, expected: "59.9 s" },
  { ms: 59_901, expected: "1 m" },
  { ms: 60_000, expected: "1 m" },
  { ms: 60_001, expected: "1 m 1 s" },
  { ms: 3_600_000, expected: "1 h" },
  { ms: 3_661_000, expected: "1 h 1 m" },
  { ms: 86_400_000, expected: "1 d" },
  { ms: 90_061_000, expected: "1 d 1 h" },
  { ms: 3_153_600_000_000, expected: "36500 d" },
];

for (const { ms, expected } of DURATIONS) {
  test(`formats ${ms} ms as ${expected}`, () => {
    assert.equal(formatDuration(ms), expected);
  });
}

/** A rate is shown for one second, minute or hour if that gives a whole number. */
const REFILLS = [
  { refill: "10/s", expected: "10/s" },
  { refill: "1000000/s", expected: "1,000,000/s" },
  { refill: "5/1m", expected: "5/m" },
  { refill: "100/15m", expected: "400/h" },
  { refill: "1/30d", expected: "1/30d" },
  { refill: "7/3s", expected: "140/m" },
  { refill: "1/1500ms", expected: "40/m" },
];

for (const { refill, expected } of REFILLS) {
  test(`formats a refill of ${refill} as ${expected}`, () => {
    const limit = tokenBucket({ capacity: 1_000, refill });
    assert.equal(describeLimit(limit), `burst of 1,000, refilled at ${expected}`);
  });
}

test("formats a window in its largest unit", () => {
  const describeWindow = (window: string) => describeLimit(fixedWindow({ limit: 1_000, window }));

  assert.equal(describeWindow("60s"), "1,000 per 1m");
  assert.equal(describeWindow("90s"), "1,000 per 90s");
  assert.equal(describeWindow("1500ms"), "1,000 per 1500ms");
  assert.equal(describeWindow("24h"), "1,000 per 1d");
});

const LIMITS: readonly { limit: Limit; expected: string }[] = [
  { limit: slidingWindow({ limit: 1_000, window: "1h" }), expected: "1,000 in any 1h" },
  { limit: slidingLog({ limit: 5, window: "2s" }), expected: "5 in any 2s" },
  { limit: leakyBucket({ rate: "10/s", queue: 50 }), expected: "10/s, up to 50 waiting" },
  { limit: leakyBucket({ rate: "100/15m", queue: 0 }), expected: "400/h, none waiting" },
  {
    limit: calendarWindow({ limit: 1_000, per: "month", timeZone: "Europe/Berlin" }),
    expected: "1,000 per month in Europe/Berlin",
  },
  { limit: calendarWindow({ limit: 5, per: "day" }), expected: "5 per day in UTC" },
  {
    limit: calendarWindow({ limit: 5, per: "month", startsOn: 15 }),
    expected: "5 per month from day 15 in UTC",
  },
  {
    limit: calendarWindow({ limit: 5, per: "day", startsAt: "06:00:00" }),
    expected: "5 per day from 06:00 in UTC",
  },
  {
    limit: calendarWindow({ limit: 5, per: "week", startsOn: "sunday" }),
    expected: "5 per week from sunday in UTC",
  },
  {
    limit: concurrency({ limit: 3, ttl: "30s" }),
    expected: "3 concurrent, each held for up to 30s",
  },
  {
    limit: tokenBucket({ capacity: 10, refill: "1/s", soft: true }),
    expected: "burst of 10, refilled at 1/s (soft)",
  },
  { limit: slidingLog({ limit: 5, window: "2s", soft: true }), expected: "5 in any 2s (soft)" },
];

for (const { limit, expected } of LIMITS) {
  test(`formats a limit as ${expected}`, () => assert.equal(describeLimit(limit), expected));
}

test("special options of a policy follow its limits", async () => {
  const limits = "limits: [{ algorithm: fixed-window, limit: 1, window: 1s }]";
  const vip = '{ key: "user:vip-*", unlimited: true }';
  const text = `store: redis://h
defaultPolicy: a
policies:
  a: { ${limits} }
  b: { ${limits}, shadow: true, overrides: [${vip}] }
  cc: { ${limits}, coordination: local, overrides: [${vip}, { key: x, blocked: true }] }
`;

  assert.deepEqual(describePolicies(accepted(await load(text))), [
    "a   1 per 1s (default)",
    "b   1 per 1s (shadow: never denies, 1 override)",
    "cc  1 per 1s (local, 2 overrides)",
  ]);
});
