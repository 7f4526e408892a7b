// The backpressure of a streaming call. While its handler works on a message, the stream is paused, and so the client
// gets no more window. This file also counts the memory that is held meanwhile.

import type { ServerHttp2Stream } from "node:http2";
import { PIECE_BYTES } from "../connection.ts";

export class Backpressure {
  readonly #stream: ServerHttp2Stream;
  readonly #onMemoryChange: () => void;
  /** Memory of the messages that the handler still works on. */
  #bytesInProgress = 0;
  /** The chunks that have arrived since the stream was paused. */
  #queuedChunks = 0;

  constructor(stream: ServerHttp2Stream, onMemoryChange: () => void) {
    this.#stream = stream;
    this.#onMemoryChange = onMemoryChange;

    // Node queues the input of a paused stream without an event. Each chunk keeps all input of its read in memory, so
    // one byte could hold 64 KiB that nobody counts. Only `push` sees such a chunk arrive.
    const push = stream.push.bind(stream);
    stream.push = (chunk: Buffer | null) => {
      if (chunk === null || !stream.isPaused()) return push(chunk);

      const copy = Buffer.allocUnsafeSlow(chunk.length);
      chunk.copy(copy);
      this.#queuedChunks += 1;
      onMemoryChange();
      return push(copy);
    };
  }

  get heldBytes(): number {
    const { destroyed, readableLength } = this.#stream;
    const chunks = Math.min(this.#queuedChunks, readableLength);
    return this.#bytesInProgress + (destroyed ? 0 : readableLength + chunks * PIECE_BYTES);
  }

  pauseUntil(handled: Promise<void>, message: Buffer): void {
    const bytes = message.length + PIECE_BYTES;
    this.#bytesInProgress += bytes;
    if (this.#stream.readableLength === 0) this.#queuedChunks = 0;
    this.#stream.pause();

    handled.then(() => {
      this.#bytesInProgress -= bytes;
      this.#onMemoryChange();
      if (this.#bytesInProgress === 0) this.#stream.resume();
    });
  }
}
