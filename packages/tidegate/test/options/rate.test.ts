// parseRate() reads a whole amount per duration, such as "100/15m" or "5 per minute". Any other text is rejected; if
// the same rate has a valid spelling, the message suggests it. Tables of examples come first, and then properties over
// the random spellings of spellings.ts.

import assert from "node:assert/strict";
import { anyCharacter, fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { NONE_OR_UNLIMITED } from "../../src/options/options.ts";
import { parseRate } from "../../src/options/rate.ts";
import { assertRejected, nearlyRight, spelledDuration } from "./spellings.ts";

// The parts of the error messages.
const EXPECTED = 'a rate such as "10/s", "100/15m" or "1/30d" (whole units)';
const RANGE =
  'a rate over 1ms to 36500d in whole milliseconds, such as "10/s", "100/15m" or "1/30d"';
const THOUSANDS = 'thousands are written "1000", "1,000" or "1_000"';

const VALID: [text: string, units: number, periodMs: number][] = [
  // The short form.
  ["10/s", 10, 1_000],
  ["100/15m", 100, 900_000],
  ["100 / 15m", 100, 900_000],
  ["1/30d", 1, 2_592_000_000],
  ["10/ms", 10, 1],
  ["1000000/s", 1_000_000, 1_000],
  ["999999999999999/1s", 999_999_999_999_999, 1_000],
  // Words and capitals.
  ["5 per minute", 5, 60_000],
  ["5 per 10 minutes", 5, 600_000],
  ["5 Per Minute", 5, 60_000],
  ["10 per s", 10, 1_000],
  ["5per10m", 5, 600_000],
  ["10/sec", 10, 1_000],
  ["10/second", 10, 1_000],
  ["10/S", 10, 1_000],
  ["100 / minute", 100, 60_000],
  ["1/w", 1, 604_800_000],
  // The period may be any duration.
  ["100/1h30m", 100, 5_400_000],
  ["100 per 1 hour 30 minutes", 100, 5_400_000],
  ["10/1.5h", 10, 5_400_000],
  // Groups of digits, leading zeros and spaces.
  ["1,000/s", 1_000, 1_000],
  ["1_000/s", 1_000, 1_000],
  ["12,345,678 per day", 12_345_678, 86_400_000],
  ["1/1_000ms", 1, 1_000],
  ["007/s", 7, 1_000],
  ["  10/s\n", 10, 1_000],
];

for (const [text, units, periodMs] of VALID) {
  test(`parses ${JSON.stringify(text)}`, () => {
    assert.deepEqual(parseRate("refill", text), { units, periodUs: periodMs * 1_000 });
  });
}

const INVALID: [value: unknown, message: string][] = [
  // No positive amount with a period.
  ["", `${EXPECTED}, got ""`],
  ["10", `${EXPECTED}, got "10"`],
  ["/s", `${EXPECTED}, got "/s"`],
  ["-1/s", `${EXPECTED}, got "-1/s"`],
  ["0/s", `${EXPECTED}, got "0/s" (${NONE_OR_UNLIMITED})`],
  ["0.0/s", `${EXPECTED}, got "0.0/s" (${NONE_OR_UNLIMITED})`],
  [10, `${EXPECTED}, got 10`],
  [undefined, `${EXPECTED}, got nothing`],
  [["10/s"], `${EXPECTED}, got ["10/s"]`],
  // A period out of range.
  ["10/0s", `${RANGE}, got "10/0s"`],
  ["10/1.5ms", `${RANGE}, got "10/1.5ms"`],
  ["10/36501d", `${RANGE}, got "10/36501d"`],
  // A period that is missing or no duration.
  ["10/", `${EXPECTED}, got "10/" (read 10, but no duration after "/")`],
  ["10 per", `${EXPECTED}, got "10 per" (read 10, but no duration after "per")`],
  ["10/x", `${EXPECTED}, got "10/x" (read 10 per "x", which is not a duration: "x" is not a unit)`],
  [
    "10/1.5x",
    `${EXPECTED}, got "10/1.5x" (read 10 per "1.5x", which is not a duration: "x" is not a unit)`,
  ],
  ["10/5", `${EXPECTED}, got "10/5" (read 10 per "5", which is not a duration)`],
  ["1/s/s", `${EXPECTED}, got "1/s/s" (read 1 per "s/s", which is not a duration)`],
  ["10/h30m", `${EXPECTED}, got "10/h30m" (read 10 per "h30m", which is not a duration)`],
  [
    "10/M",
    `${EXPECTED}, got "10/M" (read 10 per "M", which is not a duration: ` +
      '"M" may be minutes or months: write "m" for minutes)',
  ],
  [
    "100 per month",
    `${EXPECTED}, got "100 per month" (read 100 per "month", which is not a duration: months and years ` +
      "have no fixed length; the algorithm calendar-window counts by the calendar)",
  ],
  [
    "10/PT1M",
    `${EXPECTED}, got "10/PT1M" (read 10 per "PT1M", which is not a duration: ` +
      'ISO 8601 is not supported: for "PT1H30M" write "1h30m")',
  ],
  // No separator.
  ["10x", `${EXPECTED}, got "10x" (read 10, but "x" does not start with "/" or the word "per")`],
  [
    "1 000/s",
    `${EXPECTED}, got "1 000/s" (read 1, but "000/s" does not start with "/" or the word "per")`,
  ],
  // Wrong groups of digits.
  ["1,5/s", `${EXPECTED}, got "1,5/s" ("1,5" is ambiguous: ${THOUSANDS})`],
  ["0,100/s", `${EXPECTED}, got "0,100/s" ("0,100" is ambiguous: ${THOUSANDS})`],
  ["10,00/s", `${EXPECTED}, got "10,00/s" ("10,00" is ambiguous: ${THOUSANDS})`],
  ["1,000_000/s", `${EXPECTED}, got "1,000_000/s" ("1,000_000" is ambiguous: ${THOUSANDS})`],
  ["1_00/s", `${EXPECTED}, got "1_00/s" ("1_00" is not a number: ${THOUSANDS})`],
  ["1.000.000/s", `${EXPECTED}, got "1.000.000/s" ("1.000.000" is not a number: ${THOUSANDS})`],
  // Fractions. The suggestion stretches the period, unless that would become too long.
  ["2.5/s", `${EXPECTED}, got "2.5/s" (the amount must be a whole number: write "5/2s")`],
  ["0.5/s", `${EXPECTED}, got "0.5/s" (the amount must be a whole number: write "1/2s")`],
  [
    "2.0 per minute",
    `${EXPECTED}, got "2.0 per minute" (the amount must be a whole number: write "2/m")`,
  ],
  ["2.5/1h30m", `${EXPECTED}, got "2.5/1h30m" (the amount must be a whole number: write "5/3h")`],
  ["0.1/36500d", `${EXPECTED}, got "0.1/36500d" (the amount must be a whole number)`],
  // The notations of other tools.
  ["10rps", `${EXPECTED}, got "10rps" (the amount must be a plain number: write "10/s")`],
  ["1,000 RPM", `${EXPECTED}, got "1,000 RPM" (the amount must be a plain number: write "1000/m")`],
  ["10r/s", `${EXPECTED}, got "10r/s" (the amount must be a plain number: write "10/s")`],
  [
    "10 requests per 2 minutes",
    `${EXPECTED}, got "10 requests per 2 minutes" (the amount must be a plain number: write "10/2m")`,
  ],
  ["1.5 req/s", `${EXPECTED}, got "1.5 req/s" (the amount must be a plain number: write "3/2s")`],
  [
    "1000000000000000/s",
    `${EXPECTED}, got "1000000000000000/s" (the amount must be at most 999999999999999)`,
  ],
];

for (const [value, message] of INVALID) {
  test(`rejects ${JSON.stringify(value) ?? "undefined"}: ${message}`, () => {
    assertRejected(() => parseRate("refill", value), "refill", `refill must be ${message}`);
  });
}

/** Writes 1234567 as "1,234,567", with this mark between the groups. */
const groupDigits = (units: number, mark: string) =>
  String(units).replace(/\B(?=(\d{3})+$)/g, mark);

/** Returns the rate that the error for `text` tells the user to write instead. */
function suggestionFor(text: string): string | undefined {
  try {
    parseRate("refill", text);
    return undefined;
  } catch (error) {
    return /write "(.*)"\)$/.exec((error as Error).message)?.[1];
  }
}

