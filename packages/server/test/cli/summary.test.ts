// The text of durations, limits and banners.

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
import { writeBanner } from "../../src/cli/serve/banner.ts";
import { describePolicies } from "../../src/cli/summary.ts";
import { accepted, load, POLICIES } from "../config/support.ts";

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
  { limit: slidingWindow({ limit: 1_000, window: "1h" }), expected: "about 1,000 in any 1h" },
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
  const text =
    `store: redis://h\ndefaultPolicy: a\npolicies:\n  a: { ${limits} }\n` +
    `  b: { ${limits}, shadow: true, overrides: [${vip}] }\n` +
    `  cc: { ${limits}, coordination: local, overrides: [${vip}, { key: x, blocked: true }] }\n`;

  assert.deepEqual(describePolicies(accepted(await load(text))), [
    "a   1 per 1s (default)",
    "b   1 per 1s (shadow: never denies, 1 override)",
    "cc  1 per 1s (local, 2 overrides)",
  ]);
});

async function bannerOf(
  text: string | undefined,
  { host = "127.0.0.1", storeAnswers = true } = {},
) {
  const configuration = accepted(await load(text));
  const at = (port: number) => ({ host, port });
  return writeBanner({
    version: "1.2.3",
    addresses: { http: at(18_080), grpc: at(18_081), admin: at(18_082) },
    configuration,
    file: text === undefined ? undefined : "tidegate.yaml",
    storeAnswers,
  });
}

test("the banner has commands with a real policy and the real ports", async () => {
  const banner = await bannerOf(POLICIES);

  const curl =
    `    curl -sw '\\n' http://127.0.0.1:18080/v1/check -H 'content-type: application/json' ` +
    `-d '{"policy":"api","key":"user:42"}'\n`;
  const grpcurl =
    `    grpcurl -plaintext -d '{"policy":"api","key":"user:42"}' 127.0.0.1:18081 ` +
    "tidegate.v1.RateLimiter/CheckLimit\n";
  assert.ok(banner.includes(curl), banner);
  assert.ok(banner.includes(grpcurl), banner);
  assert.match(banner, /Metrics {3}http:\/\/127\.0\.0\.1:18082\/metrics\n/);
  assert.match(banner, /From {6}tidegate\.yaml\n/);
  assert.doesNotMatch(banner, /write them to tidegate\.yaml/);
});

test("the banner checks a policy of the file", async () => {
  const banner = await bannerOf(
    "policies: { jobs: { limits: [{ algorithm: concurrency, limit: 1, ttl: 1s }] } }\n",
  );
  assert.match(banner, /\/v1\/check .*"policy":"jobs".*\n.*"policy":"jobs".*\/CheckLimit\n/);
});

test("the banner replaces 0.0.0.0 and :: with an address to call", async () => {
  assert.match(
    await bannerOf(POLICIES, { host: "0.0.0.0" }),
    /http:\/\/127\.0\.0\.1:18080\/v1\/check/,
  );
  assert.match(await bannerOf(POLICIES, { host: "::" }), /http:\/\/localhost:18080\/v1\/check/);
  assert.match(
    await bannerOf(POLICIES, { host: "::1" }),
    /curl -sw '\\n' 'http:\/\/\[::1\]:18080'\/v1\/check/,
  );
});

test("without a file, the banner shows a valid example file", async () => {
  const banner = await bannerOf(undefined);
  const shown = /apply at once:\n\n(.*?)\n\n/s.exec(banner)?.[1];
  assert.deepEqual(Object.keys(accepted(await load(shown)).policies), ["api"]);
});

test("the banner hides the password and reports an unreachable store", async () => {
  const banner = await bannerOf(`store: redis://u:hunter2@h:1\n${POLICIES}`, {
    storeAnswers: false,
  });

  assert.match(banner, /Store {5}redis:\/\/\*\*\*@h:1, not reachable yet/);
  assert.doesNotMatch(banner, /hunter2/);
});

test("a long list of policies is shortened", async () => {
  const names = Array.from({ length: 20 }, (_, index) => `p${index}`);
  const entries = names.map(
    (name) => `${name}: { limits: [{ algorithm: fixed-window, limit: 1, window: 1s }] }`,
  );

  assert.match(await bannerOf(`policies: { ${entries.join(", ")} }`), /\n {12}and 8 more\n/);
});
