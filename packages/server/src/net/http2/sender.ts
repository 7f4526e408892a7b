// Sends responses on one connection, as far as the client's windows allow. The rest waits.

import { PIECE_BYTES } from "../connection.ts";
import { DEFAULT_WINDOW, FLAG, FRAME, MAX_FRAME } from "./frames.ts";
import { PREFIX_BYTES, prefixed } from "./message-prefix.ts";
import type { FrameOutput } from "./output.ts";
import { OK, RESPONSE_HEADERS } from "./status.ts";

/** The sending half of a stream. */
export interface Outgoing {
  readonly id: number;
  /** Bytes that the client accepts now. */
  window: number;
  /** Bytes that wait for the window, and the trailers behind them. */
  waiting: Buffer[];
  /** Bytes of the first waiting buffer that have been sent. */
  offset: number;
  trailers: Buffer | undefined;
  /** Nothing waits any more. If there were trailers, the stream has ended. */
  sent(): void;
}

export class Sender {
  window = DEFAULT_WINDOW;
  /** The window of new streams. */
  initialWindow = DEFAULT_WINDOW;
  readonly #output: FrameOutput;
  readonly #waiting = new Set<Outgoing>();
  readonly #hold: (bytes: number) => void;

  /** @param hold receives the number of bytes that begin to wait, or a negative one if they no longer do. */
  constructor(output: FrameOutput, hold: (bytes: number) => void) {
    this.#output = output;
    this.#hold = hold;
  }

  /** Sends a whole response. Returns false if part of it waits. */
  unary(stream: Outgoing, message: Buffer): boolean {
    const length = message.length + PREFIX_BYTES;
    this.block(stream.id, RESPONSE_HEADERS, false);
    if (
      length > MAX_FRAME ||
      length > this.window ||
      length > stream.window ||
      this.#output.isFull
    ) {
      this.data(stream, prefixed(message));
      return this.trailers(stream, OK);
    }
    const output = this.#output;
    output.frame(FRAME.data, 0, stream.id, length);
    output.byte(0);
    output.uint32(message.length);
    output.bytes(message);
    this.window -= length;
    this.block(stream.id, OK, true);
    return true;
  }

  /** Sends headers or trailers, which no window limits. */
  block(id: number, block: Buffer, isLast: boolean): void {
    const flags = FLAG.endHeaders | (isLast ? FLAG.endStream : 0);
    this.#output.frame(FRAME.headers, flags, id, block.length);
    this.#output.bytes(block);
  }

  /** Sends bytes of a body, now or later. */
  data(stream: Outgoing, bytes: Buffer): void {
    // A copy, because a small Buffer keeps the whole pool of Node that it is a part of.
    stream.waiting.push(Buffer.from(new Uint8Array(bytes).buffer));
    this.#hold(bytes.length + PIECE_BYTES);
    this.#waiting.add(stream);
    this.#continue(stream);
  }

  /** Ends the stream after its last byte. Returns false if that is later. */
  trailers(stream: Outgoing, block: Buffer): boolean {
    if (stream.waiting.length > 0) {
      stream.trailers = block;
      return false;
    }
    this.block(stream.id, block, true);
    return true;
  }

  /** Forgets a stream that was reset. */
  drop(stream: Outgoing): void {
    if (!this.#waiting.delete(stream)) return;
    for (const { length } of stream.waiting) this.#hold(-length - PIECE_BYTES);
    stream.waiting = [];
  }

  /** Sends waiting bytes after the connection's window has grown, or after the socket has room again. */
  continue(): void {
    for (const stream of this.#waiting) {
      if (this.window <= 0 || this.#output.isFull) return;
      this.resume(stream);
    }
  }

  /** Sends waiting bytes of one stream. */
  resume(stream: Outgoing): void {
    if (!this.#waiting.has(stream) || !this.#continue(stream)) return;
    if (stream.trailers !== undefined) this.block(stream.id, stream.trailers, true);
    stream.sent();
  }

  #continue(stream: Outgoing): boolean {
    const output = this.#output;
    for (let first = stream.waiting[0]; first !== undefined; first = stream.waiting[0]) {
      const from = stream.offset;
      const length = Math.min(first.length - from, MAX_FRAME, this.window, stream.window);
      if (length <= 0 || output.isFull) return false;
      output.frame(FRAME.data, 0, stream.id, length);
      output.bytes(first, from, from + length);
      this.window -= length;
      stream.window -= length;
      stream.offset += length;
      if (stream.offset < first.length) continue;
      stream.offset = 0;
      stream.waiting.shift();
      this.#hold(-first.length - PIECE_BYTES);
    }
    this.#waiting.delete(stream);
    return true;
  }
}