const separator = fc.constantFrom("/", " / ", " per ", " PER ");

test("a rate is the same in every spelling", async () => {
  const amount = fc.tuple(
    fc.integer({ min: 1, max: 999_999_999_999_999 }),
    fc.constantFrom("", ",", "_"),
  );
  await fc.assert(
    fc.property(
      amount,
      separator,
      spelledDuration,
      ([units, mark], per, { milliseconds, text }) => {
        const written = groupDigits(units, mark) + per + text;
        // Longer texts are rejected unread.
        fc.pre(written.length <= 80);
        const read = parseRate("refill", written);
        assert.deepEqual(read, { units, periodUs: milliseconds * 1_000 }, written);
      },
    ),
    { numRuns: sized(2_000) },
  );
});

test("the suggestion in an error is the same rate", async () => {
  const amount = fc.tuple(fc.integer({ min: 1, max: 9_999 }), fc.stringMatching(/^\d{1,4}$/));
  const periodMs = fc.integer({ min: 1, max: 100_000_000 });
  await fc.assert(
    fc.property(amount, separator, periodMs, ([whole, fraction], per, milliseconds) => {
      // "1.000" may be a thousand, and gets no suggestion.
      fc.pre(whole > 999 || fraction.length !== 3);
      const hint = suggestionFor(`${whole}.${fraction}${per}${milliseconds}ms`);

      const { units, periodUs } = parseRate("refill", hint);
      const scale = 10n ** BigInt(fraction.length);
      // units / period = digits / scale / milliseconds, without a division.
      const left = BigInt(units) * scale * BigInt(milliseconds) * 1_000n;
      assert.equal(left, BigInt(whole + fraction) * BigInt(periodUs), hint);
    }),
  );
});

test("a point that may group thousands gets no suggestion that divides the rate", () => {
  for (const rate of ["1.000/h", "2.500 per second"]) {
    assert.throws(() => parseRate("refill", rate), /is ambiguous: thousands are written "1000"/);
  }
});

function assertValidOrRejected(value: unknown): void {
  let rate: { units: number; periodUs: number };
  try {
    rate = parseRate("refill", value);
  } catch {
    assertRejected(() => parseRate("refill", value), "refill");
    return;
  }
  assert.ok(Number.isInteger(rate.units) && rate.units >= 1);
  assert.ok(Number.isInteger(rate.periodUs) && rate.periodUs >= 1_000);
}

test("every text is a valid rate or rejected", async () => {
  const anyValue = fc.oneof(nearlyRight, fc.string({ unit: anyCharacter }), fc.anything());
  await fc.assert(fc.property(anyValue, assertValidOrRejected), { numRuns: sized(3_000) });
});

test("a string of a million characters is rejected at once", () => {
  // A parser that backtracks on one of these would exceed the timeout of the test.
  for (const part of ["1", "1/", " ", "/ ", "s", " per ", "1,000", "_", "r"]) {
    assertRejected(() => parseRate("refill", `1${part.repeat(1_000_000)}x`), "refill");
  }
});
