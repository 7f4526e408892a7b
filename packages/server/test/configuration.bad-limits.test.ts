// Every way in which a limit can be wrong, with the exact message and the position that it names.

import assert from "node:assert/strict";
import { test } from "vitest";
import { load, rejected } from "./config/support.ts";

const DURATION = 'a duration such as "500ms", "10s", "1m", "2h" or "1d"';
const NAME = '1 to 64 letters, digits, ".", "_" or "-", starting with a letter or digit';
const RATE = 'a rate such as "10/s", "100/15m" or "1/30d" (whole units)';
const LIMIT = "{ algorithm: token-bucket, capacity: 100, refill: 10/s }";
const ALGORITHMS =
  "token-bucket, fixed-window, sliding-window, sliding-log, leaky-bucket, calendar-window, " +
  "concurrency or burst";

const OVERRIDE =
  "(to deny all requests, use a window with limit: 0; to allow all, an override with unlimited: true)";

/** A file with one limit, at line 1, column 28. */
const limit = (text: string) => `policies: { api: { limits: [${text}] } }\n`;
const L = "policies.api.limits[0]";

const cases: readonly (readonly [string, string, ...string[]])[] = [
  ["limit a string", limit("100/s"), `1:29: ${L} must be a map such as ${LIMIT}, got a string`],
  [
    "algorithm missing",
    limit("{ limit: 1, window: 1s }"),
    `1:29: ${L}.algorithm is missing: write ${ALGORITHMS}`,
  ],
  [
    "algorithm misspelt",
    limit("{ algorithm: fixed-windw, limit: 1, window: 1s }"),
    `1:42: ${L}.algorithm must be ${ALGORITHMS}, got "fixed-windw"; did you mean fixed-window?`,
  ],
  [
    "unsupported algorithm",
    limit("{ algorithm: gradient, limit: 1, window: 1s }"),
    `1:42: ${L}.algorithm must be ${ALGORITHMS}, got "gradient"`,
  ],
  [
    "capacity 0",
    limit("{ algorithm: token-bucket, capacity: 0, refill: 1/s }"),
    `1:66: ${L}.capacity must be a positive integer, got 0 ${OVERRIDE}`,
  ],
  [
    "capacity -1",
    limit("{ algorithm: token-bucket, capacity: -1, refill: 1/s }"),
    `1:66: ${L}.capacity must be a positive integer, got -1 ${OVERRIDE}`,
  ],
  [
    "capacity 1.5",
    limit("{ algorithm: token-bucket, capacity: 1.5, refill: 1/s }"),
    `1:66: ${L}.capacity must be a positive integer, got 1.5`,
  ],
  [
    "capacity a string",
    limit('{ algorithm: token-bucket, capacity: "9", refill: 1/s }'),
    `1:66: ${L}.capacity must be a positive integer, got "9"`,
  ],
  [
    "capacity with misplaced underscores",
    limit("{ algorithm: token-bucket, capacity: 10_00, refill: 1/s }"),
    `1:66: ${L}.capacity must be a positive integer, got "10_00"`,
  ],
  [
    "capacity infinite",
    limit("{ algorithm: token-bucket, capacity: .inf, refill: 1/s }"),
    `1:66: ${L}.capacity must be a positive integer, got Infinity ${OVERRIDE}`,
  ],
  [
    "capacity too high",
    limit("{ algorithm: token-bucket, capacity: 1000000000000000, refill: 1/s }"),
    `1:66: ${L}.capacity must be at most 999999999999999, got 1000000000000000 ` +
      "(larger counts would not be exact)",
  ],
  [
    "refill a number",
    limit("{ algorithm: token-bucket, capacity: 1, refill: 10 }"),
    `1:77: ${L}.refill must be ${RATE}, got 10`,
  ],
  [
    "refill of 0",
    limit("{ algorithm: token-bucket, capacity: 1, refill: 0/s }"),
    `1:77: ${L}.refill must be ${RATE}, got "0/s" ${OVERRIDE}`,
  ],
  [
    "refill too slow",
    limit("{ algorithm: token-bucket, capacity: 2, refill: 1/36500d }"),
    `1:77: ${L}.refill must fill a capacity of 2 within 36500d, got "1/36500d"`,
  ],
  [
    "token bucket without options",
    limit("{ algorithm: token-bucket }"),
    `1:29: ${L}.capacity is missing: write a positive integer`,
    `1:29: ${L}.refill is missing: write ${RATE}`,
  ],
  [
    "window without options",
    limit("{ algorithm: fixed-window }"),
    `1:29: ${L}.limit is missing: write 0 or a positive integer`,
    `1:29: ${L}.window is missing: write ${DURATION}`,
  ],
  [
    "window without unit",
    limit("{ algorithm: fixed-window, limit: 1, window: 3600 }"),
    `1:74: ${L}.window must be a duration with its unit, such as "3600s" or "3600ms", got 3600`,
  ],
  [
    "window of 0",
    limit("{ algorithm: fixed-window, limit: 1, window: 0s }"),
    `1:74: ${L}.window must be ${DURATION}, from 1ms to 36500d in whole milliseconds, got "0s"`,
  ],
  [
    "option of another algorithm",
    limit("{ algorithm: token-bucket, capacity: 1, refill: 1/s, window: 1s }"),
    `1:82: unknown key "window" of ${L}; expected one of algorithm, capacity, refill, name, unit, soft`,
  ],
  [
    "limit's name",
    limit("{ algorithm: fixed-window, limit: 1, window: 1s, name: a/b }"),
    `1:84: ${L}.name must be ${NAME}, got "a/b"`,
  ],
  [
    "several problems together",
    limit("{ algorithm: token-bucket, capacty: 1, refill: 1 }"),
    `1:29: ${L}.capacity is missing: write a positive integer`,
    `1:56: unknown key "capacty" of ${L}; did you mean "capacity"?`,
    `1:76: ${L}.refill must be ${RATE}, got 1`,
  ],
  [
    "unknown key of an unknown algorithm",
    limit("{ algorithm: x, quueu: 1 }"),
    `1:42: ${L}.algorithm must be ${ALGORITHMS}, got "x"`,
    `1:45: unknown key "quueu" of ${L}; did you mean "queue"?`,
  ],
  [
    "soft a string",
    limit('{ algorithm: sliding-log, limit: 1, window: 1s, soft: "yes" }'),
    `1:83: ${L}.soft must be true or false, got "yes"`,
  ],
  [
    "soft without a value",
    limit("{ algorithm: sliding-window, limit: 1, window: 1s, soft: }"),
    `1:86: ${L}.soft must be true or false, got nothing`,
  ],
  [
    "sliding log with a high limit",
    limit("{ algorithm: sliding-log, limit: 1000001, window: 1s }"),
    `1:62: ${L}.limit must be at most 1000000, got 1000001 ` +
      "(each unit can need its own memory; a sliding-window allows more)",
  ],
  [
    "leaky bucket without options",
    limit("{ algorithm: leaky-bucket }"),
    `1:29: ${L}.rate is missing: write ${RATE}`,
    `1:29: ${L}.queue is missing: write a whole number from 0 to 999999999999998`,
  ],
  [
    "leaky bucket with two invalid options",
    limit("{ algorithm: leaky-bucket, rate: 10, queue: -1 }"),
    `1:62: ${L}.rate must be ${RATE}, got 10`,
    `1:73: ${L}.queue must be a whole number from 0 to 999999999999998, got -1`,
  ],
  [
    "a soft leaky bucket",
    limit("{ algorithm: leaky-bucket, rate: 10/s, queue: 1, soft: true }"),
    `1:78: unknown key "soft" of ${L}; expected one of algorithm, rate, queue, name, unit`,
  ],
  [
    "queue with a too long wait",
    limit("{ algorithm: leaky-bucket, rate: 1/36500d, queue: 2 }"),
    `1:62: ${L}.rate must fill a queue of 2 within 36500d, got "1/36500d"`,
  ],
  [
    "calendar window with an invalid period and time zone",
    limit("{ algorithm: calendar-window, limit: 1, per: moth, timeZone: Europe/Berln }"),
    `1:74: ${L}.per must be day, week, month or year, got "moth"; did you mean month?`,
    `1:90: ${L}.timeZone must be a time zone such as "Europe/Berlin", "UTC" or "UTC+05:30", ` +
      'got "Europe/Berln"',
  ],
  [
    "calendar window without options",
    limit("{ algorithm: calendar-window }"),
    `1:29: ${L}.limit is missing: write 0 or a positive integer`,
    `1:29: ${L}.per is missing: write day, week, month or year`,
  ],
  [
    "a ttl without unit",
    limit("{ algorithm: concurrency, limit: 3, ttl: 30 }"),
    `1:70: ${L}.ttl must be a duration with its unit, such as "30s" or "30ms", got 30`,
  ],
  [
    "concurrency without options",
    limit("{ algorithm: concurrency }"),
    `1:29: ${L}.limit is missing: write 0 or a positive integer`,
    `1:29: ${L}.ttl is missing: write ${DURATION}`,
  ],
  [
    "burst without options",
    limit("{ algorithm: burst }"),
    `1:29: ${L}.rate is missing: write ${RATE}`,
    `1:29: ${L}.upTo is missing: write ${RATE}`,
    `1:29: ${L}.for is missing: write ${DURATION}`,
  ],
  [
    "a burst below its rate",
    limit("{ algorithm: burst, rate: 100/s, upTo: 100/s, for: 5s }"),
    `1:68: ${L}.upTo must be a rate above 100/s, got "100/s"`,
  ],
  [
    "burst with invalid options",
    limit("{ algorithm: burst, rate: 100, upTo: x, for: 5 }"),
    `1:55: ${L}.rate must be ${RATE}, got 100`,
    `1:66: ${L}.upTo must be ${RATE}, got "x"`,
    `1:74: ${L}.for must be a duration with its unit, such as "5s" or "5ms", got 5`,
  ],
  [
    "bursts that count as nine limits",
    limit(
      Array(4).fill("{ algorithm: burst, rate: 1/s, upTo: 2/s, for: 5s }").join(", ") +
        `, ${LIMIT}`,
    ),
    `1:28: policies.api.limits must be a list of 1 to 8 limits such as [${LIMIT}], got 9 of them, ` +
      "because a burst counts as two",
  ],
];

for (const [name, text, ...expected] of cases) {
  test(`rejects: ${name}`, async () => {
    const problems = rejected(await load(text));
    assert.deepEqual(
      problems,
      expected.map((line) => `tidegate.yaml:${line}`),
    );
  });
}
