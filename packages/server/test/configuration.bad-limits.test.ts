// Mistakes in one limit of a policy, for each algorithm. Each case has the text of tidegate.yaml, and the exact
// messages that reject it. A message begins with LINE:COLUMN, counted from 1. It points at the wrong value, or at the
// start of the limit if an option is missing.

import assert from "node:assert/strict";
import { test } from "vitest";
import { load, rejected } from "./config/support.ts";

// The descriptions and hints that several messages share.
const DURATION = 'a duration such as "500ms", "10s", "1m", "2h" or "1d"';
const NAME = '1 to 64 letters, digits, ".", "_" or "-", starting with a letter or digit';
const RATE = 'a rate such as "10/s", "100/15m" or "1/30d" (whole units)';
const EXAMPLE_LIMIT = "{ algorithm: token-bucket, capacity: 100, refill: 10/s }";
const ALGORITHMS =
  "token-bucket, fixed-window, sliding-window, sliding-log, leaky-bucket, calendar-window, " +
  "concurrency or burst";

const DENY_OR_ALLOW_ALL_HINT =
  "(to deny all requests, use a window with limit: 0; to allow all, an override with unlimited: true)";

/** Returns a file of one line. Its list of limits opens in column 28, so `text` begins in column 29. */
const fileWithLimit = (text: string) => `policies: { api: { limits: [${text}] } }\n`;
const PATH = "policies.api.limits[0]";

