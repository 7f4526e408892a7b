// The form in which a key is counted and stored. A long key is replaced by its hash. So a caller with a long token is
// limited like any other, and no key takes much room in memory, in Redis or in a message.

import { sha256 } from "../platform/sha256.ts";

const HASH_PREFIX = "sha256:";

/** Maximum length of a key as it is counted, in UTF-16 code units. */
export const MAX_COUNTED = 200;

/** The last key that was hashed. One call to a limiter needs the hash of its key several times. */
let lastHashed = { key: "", counted: "" };

/**
 * Returns the key itself, or `sha256:` with its hash if it has more than 200 characters. The result is short, so a
 * second call changes nothing.
 */
export function countedKey(key: string): string {
  if (key.length <= MAX_COUNTED) return key;

  if (key !== lastHashed.key) {
    lastHashed = { key, counted: HASH_PREFIX + sha256(key) };
  }
  return lastHashed.counted;
}

/** Whether a counted key is the hash of a longer one. */
export function isHash(counted: string): boolean {
  return counted.startsWith(HASH_PREFIX);
}

/** V8 copies substrings that are shorter than this, so they keep nothing else alive. */
const MIN_SLICED_LENGTH = 13;

/**
 * Returns a copy of a key that is to be stored for long. V8 represents a substring, such as one cookie of a header, as
 * a reference to the whole string. Storing such a key would keep the whole header in memory.
 */
export function ownCopy(key: string): string {
  if (key.length < MIN_SLICED_LENGTH) return key;

  // join() builds one flat string. The usual trick, a slice of a concatenation, takes 32 bytes more.
  return [key[0], key.slice(1)].join("");
}
