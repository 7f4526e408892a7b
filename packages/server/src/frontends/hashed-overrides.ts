// Finds the override of a key whose credentials may be hashed in the overrides. The usual rule applies, by which the
// pattern with the most characters wins. A hash counts as long as its credential, so hashing never changes the winner.

import { hasWildcard } from "tidegate/internal/options";
import type { KeyAlias } from "tidegate/internal/service";

/**
 * @param spell returns the forms of a key with hashes in place of its parts.
 * @param hasHash whether the key or pattern of an override has a hash.
 */
export function createKeyAlias(
  spell: (key: string) => readonly string[],
  hasHash: (pattern: string) => boolean,
): KeyAlias {
  return (patterns, key, accepts) => {
    let best = patterns.find(key, accepts);
    let bestPattern = best?.options.key;

    for (const hashed of spell(key)) {
      // The index ranks patterns by their hashed length. To see all that match, we accept none.
      patterns.find(hashed, (entry) => {
        if (!hasHash(entry.options.key)) return false;

        const written = entry.options.key;
        const pattern = hasWildcard(written) ? unhash(written, hashed, key) : written;
        const isBetter = bestPattern === undefined || isAsSpecific(pattern, bestPattern);
        if (isBetter && (accepts?.(entry) ?? true)) [best, bestPattern] = [entry, pattern];
        return false;
      });
    }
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
  if (!hasWildcard(pattern)) return true;
  if (!hasWildcard(other)) return false;
  return (pattern.length - other.length || pattern.indexOf("*") - other.indexOf("*")) >= 0;
}
