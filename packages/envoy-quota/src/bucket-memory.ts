// Bounds the memory that the buckets of all Envoys take on one node.

const DEFAULT_MAX_BYTES = 64 * 2 ** 20;

export class BucketMemory {
  /** How often a bucket did not fit. */
  overflows = 0;
  readonly #maxBytes: number;
  #usedBytes = 0;

  constructor(maxBytes = DEFAULT_MAX_BYTES) {
    this.#maxBytes = maxBytes;
  }

  /** Reserves memory for a bucket. Returns false if it does not fit. */
  reserve(bytes: number): boolean {
    if (this.#usedBytes + bytes > this.#maxBytes) {
      this.overflows += 1;
      return false;
    }
    this.#usedBytes += bytes;
    return true;
  }

  free(bytes: number): void {
    this.#usedBytes -= bytes;
  }
}
