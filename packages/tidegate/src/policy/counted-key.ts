// Long keys are counted by their hash, so that a caller with a long token is limited like any other, and no key takes
// much room in memory, in Redis or in a message.

import { sha256 } from "../platform/sha256.ts";

/** Start of all hashes. */
const HASH = "sha256:";

/** Maximum length of a key as it is counted, in UTF-16 code units. */
export const MAX_COUNTED = 200;

/**
 * Returns the key itself, or `sha256:` with its hash if it has more than 200 characters. The result is short, so a
 * second call changes nothing.
 */
export function countedKey(key: string): string {
  if (key.length <= MAX_COUNTED) return key;
  if (key !== last.key) last = { key, counted: HASH + sha256(key) };
  return last.counted;
}

/** One call needs the hash of its key several times. */
let last = { key: "", counted: "" };

/** Whether a counted key is the hash of a longer one. */
export function isHash(counted: string): boolean {
  return counted.startsWith(HASH);
}

/** V8 copies substrings that are shorter than this. */
const SHORTEST_PART = 13;

/**
 * Returns a copy of a key, to store it for long. V8 stores a substring, such as one cookie of a header, as a
 * reference to the whole string. join() makes one flat string, which is 32 bytes smaller than a part of a copy.
 */
export function ownCopy(key: string): string {
  return key.length < SHORTEST_PART ? key : [key[0], key.slice(1)].join("");
}
