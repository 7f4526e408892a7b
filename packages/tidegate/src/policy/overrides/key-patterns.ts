// Finds the most specific entry for a key, among exact keys, IP ranges and patterns with one `*`.
//
// A lookup does not try every pattern. Patterns are grouped by their shape: the lengths of the prefix before the `*`
// and of the suffix after it. "vip-*" and "bot-*" both have the shape (4, 0). For each shape, a lookup hashes that many
// characters at both ends of the key, and looks the hash up. So its time depends only on the number of shapes.

import { AddressRanges } from "../../options/address-ranges.ts";
import { optionError } from "../../options/options.ts";
import type { FieldName } from "../../options/problem.ts";
import { isAddressRange, rejectMalformedRange } from "../../options/range-notation.ts";
import { countedKey, MAX_COUNTED } from "../counted-key.ts";
import { hashEnds, hashFor, MAX_PATTERN_LENGTH } from "./end-hashes.ts";

interface Pattern<Entry> {
  readonly prefix: string;
  readonly suffix: string;
  readonly entry: Entry;
}

/** All patterns whose prefix and suffix have these lengths. At most one of them matches a key. */
interface Shape<Entry> {
  readonly prefixLength: number;
  readonly suffixLength: number;
  /** By the hash of prefix and suffix. A list has several patterns only if their hashes collide. */
  readonly patterns: Map<number, Pattern<Entry>[]>;
}

/**
 * Entries by exact key, by IP range, or by a pattern with one `*` for any run of characters, also an empty one. A
 * `*` cannot be escaped; a key that contains one matches patterns like any other key. Characters are UTF-16 code units,
 * and case matters, except in addresses.
 */
export class KeyPatterns<Entry> {
  readonly #exact = new Map<string, Entry>();
  readonly #ranges = new AddressRanges<Entry>();
  /** Most specific first. */
  readonly #shapes: Shape<Entry>[] = [];
  #maxPrefixLength = 0;
  #maxSuffixLength = 0;

  /** Sets the entry of a key, a range or a pattern that validatePattern() accepts; undefined deletes it. */
  set(pattern: string, entry: Entry | undefined): void {
    if (isAddressRange(pattern)) {
      this.#ranges.set(pattern, entry);
    } else if (pattern.includes("*")) {
      this.#setPattern(pattern, entry);
    } else if (entry === undefined) {
      this.#exact.delete(pattern);
    } else {
      this.#exact.set(pattern, entry);
    }
  }

  /**
   * Returns the entry of the most specific match, among those that `accepts` returns true for. An exact key comes
   * first, then the smallest IP range, then the pattern with the most literal characters; of two equally long
   * ones, the one with more characters before the `*`.
   */
  find(key: string, accepts?: (entry: Entry) => boolean): Entry | undefined {
    const exact = this.#findExact(key);
    if (exact !== undefined && (accepts === undefined || accepts(exact))) return exact;

    const inRange = this.#ranges.find(key, accepts);
    if (inRange !== undefined) return inRange;

    return this.#shapes.length === 0 ? undefined : this.#findPattern(key, accepts);
  }

  #findExact(key: string): Entry | undefined {
    const entry = this.#exact.get(key);
    if (entry !== undefined) return entry;

    // Decisions show a long key as its hash, so a user may have set the entry for that.
    const mayHaveHash = key.length > MAX_COUNTED && this.#exact.size > 0;
    return mayHaveHash ? this.#exact.get(countedKey(key)) : undefined;
  }

  #findPattern(key: string, accepts?: (entry: Entry) => boolean): Entry | undefined {
    // `accepts` may look up other keys, which overwrites the shared hashes. So each search after it hashes again.
    let match = this.#findFromShape(0, key);
    while (match !== undefined && accepts !== undefined && !accepts(match.entry)) {
      const shapeIndex = this.#indexOfShape(match.prefix.length, match.suffix.length);
      match = this.#findFromShape(shapeIndex + 1, key);
    }
    return match?.entry;
  }

  /** Returns the first pattern that matches a key, among the shapes from this index on. */
  #findFromShape(firstIndex: number, key: string): Pattern<Entry> | undefined {
    const ends = hashEnds(key, this.#maxPrefixLength, this.#maxSuffixLength);
    for (let index = firstIndex; index < this.#shapes.length; index += 1) {
      // The `*` may be empty, but the prefix and the suffix must not overlap.
      const shape = this.#shapes[index]!;
      if (shape.prefixLength + shape.suffixLength > key.length) continue;

      const candidates = shape.patterns.get(hashFor(shape, ends));
      const match = candidates && findMatch(candidates, key);
      if (match !== undefined) return match;
    }
    return undefined;
  }

  #setPattern(pattern: string, entry: Entry | undefined): void {
    const [prefix = "", suffix = ""] = pattern.split("*");
    const shape = this.#getOrCreateShape(prefix.length, suffix.length);

    // Look the pattern up by the shortest key that it matches.
    const shortestKey = prefix + suffix;
    const hash = hashFor(shape, hashEnds(shortestKey, prefix.length, suffix.length));
    const candidates = shape.patterns.get(hash) ?? [];

    const old = findMatch(candidates, shortestKey);
    if (old !== undefined) candidates.splice(candidates.indexOf(old), 1);
    if (entry !== undefined) candidates.push({ prefix, suffix, entry });

    if (candidates.length > 0) {
      shape.patterns.set(hash, candidates);
    } else {
      shape.patterns.delete(hash);
    }
    if (shape.patterns.size === 0) this.#shapes.splice(this.#shapes.indexOf(shape), 1);
  }

  #indexOfShape(prefixLength: number, suffixLength: number): number {
    return this.#shapes.findIndex(
      (shape) => shape.prefixLength === prefixLength && shape.suffixLength === suffixLength,
    );
  }

  #getOrCreateShape(prefixLength: number, suffixLength: number): Shape<Entry> {
    const known = this.#shapes[this.#indexOfShape(prefixLength, suffixLength)];
    if (known !== undefined) return known;

    const shape = { prefixLength, suffixLength, patterns: new Map<number, Pattern<Entry>[]>() };
    this.#shapes.push(shape);
    this.#shapes.sort(bySpecificity);
    this.#maxPrefixLength = Math.max(this.#maxPrefixLength, prefixLength);
    this.#maxSuffixLength = Math.max(this.#maxSuffixLength, suffixLength);
    return shape;
  }
}

/** More literal characters come first, and then the longer prefix. */
function bySpecificity(a: Shape<unknown>, b: Shape<unknown>): number {
  const byLength = b.prefixLength + b.suffixLength - (a.prefixLength + a.suffixLength);
  return byLength !== 0 ? byLength : b.prefixLength - a.prefixLength;
}

function findMatch<Entry>(
  patterns: readonly Pattern<Entry>[],
  key: string,
): Pattern<Entry> | undefined {
  return patterns.find(({ prefix, suffix }) => key.startsWith(prefix) && key.endsWith(suffix));
}

/** @throws TidegateError INVALID_OPTION naming `field`, if it is not a key, an IP range or a pattern. */
export function validatePattern(field: FieldName, pattern: unknown): void {
  if (typeof pattern !== "string" || pattern.length < 1 || pattern.length > MAX_PATTERN_LENGTH) {
    throw optionError(field, `a key or pattern of 1 to ${MAX_PATTERN_LENGTH} characters`, pattern);
  }
  if (pattern.indexOf("*") !== pattern.lastIndexOf("*")) {
    throw optionError(field, 'a key, or a pattern with one "*"', pattern);
  }
  rejectMalformedRange(field, pattern);
}
