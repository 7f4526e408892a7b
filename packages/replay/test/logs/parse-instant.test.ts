import assert from "node:assert/strict";
import { test } from "vitest";
import { parseInstant } from "../../src/logs/parse-instant.ts";

const NOON_MS = 1_769_860_800_000;

for (const [written, ms] of [
  ["2026-01-31T12:00:00Z", NOON_MS],
  ["2026-01-31 13:00:00.25+01:00", NOON_MS + 250],
  ["2026-01-31T12:00", NOON_MS],
  ["2026-01-31T06:30:00,5-0530", NOON_MS + 500],
  ["31/Jan/2026:12:00:00 +0000", NOON_MS],
  ["29/Feb/2024:00:00:00 +0000", 1_709_164_800_000],
  ["1970-01-01T00:00:00Z", 0],
  [NOON_MS, NOON_MS],
  [NOON_MS / 1_000, NOON_MS],
  [`${NOON_MS}000`, NOON_MS],
  ["1769860800.5", NOON_MS + 500],
  [1.7698608e18, NOON_MS],
  ["2026-01-31t11:59:60.000125z", NOON_MS + 0.125],
  ["2026-01-31 13:00:00+01", NOON_MS],
  ["2026-01-31 12:00:00 UTC", NOON_MS],
  ["2026-01-31 13:00:00.0000000 +01:00", NOON_MS],
  ["2026-01-31 13:00:00 +0100 CET", NOON_MS],
  ["2026/01/31 12:00:00.000", NOON_MS],
  ["31.01.2026 12:00", NOON_MS],
  ["Sat, 31 Jan 2026 12:00:00 GMT", NOON_MS],
  ["January 31, 2026 12:00 PM", NOON_MS],
  ["Jan 31, 2026 12:00 AM", NOON_MS - 43_200_000],
  ["20260131T120000Z", NOON_MS],
  ["20260131120000", NOON_MS],
  [20_260_131_120_000, NOON_MS],
  ["1769860800,5", NOON_MS + 500],
  ["Sat Jan 31 12:00:00 UTC 2026", NOON_MS],
  ["Sat Jan 31 2026 13:00:00 GMT+0100 (Central European Standard Time)", NOON_MS],
  ["2026-01-31T13:00:00+01:00[Europe/Berlin]", NOON_MS],
  ["Sat Jan 31 12:00:00 CST 2026", undefined],
  ["01/02/2026 12:00", undefined],
  ["2026-01-31 12:00:00 CST", undefined],
  ["2026-01-31T11:59:61Z", undefined],
  ["2026-01-31T25:00:00Z", undefined],
  ["2026-13-01T00:00:00Z", undefined],
  ["31/Foo/2026:12:00:00 +0000", undefined],
  ["yesterday", undefined],
  [-1, undefined],
  [Number.NaN, undefined],
  [null, undefined],
] as const) {
  test(`the instant ${JSON.stringify(written)}`, () => assert.equal(parseInstant(written), ms));
}
