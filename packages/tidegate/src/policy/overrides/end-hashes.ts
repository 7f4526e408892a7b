// Hashes both ends of a key, so that KeyPatterns can look up the patterns that have them as prefix and suffix.

/** Maximum length of a pattern, in UTF-16 code units. Keys may be longer. */
export const MAX_PATTERN_LENGTH = 1_024;

/** FNV-1a over code units. Clients send keys but cannot add patterns, so a key made to collide costs one comparison. */
const HASH_START = 0x811c9dc5 | 0;
const HASH_PRIME = 0x01000193;

/**
 * At the index n: the hash of the first n, or the last n, characters of a key. One pass over a key thus serves all
 * shapes. Hashing a slice for each shape took three to eight times as long among 36 shapes.
 */
interface EndHashes {
  readonly prefixes: Int32Array;
  readonly suffixes: Int32Array;
}

const sharedHashes: EndHashes = {
  prefixes: new Int32Array(MAX_PATTERN_LENGTH + 1).fill(HASH_START),
  suffixes: new Int32Array(MAX_PATTERN_LENGTH + 1).fill(HASH_START),
};

/** For speed, every call returns the same object. So the result is valid only until the next call. */
export function hashEnds(key: string, maxPrefixLength: number, maxSuffixLength: number): EndHashes {
  const { prefixes, suffixes } = sharedHashes;
  const { length } = key;
  let hash = HASH_START;
  for (let count = 1; count <= maxPrefixLength && count <= length; count += 1) {
    hash = Math.imul(hash ^ key.charCodeAt(count - 1), HASH_PRIME);
    prefixes[count] = hash;
  }

  hash = HASH_START;
  for (let count = 1; count <= maxSuffixLength && count <= length; count += 1) {
    hash = Math.imul(hash ^ key.charCodeAt(length - count), HASH_PRIME);
    suffixes[count] = hash;
  }
  return sharedHashes;
}

/** Returns the hash of a pattern with these lengths that would match the key with these ends. */
export function hashFor(
  { prefixLength, suffixLength }: { readonly prefixLength: number; readonly suffixLength: number },
  ends: EndHashes,
): number {
  return Math.imul(ends.prefixes[prefixLength]!, HASH_PRIME) ^ ends.suffixes[suffixLength]!;
}
