// The bytes that one connection sends. Frames are written in place into a buffer, and all frames of one tick of the
// event loop go to the socket together.

import type { Socket } from "node:net";
import type { Timers } from "tidegate-control/base";
import { type Connection, PIECE_BYTES } from "../connection.ts";
import { HEAD_BYTES } from "./frames.ts";

const BUFFER_BYTES = 16_384;
/** If more bytes are unsent, the connection is read no further, so it cannot cause more answers. */
const FULL_BYTES = 262_144;
const NOTHING = Buffer.alloc(0);

export class FrameOutput {
  readonly #connection: Connection;
  readonly #socket: Socket;
  readonly #timers: Pick<Timers, "afterTick">;
  readonly #flush = () => this.flush();
  #buffer = NOTHING;
  #from = 0;
  #position = 0;
  /** Writes that wait in the socket. */
  #writes = 0;
  #isScheduled = false;
  /** Whether the client reads too slowly. */
  isFull = false;

  constructor(connection: Connection, timers: Pick<Timers, "afterTick">) {
    this.#connection = connection;
    this.#socket = connection.socket;
    this.#timers = timers;
  }

  get heldBytes(): number {
    return this.#buffer.length + this.#writes * PIECE_BYTES;
  }

  /** Writes the head of a frame. Its payload must follow, through `bytes` and `uint32`. */
  frame(type: number, flags: number, stream: number, length: number): void {
    this.#reserve(HEAD_BYTES + length);
    const buffer = this.#buffer;
    const at = this.#position;
    buffer[at] = length >>> 16;
    buffer[at + 1] = length >>> 8;
    buffer[at + 2] = length;
    buffer[at + 3] = type;
    buffer[at + 4] = flags;
    buffer.writeUInt32BE(stream, at + 5);
    this.#position = at + HEAD_BYTES;
  }

  bytes(source: Buffer, from = 0, end = source.length): void {
    source.copy(this.#buffer, this.#position, from, end);
    this.#position += end - from;
  }

  byte(value: number): void {
    this.#buffer[this.#position] = value;
    this.#position += 1;
  }

  uint32(value: number): void {
    this.#buffer.writeUInt32BE(value, this.#position);
    this.#position += 4;
  }

  /** Hands all frames to the socket. */
  flush(): void {
    this.#isScheduled = false;
    if (this.#position === this.#from || this.#socket.destroyed) return;
    const from = this.#from;
    this.#from = this.#position;
    this.#writes = this.#socket.writableLength === 0 ? 0 : this.#writes + 1;
    this.#socket.write(this.#buffer.subarray(from, this.#position));
    this.#connection.measureMemory();
    if (this.#socket.writableLength <= FULL_BYTES) return;
    this.isFull = true;
    this.#socket.pause();
  }

  /** The socket has sent everything. */
  drained(): void {
    this.isFull = false;
    this.#socket.resume();
  }

  /** Frees the buffer of an idle connection. */
  release(): void {
    if (this.#position === this.#from) {
      this.#buffer = NOTHING;
      this.#from = 0;
      this.#position = 0;
    }
  }

  #reserve(bytes: number): void {
    if (this.#position + bytes > this.#buffer.length) {
      // The socket may still read the old buffer, so a new one replaces it.
      this.flush();
      this.#buffer = Buffer.allocUnsafeSlow(Math.max(BUFFER_BYTES, bytes));
      this.#from = 0;
      this.#position = 0;
    }
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#timers.afterTick(this.#flush);
  }
}
