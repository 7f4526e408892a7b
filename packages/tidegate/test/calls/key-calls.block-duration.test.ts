// block() is often given the Retry-After of another server, so it reads every form of that header: seconds, durations,
// timestamps and dates. A block that may come from such a header is shortened to a day. A bare number is rejected here
// and in other options, because its unit is unclear. The clock stands at 07:28 UTC on 21 October 2026.
//
// Needs its own process: it sets the time zone.

import assert from "node:assert/strict";
import { inspect } from "node:util";
import {
  burst,
  concurrency,
  fixedWindow,
  slidingLog,
  slidingWindow,
  tokenBucket,
  type Warning,
} from "tidegate";
import { test } from "vitest";
import { limitFetch } from "../../src/outgoing/limit-fetch.ts";
import { createTestLimiter } from "../support/test-limiter.ts";

const request = { policy: "api", key: "k" };
const DAY_MS = 86_400_000;
const NOW_MS = Date.UTC(2026, 9, 21, 7, 28);
// A date without a zone must not be read as local time.
process.env.TZ = "Asia/Tokyo";

function setUp(warnings: Warning[] = []) {
  const { limiter, clock } = createTestLimiter(
    {
      api: { limits: [tokenBucket({ capacity: 5, refill: "1/s" })] },
    },
    { telemetry: { onWarning: (warning) => void warnings.push(warning) } },
  );
  clock.setUs(1_000 * NOW_MS);
  return limiter;
}

for (const [duration, ms] of [
  // Fractions are rounded up to a millisecond, but the noise of a double (2007.0000000000002) is not.
  [`${1_000 * 2.007}ms`, 2_007],
  ["0.2ms", 1],
  ["2.007", 2_007],
  ["2.0071", 2_008],
  // A duration with one unit may be longer than a day.
  ["2d", 172_800_000],
  ["720h", 30 * DAY_MS],
  [`${21 * DAY_MS}ms`, 21 * DAY_MS],
  ["36500d", 36_500 * DAY_MS],
  // Seconds, a repeated header (the longest counts), and durations as Go writes them.
  ["86400", DAY_MS],
  ["2, 3, 2", 3_000],
  ["6m0s", 360_000],
  ["1.0005s", 1_001],
  // Timestamps in seconds and in milliseconds.
  [`${NOW_MS / 1_000 + 120}`, 120_000],
  [`${NOW_MS + 120_000}`, 120_000],
  // The clients for Python and Go send a number in this form.
  [`${NOW_MS + 120_000}ms`, 120_000],
  [`${NOW_MS - 1_000}ms`, 0],
  ["0ms", 0],
  // Dates: ISO 8601, and the three forms of HTTP.
  ["2026-10-21T09:30:00+02:00", 120_000],
  ["Wed, 21 Oct 2026 07:29:00 GMT, Wed, 21 Oct 2026 07:30:00 GMT", 120_000],
  ["Wed, 21 Oct 2026 07:30:00 GMT", 120_000],
  ["Wednesday, 21-Oct-26 07:30:00 GMT", 120_000],
  ["Wed Oct 21 07:30:00 2026", 120_000],
  // Edge cases. A time that has passed blocks nothing.
  ["0", 0],
  ["-3ms", 0],
  [`${2 * DAY_MS + 0.5}ms`, 2 * DAY_MS + 1],
  ["Wed, 21 Oct 2026 07:27:00 GMT", 0],
] as const) {
  test(`a block for ${inspect(duration)} lasts ${ms} ms`, async () => {
    const warnings: Warning[] = [];
    const limiter = setUp(warnings);

    await limiter.block(request, duration);

    assert.equal((await limiter.check(request)).retryAfterMs, ms);
    assert.deepEqual(warnings, []);
  });
}

for (const duration of [
  "86401",
  "9".repeat(30),
  "2083-01-01T00:00:00Z",
  "720h0m0s",
  `${NOW_MS + 2 * DAY_MS}ms`,
  `${1_000 * NOW_MS}ms`,
]) {
  test(`a block for ${inspect(duration)} is shortened to a day, with one warning`, async () => {
    const warnings: Warning[] = [];
    const limiter = setUp(warnings);

    await limiter.block(request, duration);
    assert.equal((await limiter.check(request)).retryAfterMs, DAY_MS);

    // A second block of more than a day must not warn again.
    await limiter.block(request, "90000");
    assert.deepEqual(
      warnings.map(({ code }) => code),
      ["TIDEGATE_BLOCK_SHORTENED"],
    );
    assert.ok(warnings[0]!.message.includes(String(duration)));
  });
}

test("a block without a valid time is rejected", async () => {
  for (const duration of [
    "",
    "soon",
    "May 5",
    "-1",
    "1,5",
    "2026-10-21T07:30:00",
    0,
    -3,
    Number.POSITIVE_INFINITY,
    Number.NaN,
    null,
  ]) {
    await assert.rejects(setUp().block(request, duration as never), { field: "duration" });
  }
});

const calls: [call: string, field: string, use: (duration: string) => Promise<unknown>][] = [
  ["block", "duration", (duration) => setUp().block(request, duration)],
  ["reserve", "ttl", (ttl) => setUp().reserve(request, { ttl })],
  ["schedule", "ttl", (ttl) => setUp().schedule(request, () => "done", { ttl })],
  ["schedule", "maxWait", (maxWait) => setUp().schedule(request, undefined, { maxWait })],
  ["close", "timeout", (timeout) => setUp().close({ timeout })],
];
for (const [call, field, use] of calls) {
  test(`a bare number is rejected as the ${field} of ${call}`, async () => {
    const message = new RegExp(`^${field} must be .* "3600s" or "3600ms", got 3600`);
    await assert.rejects(use(3_600 as never), { field, message });
    await use("3600ms");
  });
}

test("any bare number is rejected as the duration of a limit, of a policy or of an outgoing call", () => {
  const limits = [fixedWindow({ limit: 1, window: "1s" })];
  const outgoing = { limiter: setUp(), ...request };
  const uses: [field: string, use: (duration: string) => unknown][] = [
    ["blockFor", (blockFor) => setUp().setPolicy("api", { limits, blockFor })],
    ["idTtl", (idTtl) => setUp().setPolicy("api", { limits, idTtl })],
    ["maxWait", (maxWait) => limitFetch({ ...outgoing, maxWait })],
    ["maxPause", (maxPause) => limitFetch({ ...outgoing, maxPause })],
    ["readTimeout", (readTimeout) => limitFetch({ ...outgoing, readTimeout })],
    ["window", (window) => fixedWindow({ limit: 1, window })],
    ["window", (window) => slidingWindow({ limit: 1, window })],
    ["window", (window) => slidingLog({ limit: 1, window })],
    ["ttl", (ttl) => concurrency({ limit: 1, ttl })],
    ["for", (duration) => burst({ rate: "1000/s", upTo: "2000/s", for: duration })],
  ];

  for (const [field, use] of uses) {
    const message = new RegExp(`${field} must be .* "3600s" or "3600ms", got 3600`);
    assert.throws(() => use(3_600 as never), { message });
    use("3600ms");
  }
});
