// A socket whose input passes through an AuthorityFilter. Node reads a real socket without JavaScript, so a session on
// this one takes more processor time.

import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { AuthorityFilter } from "./authority-filter.ts";

/** Memory of this stream, and of the one that Node wraps it in. */
const STREAM_BYTES = 4_096;

export class FilteredSocket extends Duplex {
  readonly #socket: Socket;
  readonly #filter = new AuthorityFilter();

  constructor(socket: Socket) {
    // Without a buffer, backpressure reaches the socket at once, whose memory is counted.
    super({ readableHighWaterMark: 0 });
    this.#socket = socket;

    socket.on("data", (chunk: Buffer) => {
      const output = this.#filter.filter(chunk);
      if (output.length > 0 && !this.push(output)) socket.pause();
    });
    socket.on("end", () => this.push(null));
    socket.on("close", () => this.destroy());
  }

  get heldBytes(): number {
    return STREAM_BYTES + this.#filter.heldBytes + this.readableLength;
  }

  override _read(): void {
    this.#socket.resume();
  }

  override _writev(writes: { chunk: Buffer }[], done: (error?: Error | null) => void): void {
    this.#socket.write(Buffer.concat(writes.map(({ chunk }) => chunk)), done);
  }

  override _final(done: () => void): void {
    this.#socket.end(done);
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#socket.destroy();
    done(error);
  }
}
