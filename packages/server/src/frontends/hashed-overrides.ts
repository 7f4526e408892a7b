// Finds the override of a key whose credentials may be hashed in the overrides. The usual rule applies, by which the
// pattern with the most characters wins. A hash counts as long as its credential, so hashing never changes the winner.

import type { KeyAlias } from "tidegate/internal/service";

/**
 * @param hashParts replaces the credentials in a key by their hashes.
 * @param hasHash whether the key or pattern of an override has a hash.
 */
export function createKeyAlias(
  hashParts: (key: string) => string,
  hasHash: (pattern: string) => boolean,
): KeyAlias {
  return (patterns, key, accepts) => {
    let best = patterns.find(key, accepts);
    const hashed = hashParts(key);
    if (hashed === key) return best;

    const beats = (pattern: string, other: string) =>
      isAsSpecific(unhash(pattern, hashed, key), unhash(other, hashed, key));

    // The index ranks patterns by their hashed length. To see all that match, we accept none.
    patterns.find(hashed, (entry) => {
      const pattern = entry.options.key;
      const isBetter = hasHash(pattern) && (!best || beats(pattern, best.options.key));
      if (isBetter && (accepts?.(entry) ?? true)) best = entry;
      return false;
    });
    return best;
  };
}

/** Returns a pattern with the credentials of a key in place of their hashes. */
function unhash(pattern: string, hashed: string, key: string): string {
  const hashedParts = hashed.split("|");
  const parts = key.split("|");
  return pattern
    .split("|")
    .map((part) => parts[hashedParts.indexOf(part)] ?? part)
    .join("|");
}

/** A key without "*" comes first, then the longer pattern, and then the one with more characters before its "*". */
function isAsSpecific(pattern: string, other: string): boolean {
  if (!pattern.includes("*")) return true;
  if (!other.includes("*")) return false;
  return (pattern.length - other.length || pattern.indexOf("*") - other.indexOf("*")) >= 0;
}
