// Finds the most specific entry for a key, among exact keys, IP ranges and patterns with one `*`.

import { AddressRanges } from "../../options/address-ranges.ts";
import { optionError } from "../../options/options.ts";
import type { FieldName } from "../../options/problem.ts";
import { isAddressRange, rejectMalformedRange } from "../../options/range-notation.ts";
import { countedKey, MAX_COUNTED } from "../counted-key.ts";
import { hasWildcard, isMarkedExact, markExact, unmarkExact } from "../exact-key.ts";
import { MAX_PATTERN_LENGTH } from "./end-hashes.ts";
import { WildcardPatterns } from "./wildcard-patterns.ts";

/**
 * Entries by exact key, by IP range, or by a pattern with one `*` for any run of characters, also an empty one. A
 * key that contains a `*` matches patterns like any other key. Characters are UTF-16 code units,
 * and case matters, except in addresses.
 */
export class KeyPatterns<Entry> {
  readonly #exact = new Map<string, Entry>();
  readonly #ranges = new AddressRanges<Entry>();
  readonly #wildcards = new WildcardPatterns<Entry>();

  /** Sets the entry of a key, a range or a pattern that validatePattern() accepts; undefined deletes it. */
  set(pattern: string, entry: Entry | undefined): void {
    if (isAddressRange(pattern)) {
      this.#ranges.set(pattern, entry);
    } else if (hasWildcard(pattern)) {
      this.#wildcards.set(pattern, entry);
    } else if (entry === undefined) {
      this.#exact.delete(unmarkExact(pattern));
    } else {
      this.#exact.set(unmarkExact(pattern), entry);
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

    return this.#wildcards.find(key, accepts);
  }

  #findExact(key: string): Entry | undefined {
    const entry = this.#exact.get(key);
    if (entry !== undefined) return entry;

    // Decisions show a long key as its hash, so a user may have set the entry for that.
    const mayHaveHash = key.length > MAX_COUNTED && this.#exact.size > 0;
    return mayHaveHash ? this.#exact.get(countedKey(key)) : undefined;
  }
}

/** Whether an override's key stands for many keys. A single IP address is a range too, but also the key of a client. */
export function isPattern(key: string): boolean {
  return hasWildcard(key) || (key.includes("/") && isAddressRange(key));
}

/** @throws TidegateError INVALID_OPTION naming `field`, if it is not a key, an IP range or a pattern. */
export function validatePattern(field: FieldName, pattern: unknown): void {
  const bare = typeof pattern === "string" ? unmarkExact(pattern) : "";
  if (typeof pattern !== "string" || bare.length < 1 || bare.length > MAX_PATTERN_LENGTH) {
    throw optionError(field, `a key or pattern of 1 to ${MAX_PATTERN_LENGTH} characters`, pattern);
  }
  if (isMarkedExact(pattern)) {
    // Each key has one spelling, so that it cannot get two overrides.
    if (markExact(bare) === pattern) return;
    throw optionError(field, "written without exact(), because it is no pattern", pattern);
  }
  if (pattern.indexOf("*") !== pattern.lastIndexOf("*")) {
    throw optionError(field, 'a key, or a pattern with one "*"', pattern);
  }
  rejectMalformedRange(field, pattern);
}
