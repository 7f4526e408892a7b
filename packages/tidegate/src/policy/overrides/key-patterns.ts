// Finds the most specific entry for a key, among exact keys, IP ranges and patterns. The time depends on the
// number of pattern shapes, not on the number of entries.

import { AddressRanges, isAddressRange } from "../../options/address-ranges.ts";
import { optionError } from "../../options/options.ts";
import type { FieldName } from "../../options/problem.ts";
import { countedKey, MAX_COUNTED } from "../counted-key.ts";

/** Maximum length of a pattern, in UTF-16 code units. Keys may be longer. */
const MAX_LENGTH = 1_024;

/** The characters of a pattern before and after its `*`. */
interface Pattern<Entry> {
  readonly before: string;
  readonly after: string;
  readonly entry: Entry;
}

/** All patterns with the same number of characters before the `*` and after it. At most one of them matches a key. */
interface Shape<Entry> {
  readonly before: number;
  readonly after: number;
  /** By the hash of both parts. */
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
  #beforeMax = 0;
  #afterMax = 0;

  /** Sets the entry of a key, a range or a pattern that validatePattern() accepts; undefined deletes it. */
  set(pattern: string, entry: Entry | undefined): void {
    if (isAddressRange("key", pattern)) this.#ranges.set(pattern, entry);
    else if (pattern.includes("*")) this.#setPattern(pattern, entry);
    else if (entry === undefined) this.#exact.delete(pattern);
    else this.#exact.set(pattern, entry);
  }

  /**
   * Returns the entry of the most specific match, among those that `accepts` returns true for. An exact key comes
   * first, then the smallest IP range, then the pattern with the most literal characters; of two equally long
   * ones, the one with more characters before the `*`.
   */
  find(key: string, accepts?: (entry: Entry) => boolean): Entry | undefined {
    // Decisions show a long key as its hash, so an entry may have either.
    const isLong = key.length > MAX_COUNTED && this.#exact.size > 0;
    const exact = this.#exact.get(key) ?? (isLong ? this.#exact.get(countedKey(key)) : undefined);
    if (exact !== undefined && (accepts === undefined || accepts(exact))) return exact;
    const ranged = this.#ranges.find(key, accepts);
    if (ranged !== undefined) return ranged;
    return this.#shapes.length === 0 ? undefined : this.#findPattern(key, accepts);
  }

  /**
   * Hashing slices of the key instead took three to eight times as long for a key without a match
   * among 36 shapes, and eighty times as long among a thousand.
   */
  #findPattern(key: string, accepts?: (entry: Entry) => boolean): Entry | undefined {
    hashPieces(key, this.#beforeMax, this.#afterMax);
    for (const shape of this.#shapes) {
      // The `*` may be empty, but the parts before and after it must not overlap.
      if (shape.before + shape.after > key.length) continue;
      const same = shape.patterns.get(joinedHash(shape.before, shape.after));
      const pattern = same && findFit(same, key);
      if (pattern === undefined) continue;
      if (accepts === undefined || accepts(pattern.entry)) return pattern.entry;
      // `accepts` may have searched for another key, which overwrites the hashes.
      hashPieces(key, this.#beforeMax, this.#afterMax);
    }
    return undefined;
  }

  #setPattern(pattern: string, entry: Entry | undefined): void {
    const [before = "", after = ""] = pattern.split("*");
    const shape = this.#getOrCreateShape(before.length, after.length);
    hashPieces(before + after, before.length, after.length);
    const hash = joinedHash(before.length, after.length);
    const same = shape.patterns.get(hash) ?? [];
    const known = findFit(same, before + after);
    if (known !== undefined) same.splice(same.indexOf(known), 1);
    if (entry !== undefined) same.push({ before, after, entry });
    if (same.length > 0) shape.patterns.set(hash, same);
    else shape.patterns.delete(hash);
    if (shape.patterns.size === 0) this.#shapes.splice(this.#shapes.indexOf(shape), 1);
  }

  /** Returns the shape; adds it if it is new. */
  #getOrCreateShape(before: number, after: number): Shape<Entry> {
    const known = this.#shapes.find((shape) => shape.before === before && shape.after === after);
    if (known !== undefined) return known;
    const shape = { before, after, patterns: new Map<number, Pattern<Entry>[]>() };
    this.#shapes.push(shape);
    this.#shapes.sort((a, b) => b.before + b.after - a.before - a.after || b.before - a.before);
    this.#beforeMax = Math.max(this.#beforeMax, before);
    this.#afterMax = Math.max(this.#afterMax, after);
    return shape;
  }
}

function findFit<Entry>(
  patterns: readonly Pattern<Entry>[],
  key: string,
): Pattern<Entry> | undefined {
  return patterns.find(({ before, after }) => key.startsWith(before) && key.endsWith(after));
}

/** FNV-1a over code units. Clients send keys but cannot add patterns, so a key made to collide costs one comparison. */
const HASH_START = 0x811c9dc5 | 0;
const HASH_PRIME = 0x01000193;

/** Hashes of the first n and the last n characters of the current key, computed once for all n. */
const hashesBefore = new Int32Array(MAX_LENGTH + 1).fill(HASH_START);
const hashesAfter = new Int32Array(MAX_LENGTH + 1).fill(HASH_START);

function hashPieces(key: string, beforeMax: number, afterMax: number): void {
  const length = key.length;
  let hash = HASH_START;
  for (let count = 1; count <= beforeMax && count <= length; count += 1) {
    hash = Math.imul(hash ^ key.charCodeAt(count - 1), HASH_PRIME);
    hashesBefore[count] = hash;
  }
  hash = HASH_START;
  for (let count = 1; count <= afterMax && count <= length; count += 1) {
    hash = Math.imul(hash ^ key.charCodeAt(length - count), HASH_PRIME);
    hashesAfter[count] = hash;
  }
}

function joinedHash(before: number, after: number): number {
  return Math.imul(hashesBefore[before]!, HASH_PRIME) ^ hashesAfter[after]!;
}

/** @throws TidegateError INVALID_OPTION naming `field`, if it is not a key, an IP range or a pattern. */
export function validatePattern(field: FieldName, pattern: unknown): void {
  if (typeof pattern !== "string" || pattern.length < 1 || pattern.length > MAX_LENGTH) {
    throw optionError(field, `a key or pattern of 1 to ${MAX_LENGTH} characters`, pattern);
  }
  if (pattern.indexOf("*") !== pattern.lastIndexOf("*")) {
    throw optionError(field, 'a key, or a pattern with one "*"', pattern);
  }
  isAddressRange(field, pattern);
}