const CASES: readonly { name: string; text: string; problems: string[] }[] = [
  // The shape of a limit, and its algorithm.
  {
    name: "limit a string",
    text: fileWithLimit("100/s"),
    problems: [`1:29: ${PATH} must be a map such as ${EXAMPLE_LIMIT}, got a string`],
  },
  {
    name: "algorithm missing",
    text: fileWithLimit("{ limit: 1, window: 1s }"),
    problems: [`1:29: ${PATH}.algorithm is missing: write ${ALGORITHMS}`],
  },
  {
    name: "algorithm misspelt",
    text: fileWithLimit("{ algorithm: fixed-windw, limit: 1, window: 1s }"),
    problems: [
      `1:42: ${PATH}.algorithm must be ${ALGORITHMS}, got "fixed-windw"; did you mean fixed-window?`,
    ],
  },
  {
    name: "unsupported algorithm",
    text: fileWithLimit("{ algorithm: gradient, limit: 1, window: 1s }"),
    problems: [`1:42: ${PATH}.algorithm must be ${ALGORITHMS}, got "gradient"`],
  },

  // Token buckets.
  {
    name: "capacity 0",
    text: fileWithLimit("{ algorithm: token-bucket, capacity: 0, refill: 1/s }"),
    problems: [
      `1:66: ${PATH}.capacity must be a positive integer, got 0 ${DENY_OR_ALLOW_ALL_HINT}`,
    ],
  },
  {
    name: "capacity -1",
    text: fileWithLimit("{ algorithm: token-bucket, capacity: -1, refill: 1/s }"),
    problems: [
      `1:66: ${PATH}.capacity must be a positive integer, got -1 ${DENY_OR_ALLOW_ALL_HINT}`,
    ],
  },
  {
    name: "capacity 1.5",
    text: fileWithLimit("{ algorithm: token-bucket, capacity: 1.5, refill: 1/s }"),
    problems: [`1:66: ${PATH}.capacity must be a positive integer, got 1.5`],
  },
  {
    name: "capacity a string",
    text: fileWithLimit('{ algorithm: token-bucket, capacity: "9", refill: 1/s }'),
    problems: [`1:66: ${PATH}.capacity must be a positive integer, got "9"; remove the quotes`],
  },
  {
    name: "capacity with misplaced underscores",
    text: fileWithLimit("{ algorithm: token-bucket, capacity: 10_00, refill: 1/s }"),
    problems: [`1:66: ${PATH}.capacity must be a positive integer, got "10_00"`],
  },
  {
    name: "capacity infinite",
    text: fileWithLimit("{ algorithm: token-bucket, capacity: .inf, refill: 1/s }"),
    problems: [
      `1:66: ${PATH}.capacity must be a positive integer, got Infinity ${DENY_OR_ALLOW_ALL_HINT}`,
    ],
  },
  {
    name: "capacity too high",
    text: fileWithLimit("{ algorithm: token-bucket, capacity: 1000000000000000, refill: 1/s }"),
    problems: [
      `1:66: ${PATH}.capacity must be at most 999999999999999, got 1000000000000000 ` +
        "(larger counts would not be exact)",
    ],
  },
  {
    name: "refill a number",
    text: fileWithLimit("{ algorithm: token-bucket, capacity: 1, refill: 10 }"),
    problems: [`1:77: ${PATH}.refill must be ${RATE}, got 10`],
  },
  {
    name: "refill of 0",
    text: fileWithLimit("{ algorithm: token-bucket, capacity: 1, refill: 0/s }"),
    problems: [`1:77: ${PATH}.refill must be ${RATE}, got "0/s" ${DENY_OR_ALLOW_ALL_HINT}`],
  },
  {
    name: "refill too slow",
    text: fileWithLimit("{ algorithm: token-bucket, capacity: 2, refill: 1/36500d }"),
    problems: [`1:77: ${PATH}.refill must fill a capacity of 2 within 36500d, got "1/36500d"`],
  },
  {
    name: "token bucket without options",
    text: fileWithLimit("{ algorithm: token-bucket }"),
    problems: [
      `1:29: ${PATH}.capacity is missing: write a positive integer`,
      `1:29: ${PATH}.refill is missing: write ${RATE}`,
    ],
  },

  // Fixed windows.
  {
    name: "window without options",
    text: fileWithLimit("{ algorithm: fixed-window }"),
    problems: [
      `1:29: ${PATH}.limit is missing: write 0 or a positive integer`,
      `1:29: ${PATH}.window is missing: write ${DURATION}`,
    ],
  },
  {
    name: "window without unit",
    text: fileWithLimit("{ algorithm: fixed-window, limit: 1, window: 3600 }"),
    problems: [
      `1:74: ${PATH}.window must be a duration with its unit, such as "3600s" or "3600ms", got 3600`,
    ],
  },
  {
    name: "window of 0",
    text: fileWithLimit("{ algorithm: fixed-window, limit: 1, window: 0s }"),
    problems: [
      `1:74: ${PATH}.window must be ${DURATION}, from 1ms to 36500d in whole milliseconds, got "0s"`,
    ],
  },

  // Unknown keys, and the options that algorithms share.
  {
    name: "option of another algorithm",
    text: fileWithLimit("{ algorithm: token-bucket, capacity: 1, refill: 1/s, window: 1s }"),
    problems: [
      `1:82: unknown key "window" of ${PATH}; expected one of algorithm, capacity, refill, name, unit, soft`,
    ],
  },
  {
    name: "limit's name",
    text: fileWithLimit("{ algorithm: fixed-window, limit: 1, window: 1s, name: a/b }"),
    problems: [`1:84: ${PATH}.name must be ${NAME}, got "a/b"`],
  },
  {
    name: "several problems together",
    text: fileWithLimit("{ algorithm: token-bucket, capacty: 1, refill: 1 }"),
    problems: [
      `1:29: ${PATH}.capacity is missing: write a positive integer`,
      `1:56: unknown key "capacty" of ${PATH}; did you mean "capacity"?`,
      `1:76: ${PATH}.refill must be ${RATE}, got 1`,
    ],
  },
  {
    name: "unknown key of an unknown algorithm",
    text: fileWithLimit("{ algorithm: x, quueu: 1 }"),
    problems: [
      `1:42: ${PATH}.algorithm must be ${ALGORITHMS}, got "x"`,
      `1:45: unknown key "quueu" of ${PATH}; did you mean "queue"?`,
    ],
  },
  {
    name: "soft a string",
    text: fileWithLimit('{ algorithm: sliding-log, limit: 1, window: 1s, soft: "yes" }'),
    problems: [`1:83: ${PATH}.soft must be true or false, got "yes"`],
  },
  {
    name: "soft without a value",
    text: fileWithLimit("{ algorithm: sliding-window, limit: 1, window: 1s, soft: }"),
    problems: [`1:86: ${PATH}.soft must be true or false, got nothing`],
  },

  // Sliding logs.
  {
    name: "sliding log with a high limit",
    text: fileWithLimit("{ algorithm: sliding-log, limit: 1000001, window: 1s }"),
    problems: [
      `1:62: ${PATH}.limit must be at most 1000000, got 1000001 ` +
        "(each unit can need its own memory; a sliding-window allows more)",
    ],
  },

  // Leaky buckets.
  {
    name: "leaky bucket without options",
    text: fileWithLimit("{ algorithm: leaky-bucket }"),
    problems: [
      `1:29: ${PATH}.rate is missing: write ${RATE}`,
      `1:29: ${PATH}.queue is missing: write a whole number from 0 to 999999999999998`,
    ],
  },
  {
    name: "leaky bucket with two invalid options",
    text: fileWithLimit("{ algorithm: leaky-bucket, rate: 10, queue: -1 }"),
    problems: [
      `1:62: ${PATH}.rate must be ${RATE}, got 10`,
      `1:73: ${PATH}.queue must be a whole number from 0 to 999999999999998, got -1`,
    ],
  },
  {
    name: "a soft leaky bucket",
    text: fileWithLimit("{ algorithm: leaky-bucket, rate: 10/s, queue: 1, soft: true }"),
    problems: [
      `1:78: unknown key "soft" of ${PATH}; expected one of algorithm, rate, queue, name, unit`,
    ],
  },
  {
    name: "queue with a too long wait",
    text: fileWithLimit("{ algorithm: leaky-bucket, rate: 1/36500d, queue: 2 }"),
    problems: [`1:62: ${PATH}.rate must fill a queue of 2 within 36500d, got "1/36500d"`],
  },

  // Calendar windows.
  {
    name: "calendar window with an invalid period and time zone",
    text: fileWithLimit(
      "{ algorithm: calendar-window, limit: 1, per: moth, timeZone: Europe/Berln }",
    ),
    problems: [
      `1:74: ${PATH}.per must be day, week, month or year, got "moth"; did you mean month?`,
      `1:90: ${PATH}.timeZone must be a time zone such as "Europe/Berlin", "UTC" or "UTC+05:30", ` +
        'got "Europe/Berln"',
    ],
  },
  {
    name: "calendar window without options",
    text: fileWithLimit("{ algorithm: calendar-window }"),
    problems: [
      `1:29: ${PATH}.limit is missing: write 0 or a positive integer`,
      `1:29: ${PATH}.per is missing: write day, week, month or year`,
    ],
  },

  // Concurrency limits.
  {
    name: "a ttl without unit",
    text: fileWithLimit("{ algorithm: concurrency, limit: 3, ttl: 30 }"),
    problems: [
      `1:70: ${PATH}.ttl must be a duration with its unit, such as "30s" or "30ms", got 30`,
    ],
  },
  {
    name: "concurrency without options",
    text: fileWithLimit("{ algorithm: concurrency }"),
    problems: [
      `1:29: ${PATH}.limit is missing: write 0 or a positive integer`,
      `1:29: ${PATH}.ttl is missing: write ${DURATION}`,
    ],
  },

  // Bursts, which allow `upTo` instead of `rate` for a while.
  {
    name: "burst without options",
    text: fileWithLimit("{ algorithm: burst }"),
    problems: [
      `1:29: ${PATH}.rate is missing: write ${RATE}`,
      `1:29: ${PATH}.upTo is missing: write ${RATE}`,
      `1:29: ${PATH}.for is missing: write ${DURATION}`,
    ],
  },
  {
    name: "a burst below its rate",
    text: fileWithLimit("{ algorithm: burst, rate: 100/s, upTo: 100/s, for: 5s }"),
    problems: [`1:68: ${PATH}.upTo must be a rate above 100/s, got "100/s"`],
  },
  {
    name: "burst with invalid options",
    text: fileWithLimit("{ algorithm: burst, rate: 100, upTo: x, for: 5 }"),
    problems: [
      `1:55: ${PATH}.rate must be ${RATE}, got 100`,
      `1:66: ${PATH}.upTo must be ${RATE}, got "x"`,
      `1:74: ${PATH}.for must be a duration with its unit, such as "5s" or "5ms", got 5`,
    ],
  },
  {
    name: "bursts that count as nine limits",
    text: fileWithLimit(
      Array(4).fill("{ algorithm: burst, rate: 1/s, upTo: 2/s, for: 5s }").join(", ") +
        `, ${EXAMPLE_LIMIT}`,
    ),
    problems: [
      `1:28: policies.api.limits must be a list of 1 to 8 limits such as [${EXAMPLE_LIMIT}], got 9 of them, ` +
        "because a burst counts as two",
    ],
  },
];

for (const { name, text, problems } of CASES) {
  test(`rejects: ${name}`, async () => {
    const expected = problems.map((line) => `tidegate.yaml:${line}`);
    assert.deepEqual(rejected(await load(text)), expected);
  });
}
