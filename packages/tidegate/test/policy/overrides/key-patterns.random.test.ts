// KeyPatterns finds the most specific entry for a key: an exact key, an IP range, or a pattern with one "*". These
// tests compare it with a plain scan, on random entries. A callback of find() may decline an entry, and the next less
// specific one is then tried.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { KeyPatterns } from "../../../src/policy/overrides/key-patterns.ts";

/** The reference: scans all patterns. An exact key wins, then the longest pattern, then the longest beginning. */
function findSlowly(patterns: readonly string[], key: string, accepted: ReadonlySet<string>) {
  const fitting = patterns.filter((pattern) => {
    if (!accepted.has(pattern)) return false;
    if (!pattern.includes("*")) return pattern === key;
    const [before = "", after = ""] = pattern.split("*");
    const isLongEnough = key.length >= before.length + after.length;
    return isLongEnough && key.startsWith(before) && key.endsWith(after);
  });
  const exact = fitting.find((pattern) => !pattern.includes("*"));
  return (
    exact ?? fitting.toSorted((a, b) => b.length - a.length || b.indexOf("*") - a.indexOf("*"))[0]
  );
}

/** Looks each key up twice: among all patterns, and among the accepted ones. */
function assertAgreesWithScan(
  entries: [pattern: string, isAccepted: boolean][],
  keys: string[],
): void {
  const all = entries.map(([pattern]) => pattern);
  const accepted = new Set(
    entries.filter(([, isAccepted]) => isAccepted).map(([pattern]) => pattern),
  );
  const patterns = new KeyPatterns<string>();
  for (const pattern of all) patterns.set(pattern, pattern);

  for (const key of keys) {
    assert.equal(patterns.find(key), findSlowly(all, key, new Set(all)));
    const found = patterns.find(key, (entry) => accepted.has(entry));
    assert.equal(found, findSlowly(all, key, accepted));
  }
}

test("finds the same entries as a linear scan", async () => {
  const piece = fc.oneof(
    fc.string({ unit: fc.constantFrom("a", "b"), maxLength: 4 }),
    fc.string({ unit: fc.constantFrom("a", "b", ":", "é", "💧"), maxLength: 8 }),
    // These two have the same hash.
    fc.constantFrom("yaczf", "glbpp"),
  );
  const pattern = fc.oneof(
    // "::" is an address.
    piece.filter((text) => text !== "" && !text.includes("::")),
    fc.tuple(piece, piece).map(([before, after]) => `${before}*${after}`),
  );
  const key = fc.oneof(
    piece,
    fc.array(piece, { maxLength: 3 }).map((pieces) => pieces.join("")),
  );

  await fc.assert(
    fc.property(
      fc.uniqueArray(fc.tuple(pattern, fc.boolean()), {
        selector: ([text]) => text,
        maxLength: 40,
      }),
      fc.array(key, { minLength: 1, maxLength: 10 }),
      assertAgreesWithScan,
    ),
    { numRuns: sized(2_000) },
  );
});

/** After this prefix, ten bits straddle the first two 16-bit groups of an address. */
const COMMON_PREFIX = "0".repeat(11);

/** Returns the IP range of the addresses that begin with COMMON_PREFIX and then these bits. */
function rangeOf(bits: string, isV6: boolean): string {
  const prefix = COMMON_PREFIX + bits;
  const bytes = prefix
    .padEnd(32, "0")
    .match(/.{8}/g)!
    .map((byte) => Number.parseInt(byte, 2));
  const groups = prefix
    .padEnd(32, "0")
    .match(/.{16}/g)!
    .map((group) => Number.parseInt(group, 2).toString(16));
  const address = isV6 ? `${groups.join(":")}::` : bytes.join(".");
  return `${address}/${prefix.length}`;
}

/** Adds each range, or deletes it if it is present. After each change, the client must be in the smallest one. */
function assertSmallestRangeIsFound(
  toggledPrefixes: string[],
  clientBits: string,
  isV6: boolean,
): void {
  const patterns = new KeyPatterns<string>();
  const present = new Set<string>();

  for (const prefix of toggledPrefixes) {
    if (present.has(prefix)) {
      present.delete(prefix);
      patterns.set(rangeOf(prefix, isV6), undefined);
    } else {
      present.add(prefix);
      patterns.set(rangeOf(prefix, isV6), prefix);
    }

    // All of these begin the same text, so the longest sorts last.
    const matching = [...present].filter((candidate) => clientBits.startsWith(candidate));
    assert.equal(patterns.find(rangeOf(clientBits, isV6)), matching.sort().at(-1));
  }
}

test("finds the smallest range while ranges are added and deleted", async () => {
  const bits = (minLength: number) =>
    fc.string({ unit: fc.constantFrom("0", "1"), minLength, maxLength: 10 });
  const prefixes = fc.array(bits(0), { size: "large" });
  await fc.assert(fc.property(prefixes, bits(10), fc.boolean(), assertSmallestRangeIsFound), {
    numRuns: sized(1_000, 25),
  });
});
