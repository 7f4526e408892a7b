const FNV_PRIME = 0x01000193;

/**
 * Returns the 32-bit hash FNV-1a of a string's code units, as a signed integer. It is fast, but not secure, and its low
 * bits are weak.
 */
export function fnv1a(text: string, seed: number): number {
  let hash = seed;
  for (let index = 0; index < text.length; index += 1) {
    hash = Math.imul(hash ^ text.charCodeAt(index), FNV_PRIME);
  }
  return hash;
}
