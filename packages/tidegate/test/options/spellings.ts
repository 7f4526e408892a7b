// Arbitraries for the tests of the parsers of durations and rates. `spelledDuration` draws a length and one of the many
// ways in which people write it. `nearlyRight` draws texts that are mostly invalid, but close enough to get deep into a
// parser.

import assert from "node:assert/strict";
import { TidegateError } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";

/** The units from the largest, with the words that mean them. */
export const UNITS: readonly { readonly unitMs: number; readonly words: readonly string[] }[] = [
  { unitMs: 604_800_000, words: ["w", "wk", "week", "weeks"] },
  { unitMs: 86_400_000, words: ["d", "day", "days"] },
  { unitMs: 3_600_000, words: ["h", "hr", "hrs", "hour", "hours"] },
  { unitMs: 60_000, words: ["m", "min", "mins", "minute", "minutes"] },
  { unitMs: 1_000, words: ["s", "sec", "secs", "second", "seconds"] },
  { unitMs: 1, words: ["ms", "msec", "millisecond", "milliseconds"] },
];

const anyLengthMs = fc.oneof(
  fc.integer({ min: 1, max: 100_000 }),
  fc.integer({ min: 1, max: 36_500 * 86_400_000 }),
);
const gap = fc.constantFrom("", " ", "  ");
/** How to write one part, such as "2 HOURS ": the choice of its word, and the spaces before and after that word. */
const spelling = fc.record({ word: fc.nat(), capitals: fc.boolean(), gap, after: gap });
const spellings = fc.array(spelling, { minLength: UNITS.length, maxLength: UNITS.length });

function wordOf(words: readonly string[], { word, capitals }: { word: number; capitals: boolean }) {
  const chosen = words[word % words.length]!;
  // A capital "M" is rejected, because it may mean months.
  return capitals && chosen !== "m" ? chosen.toUpperCase() : chosen;
}

/**
 * A length in its largest units, "1d 2 hours 3ms". Each bit of `skipMask` leaves out a unit, and the next smaller one
 * takes its part.
 */
const compound = fc
  .tuple(anyLengthMs, spellings, fc.nat(31))
  .map(([milliseconds, unitSpellings, skipMask]) => {
    let restMs = milliseconds;
    const parts = UNITS.map(({ unitMs, words }, index) => {
      const isSkipped = unitMs > 1 && ((skipMask >> index) & 1) === 1;
      if (isSkipped) return "";

      const count = Math.floor(restMs / unitMs);
      restMs -= count * unitMs;
      const unitSpelling = unitSpellings[index]!;
      return count === 0
        ? ""
        : `${count}${unitSpelling.gap}${wordOf(words, unitSpelling)}${unitSpelling.after}`;
    });
    return { milliseconds, text: parts.join("") };
  });

/** A length in decimal seconds, "1.500s". */
const inSeconds = anyLengthMs.map((milliseconds) => {
  const digits = String(milliseconds).padStart(4, "0");
  return { milliseconds, text: `${digits.slice(0, -3)}.${digits.slice(-3)}s` };
});

/** A length with groups of digits, "1_500 ms". */
const grouped = anyLengthMs.map((milliseconds) => ({
  milliseconds,
  text: `${String(milliseconds).replace(/\B(?=(\d{3})+$)/g, "_")} ms`,
}));

/** A length and a string for it. */
export const spelledDuration = fc.oneof({ arbitrary: compound, weight: 3 }, inSeconds, grouped);

/** Strings made of the pieces of durations and rates. */
export const nearlyRight = fc
  .array(
    fc.oneof(
      fc.constantFrom(..."0 1 10 1.5 1,5 1,000 1_000 . , _ - + / per rps requests".split(" ")),
      fc.constantFrom(..."ms s m h d w M sec minutes HOURS month y P PT".split(" ")),
      fc.constantFrom("", " ", "\n", "\u00a0", "µ", "١", "ſ"),
    ),
    { maxLength: 8 },
  )
  .map((pieces) => pieces.join(""));

/** Checks that `act` throws an INVALID_OPTION that names `field`, with this message if one is given. */
export function assertRejected(act: () => unknown, field: string, message?: string): void {
  assert.throws(act, (error) => {
    assert.ok(error instanceof TidegateError, String(error));
    assert.equal(error.code, "INVALID_OPTION");
    assert.equal(error.field, field);
    assert.ok(error.message.startsWith(`${field} must be `), error.message);
    if (message !== undefined) assert.equal(error.message, message);
    return true;
  });
}
