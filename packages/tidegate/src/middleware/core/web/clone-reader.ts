// Reads and discards the clone of a response's body, to see its end without touching the original.

/** The longest body that is cloned. The clone is read at once, so the original waits in memory for a slow client. */
export const MAX_CLONED_BYTES = 4 * 2 ** 20;
/** A chunk counts at least this much, so that many small ones do not block the process. */
const MIN_CHUNK_BYTES = 1_024;

export class CloneReader {
  /** Resolves with true at the end of the body, or with false if the reading gave up because it is too long. */
  readonly reading: Promise<boolean>;
  readonly #reader: ReadableStreamDefaultReader<Uint8Array>;

  /** Starts to read at once. */
  constructor(clonedBody: ReadableStream) {
    this.#reader = clonedBody.getReader();
    this.reading = this.#readToEnd();
  }

  cancel(): void {
    this.#reader.cancel().catch(() => {});
  }

  async #readToEnd(): Promise<boolean> {
    let bytes = 0;
    while (true) {
      const { done, value } = await this.#reader.read();
      if (done) return true;

      if (bytes > MAX_CLONED_BYTES) {
        this.cancel();
        return false;
      }
      bytes += Math.max(value.byteLength || 0, MIN_CHUNK_BYTES);
    }
  }
}
