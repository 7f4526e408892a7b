const BYTES_PER_KEY = 64;
const BYTES_PER_NUMBER = 8;
const BYTES_PER_CHARACTER = 2;

/**
 * Returns the option `maxBytes` for about `keys` keys with names of 3 characters.
 * @param width numbers in the state of the policy: 2 for a bucket or a fixed window.
 */
export function roomFor(keys: number, width = 2): number {
  const keyBytes = BYTES_PER_KEY + BYTES_PER_NUMBER * width + BYTES_PER_CHARACTER * 3;
  // A store takes a new key as long as one byte is free.
  return (keys - 1) * keyBytes + 1;
}
