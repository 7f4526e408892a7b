// Estimates the number of different keys in the last minute, in constant memory and without storing a key. Uses one
// HyperLogLog for each ten seconds. Source: Flajolet et al., "HyperLogLog", 2007, with its small-range correction.

const REGISTERS = 4_096;
/** The current ten seconds, and the six before. */
export const GENERATIONS = 7;
/** Interval between calls of `rotate`. The estimate then covers the last 60 to 70 seconds. */
export const ROTATE_EVERY_MS = 10_000;
/** Of a long key, only this many characters at each end are hashed. */
const END_LENGTH = 32;
const FNV_OFFSET_BASIS = 0x811c9dc5;
const FNV_PRIME = 0x01000193;

/**
 * Counts different keys in 28 KB. The standard error is 1.6 % (1.04 / sqrt(4,096)). Above some hundred million keys,
 * the 32-bit hash makes the estimate too low. Of a key over 64 characters, only the first 32, the last 32 and the
 * length are hashed, so keys that differ only in the middle count as one.
 */
export class DistinctKeys {
  readonly #generations = Array.from({ length: GENERATIONS }, () => new Uint8Array(REGISTERS));
  #current = 0;
  #registers = this.#generations[0]!;

  /** Counts a key by its `hashOf`. */
  add(hash: number): void {
    addToSketch(this.#registers, hash);
  }

  /** Drops the oldest ten seconds and starts the next ten. */
  rotate(): void {
    this.#current = (this.#current + 1) % GENERATIONS;
    this.#registers = this.#generations[this.#current]!;
    this.#registers.fill(0);
  }

  /** Returns the estimate as a whole number. */
  estimate(): number {
    return estimateDistinctKeys(mergeSketches(this.#generations));
  }
}

/**
 * Counts the hash of a key. Its first bits select a register, whose number is a power of two. The register keeps the
 * highest rank: the position of the first 1 in the remaining bits.
 */
export function addToSketch(registers: Uint8Array, hash: number): void {
  const indexBits = 31 - Math.clz32(registers.length);
  const index = hash >>> (32 - indexBits);
  // The extra 1 bounds the rank if all remaining bits are 0.
  const rank = Math.clz32((hash << indexBits) | (1 << (indexBits - 1))) + 1;
  if (rank > registers[index]!) registers[index] = rank;
}

/** Returns the sketch of the keys that are in any of these. They have the same size, or are empty. */
export function mergeSketches(sketches: readonly Uint8Array[]): Uint8Array {
  const union = new Uint8Array(sketches.find(({ length }) => length > 0)?.length ?? 0);
  for (const registers of sketches) {
    for (let index = 0; index < registers.length; index += 1) {
      union[index] = Math.max(union[index]!, registers[index]!);
    }
  }
  return union;
}

export function estimateDistinctKeys(registers: Uint8Array): number {
  const { length } = registers;
  let sum = 0;
  let zeros = 0;
  for (const rank of registers) {
    if (rank === 0) zeros += 1;
    sum += 1 / (1 << rank);
  }

  // The constants are from the paper.
  const alpha = 0.7213 / (1 + 1.079 / length);
  const estimate = (alpha * length * length) / sum;
  const isSmallRange = estimate <= 2.5 * length && zeros > 0;
  return Math.round(isSmallRange ? length * Math.log(length / zeros) : estimate);
}

const CODE_OF_ZERO = 48;

/** Each register becomes a character, from "0" upwards. */
export function sketchToText(registers: Uint8Array): string {
  return String.fromCharCode(...registers.map((rank) => rank + CODE_OF_ZERO));
}

export function sketchFromText(text: string): Uint8Array {
  return Buffer.from(text, "latin1").map((code) => code - CODE_OF_ZERO);
}

/** FNV-1a over pairs of UTF-16 code units. The finalizer of MurmurHash3 makes all bits depend on all units. */
export function hashOf(key: string): number {
  const { length } = key;
  let hash: number;
  if (length <= 2 * END_LENGTH) {
    hash = mix(FNV_OFFSET_BASIS, key, 0, length);
  } else {
    const head = mix(FNV_OFFSET_BASIS, key, 0, END_LENGTH);
    hash = mix(head ^ length, key, length - END_LENGTH, length);
  }

  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

function mix(start: number, key: string, from: number, to: number): number {
  let hash = start;
  let index = from;
  for (; index + 1 < to; index += 2) {
    const pair = key.charCodeAt(index) | (key.charCodeAt(index + 1) << 16);
    hash = Math.imul(hash ^ pair, FNV_PRIME);
    // Without this, the higher unit of a pair would not reach the lower half of the hash before the finalizer.
    hash ^= hash >>> 15;
  }
  if (index < to) hash = Math.imul(hash ^ key.charCodeAt(index), FNV_PRIME);
  return hash;
}
