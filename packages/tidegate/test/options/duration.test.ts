// parseDuration() reads a text such as "1h 30m", or a number of milliseconds. The result is a whole number of
// milliseconds from 1 ms to 36,500 days. Anything ambiguous or inexact is rejected, with a hint where there is one.
// Tables of examples come first, and then properties over the random spellings of spellings.ts.

import assert from "node:assert/strict";
import { anyCharacter, fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { parseDuration } from "../../src/options/duration.ts";
import { assertRejected, nearlyRight, spelledDuration, UNITS } from "./spellings.ts";

const MAX_MS = 36_500 * 86_400_000;

// The parts of the error messages.
const EXPECTED = 'a duration such as "500ms", "10s", "1m", "2h" or "1d"';
const RANGE = `${EXPECTED}, from 1ms to 36500d in whole milliseconds`;
const CALENDAR =
  "months and years have no fixed length; the algorithm calendar-window counts by the calendar";
const ORDER = "units go from the largest to the smallest, each once";
const COMMA = 'the decimal mark is a point, thousands are written "1000" or "1_000"';
const ISO = 'ISO 8601 is not supported: for "PT1H30M" write "1h30m"';

const VALID: [value: unknown, milliseconds: number][] = [
  // One unit, or a plain number.
  ["1ms", 1],
  ["500ms", 500],
  ["10s", 10_000],
  ["1m", 60_000],
  ["15 m", 900_000],
  [" 2h ", 7_200_000],
  ["30d", 2_592_000_000],
  ["1w", 604_800_000],
  ["36500d", MAX_MS],
  ["007s", 7_000],
  [250, 250],
  [MAX_MS, MAX_MS],
  // Several units.
  ["1h30m", 5_400_000],
  ["1h 30m", 5_400_000],
  ["1 h 30 m", 5_400_000],
  ["2d12h", 216_000_000],
  ["1m30s", 90_000],
  ["1m\t30s", 90_000],
  ["90m90s", 5_490_000],
  ["1h0m", 3_600_000],
  ["0h1ms", 1],
  ["1w1d1h1m1s1ms", 694_861_001],
  // Units as words.
  ["30 seconds", 30_000],
  ["1 minute", 60_000],
  ["2 hours", 7_200_000],
  ["90 sec", 90_000],
  ["5 min", 300_000],
  ["1 hr", 3_600_000],
  ["1 day", 86_400_000],
  ["1 week", 604_800_000],
  ["1 hour 30 minutes", 5_400_000],
  ["1hour30minutes", 5_400_000],
  ["5 msec", 5],
  // Capitals.
  ["1 Minute", 60_000],
  ["2 HOURS", 7_200_000],
  ["5MIN", 300_000],
  ["1H", 3_600_000],
  ["1S", 1_000],
  ["5MS", 5],
  // Decimals.
  ["1.5h", 5_400_000],
  ["0.5s", 500],
  ["0.001s", 1],
  ["1.500s", 1_500],
  ["0.0009765625d", 84_375],
  ["1h 1.5m", 3_690_000],
  ["1.5h 30m", 7_200_000],
  ["0.0005s 0.5ms", 1],
  // In doubles these are 8279999.999999999 and 3960000.0000000005.
  ["2.3h", 8_280_000],
  ["1.1h", 3_960_000],
  // Groups of digits.
  ["1_000ms", 1_000],
  ["1_000_000s", 1_000_000_000],
];

for (const [value, milliseconds] of VALID) {
  test(`parses ${JSON.stringify(value)}`, () => {
    assert.equal(parseDuration("window", value), milliseconds);
  });
}

const INVALID: [value: unknown, message: string][] = [
  // Nothing like a duration.
  ["", `${EXPECTED}, got ""`],
  ["1", `${EXPECTED}, got "1"`],
  ["s", `${EXPECTED}, got "s"`],
  ["-1s", `${EXPECTED}, got "-1s"`],
  ["+1s", `${EXPECTED}, got "+1s"`],
  [".5s", `${EXPECTED}, got ".5s"`],
  ["1:30", `${EXPECTED}, got "1:30"`],
  [null, `${EXPECTED}, got null`],
  [undefined, `${EXPECTED}, got nothing`],
  [{}, `${EXPECTED}, got {}`],
  [["1s"], `${EXPECTED}, got ["1s"]`],
  [5n, `${EXPECTED}, got 5n`],
  // Out of range, or no whole number of milliseconds.
  [0, `${RANGE}, got 0`],
  [-5, `${RANGE}, got -5`],
  [1.5, `${RANGE}, got 1.5`],
  [Number.POSITIVE_INFINITY, `${RANGE}, got Infinity`],
  [Number.NaN, `${RANGE}, got NaN`],
  [MAX_MS + 1, `${RANGE}, got 3153600000001`],
  ["0s", `${RANGE}, got "0s"`],
  ["36501d", `${RANGE}, got "36501d"`],
  ["36500d 1ms", `${RANGE}, got "36500d 1ms"`],
  ["1.5ms", `${RANGE}, got "1.5ms"`],
  ["0.0005s", `${RANGE}, got "0.0005s"`],
  ["0.3333333333m", `${RANGE}, got "0.3333333333m"`],
  ["99999999999999999999999999d", `${RANGE}, got "99999999999999999999999999d"`],
  // Units and notations that are ambiguous or not supported.
  [
    "1M",
    `${EXPECTED}, got "1M" (read "1", but "M" may be minutes or months: write "m" for minutes)`,
  ],
  [
    "1h 30M",
    `${EXPECTED}, got "1h 30M" (read "1h 30", but "M" may be minutes or months: write "m" for minutes)`,
  ],
  ["1 month", `${EXPECTED}, got "1 month" (read "1", but ${CALENDAR})`],
  ["1mo", `${EXPECTED}, got "1mo" (read "1", but ${CALENDAR})`],
  ["2Years", `${EXPECTED}, got "2Years" (read "2", but ${CALENDAR})`],
  ["1y6mo", `${EXPECTED}, got "1y6mo" (read "1", but ${CALENDAR})`],
  ["5us", `${EXPECTED}, got "5us" (read "5", but 1ms is the shortest)`],
  ["5 µs", `${EXPECTED}, got "5 µs" (read "5", but 1ms is the shortest)`],
  ["PT1H30M", `${EXPECTED}, got "PT1H30M" (${ISO})`],
  ["P1D", `${EXPECTED}, got "P1D" (${ISO})`],
  ["-pt5s", `${EXPECTED}, got "-pt5s" (${ISO})`],
  // Unknown or missing units.
  ["1x", `${EXPECTED}, got "1x" (read "1", but "x" is not a unit)`],
  ["1e3s", `${EXPECTED}, got "1e3s" (read "1", but "e" is not a unit)`],
  ["1h5 mintues", `${EXPECTED}, got "1h5 mintues" (read "1h5", but "mintues" is not a unit)`],
  ["1constructor", `${EXPECTED}, got "1constructor" (read "1", but "constructor" is not a unit)`],
  ["1h30", `${EXPECTED}, got "1h30" (read "1h", but "30" has no unit)`],
  ["1h-", `${EXPECTED}, got "1h-" (read "1h", but not "-")`],
  ["1h and 30m", `${EXPECTED}, got "1h and 30m" (read "1h", but not "and 30m")`],
  // Units in the wrong order.
  ["1s 1s", `${EXPECTED}, got "1s 1s" (read "1s", but then "1s": ${ORDER})`],
  ["30m 1 hour", `${EXPECTED}, got "30m 1 hour" (read "30m", but then "1 hour": ${ORDER})`],
  // Wrong numbers.
  ["1,5h", `${EXPECTED}, got "1,5h" ("1,5" is ambiguous: ${COMMA})`],
  ["1,000ms", `${EXPECTED}, got "1,000ms" ("1,000" is ambiguous: ${COMMA})`],
  ["1d 1,5h", `${EXPECTED}, got "1d 1,5h" (read "1d", but "1,5" is ambiguous: ${COMMA})`],
  ["1.2.3s", `${EXPECTED}, got "1.2.3s" ("1.2.3" is not a number)`],
  ["1.s", `${EXPECTED}, got "1.s" ("1." is not a number)`],
  ["1_00s", `${EXPECTED}, got "1_00s" ("1_00" is not a number)`],
  // The message shortens a long value.
  [`${"1".repeat(90)}s`, `${EXPECTED}, got "${"1".repeat(77)}..."`],
];

/** Writes a value for a title. JSON has no form for a bigint or for `undefined`. */
function show(value: unknown): string {
  return typeof value === "bigint" ? `${value}n` : (JSON.stringify(value) ?? "undefined");
}

for (const [value, message] of INVALID) {
  test(`rejects ${show(value)}: ${message}`, () => {
    assertRejected(() => parseDuration("window", value), "window", `window must be ${message}`);
  });
}

test("a duration is the same in every spelling", async () => {
  await fc.assert(
    fc.property(spelledDuration, ({ milliseconds, text }) => {
      assert.equal(parseDuration("window", text), milliseconds, text);
    }),
    { numRuns: sized(2_000) },
  );
});

/** Multiplies WHOLE.FRACTION by a unit without rounding. Returns undefined if the product is no whole number. */
function exactMs(whole: number, fraction: string, unitMs: number): number | undefined {
  const scale = 10n ** BigInt(fraction.length);
  const scaled = BigInt(`${whole}${fraction}`) * BigInt(unitMs);
  return scaled % scale === 0n ? Number(scaled / scale) : undefined;
}

test("decimals are exact or rejected", async () => {
  const digits = fc.tuple(fc.nat(9_999), fc.stringMatching(/^\d{1,12}$/));
  await fc.assert(
    fc.property(digits, fc.constantFrom(...UNITS), ([whole, fraction], { unitMs, words }) => {
      const text = `${whole}.${fraction}${words[0]}`;
      const milliseconds = exactMs(whole, fraction, unitMs);
      if (milliseconds !== undefined && milliseconds >= 1 && milliseconds <= MAX_MS) {
        assert.equal(parseDuration("window", text), milliseconds, text);
      } else {
        const message = `window must be ${RANGE}, got "${text}"`;
        assertRejected(() => parseDuration("window", text), "window", message);
      }
    }),
    { numRuns: sized(2_000) },
  );
});

function assertInRangeOrRejected(value: unknown): void {
  let milliseconds: number;
  try {
    milliseconds = parseDuration("window", value);
  } catch {
    assertRejected(() => parseDuration("window", value), "window");
    return;
  }
  assert.ok(Number.isInteger(milliseconds) && milliseconds >= 1 && milliseconds <= MAX_MS);
}

test("every text is a whole number of milliseconds or rejected", async () => {
  const anyValue = fc.oneof(nearlyRight, fc.string({ unit: anyCharacter }), fc.anything());
  await fc.assert(fc.property(anyValue, assertInRangeOrRejected), { numRuns: sized(3_000) });
});

test("a string of a million characters is rejected at once", () => {
  // A parser that backtracks on one of these would exceed the timeout of the test.
  for (const part of ["1", "1h", " ", "1 ", "h", "1.", "1,000", "_", "1h ", "µ"]) {
    const text = `1${part.repeat(1_000_000)}x`;
    assertRejected(() => parseDuration("window", text), "window");
  }
});
