// The bytes that one connection sends. Frames are written in place into a buffer, and all frames of one tick of the
// event loop go to the socket together.

import type { Socket } from "node:net";
import type { Timers } from "tidegate-control/base";
import { type Connection, PIECE_BYTES } from "../connection.ts";
import { HEAD_BYTES, HEAD_OFFSET, NO_BYTES } from "./frames.ts";

const BUFFER_BYTES = 16_384;
/** If more bytes are unsent, the connection is read no further, so it cannot cause more responses. */
const FULL_BYTES = 262_144;

export class FrameOutput {
  readonly #connection: Connection;
  readonly #socket: Socket;
  readonly #timers: Pick<Timers, "afterTick">;
  readonly #flushCallback = () => this.flush();
  #buffer = NO_BYTES;
  /** The bytes from #flushedTo to #position have not been handed to the socket yet. */
  #flushedTo = 0;
  #position = 0;
  /** An upper bound of the earlier writes that wait in the socket, each in a Buffer. Reset when the socket is empty. */
  #queuedWrites = 0;
  #isFlushScheduled = false;
  #isFull = false;

  constructor(connection: Connection, timers: Pick<Timers, "afterTick">) {
    this.#connection = connection;
    this.#socket = connection.socket;
    this.#timers = timers;
  }

  get heldBytes(): number {
    return this.#buffer.length + this.#queuedWrites * PIECE_BYTES;
  }

  /** Whether the client reads too slowly. The socket is paused until `drained` is called. */
  get isFull(): boolean {
    return this.#isFull;
  }

  writeFrame(type: number, flags: number, streamId: number, payload: Buffer): void {
    this.startFrame(type, flags, streamId, payload.length);
    this.writeBytes(payload);
  }

  /** Writes the head of a frame, and reserves its payload. The caller must then write exactly `length` bytes. */
  startFrame(type: number, flags: number, streamId: number, length: number): void {
    this.#reserve(HEAD_BYTES + length);
    this.#scheduleFlush();

    const buffer = this.#buffer;
    const at = this.#position;
    buffer[at] = length >>> 16;
    buffer[at + 1] = length >>> 8;
    buffer[at + 2] = length;
    buffer[at + HEAD_OFFSET.type] = type;
    buffer[at + HEAD_OFFSET.flags] = flags;
    buffer.writeUInt32BE(streamId, at + HEAD_OFFSET.streamId);
    this.#position = at + HEAD_BYTES;
  }

  writeBytes(source: Buffer, from = 0, end = source.length): void {
    source.copy(this.#buffer, this.#position, from, end);
    this.#position += end - from;
  }

  writeByte(value: number): void {
    this.#buffer[this.#position] = value;
    this.#position += 1;
  }

  writeUint32(value: number): void {
    this.#buffer.writeUInt32BE(value, this.#position);
    this.#position += 4;
  }

  /** Hands all frames to the socket. */
  flush(): void {
    this.#isFlushScheduled = false;
    if (this.#position === this.#flushedTo || this.#socket.destroyed) return;

    const from = this.#flushedTo;
    this.#flushedTo = this.#position;
    this.#queuedWrites = this.#socket.writableLength === 0 ? 0 : this.#queuedWrites + 1;
    this.#socket.write(this.#buffer.subarray(from, this.#position));
    this.#connection.measureMemory();

    if (this.#socket.writableLength > FULL_BYTES) {
      this.#isFull = true;
      this.#socket.pause();
    }
  }

  /** Call it when the socket has sent everything. */
  drained(): void {
    this.#isFull = false;
    this.#socket.resume();
  }

  /** Frees the buffer of an idle connection, unless frames in it still wait for their flush. */
  release(): void {
    if (this.#position === this.#flushedTo) this.#replaceBuffer(NO_BYTES);
  }

  #reserve(bytes: number): void {
    if (this.#position + bytes <= this.#buffer.length) return;

    // The socket may still read the old buffer, so it cannot be reused.
    this.flush();
    this.#replaceBuffer(Buffer.allocUnsafeSlow(Math.max(BUFFER_BYTES, bytes)));
  }

  #replaceBuffer(buffer: Buffer): void {
    this.#buffer = buffer;
    this.#flushedTo = 0;
    this.#position = 0;
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#timers.afterTick(this.#flushCallback);
  }
}
