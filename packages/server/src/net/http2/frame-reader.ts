// Cuts the bytes of a connection into frames, and checks their sizes and order.

import { ERROR, FLAG, FRAME, HEAD_BYTES, Http2Error, MAX_FRAME, PREFACE } from "./frames.ts";

/** Receives frames. The payload is valid only during the call. */
export type FrameSink = (
  type: number,
  flags: number,
  stream: number,
  buffer: Buffer,
  from: number,
  end: number,
) => void;

const NOTHING = Buffer.alloc(0);
/** The largest header block that may come in several frames. */
const MAX_BLOCK = 65_536;
/** Each further frame copies the block so far. */
const MAX_BLOCK_FRAMES = 32;

export class FrameReader {
  /** Whether the client has sent the text that starts each HTTP/2 connection. */
  hasPreface = false;
  readonly #sink: FrameSink;
  #rest = NOTHING;
  /** The parts of a header block so far, and the flags and stream of its first frame. */
  #block: { bytes: Buffer; frames: number; flags: number; stream: number } | undefined;

  constructor(sink: FrameSink) {
    this.#sink = sink;
  }

  /** A small Buffer keeps the whole pool of Node that it is a part of. */
  get heldBytes(): number {
    const rest = this.#rest === NOTHING ? 0 : this.#rest.buffer.byteLength;
    return rest + (this.#block?.bytes.buffer.byteLength ?? 0);
  }

  /**
   * Reads the next bytes of the connection.
   * @throws Http2Error if the client breaks a rule. The connection must end then.
   */
  read(chunk: Buffer): void {
    const buffer = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    let at = 0;
    if (!this.hasPreface) {
      const length = Math.min(buffer.length, PREFACE.length);
      if (buffer.compare(PREFACE, 0, length, 0, length) !== 0)
        throw new Http2Error(ERROR.protocol, "the connection does not start as HTTP/2");
      if (length < PREFACE.length) {
        this.#rest = Buffer.from(buffer);
        return;
      }
      this.hasPreface = true;
      at = length;
    }
    while (buffer.length - at >= HEAD_BYTES) {
      const length = (buffer[at]! << 16) | (buffer[at + 1]! << 8) | buffer[at + 2]!;
      if (length > MAX_FRAME)
        throw new Http2Error(ERROR.frameSize, `a frame of ${length} bytes; at most ${MAX_FRAME}`);
      const end = at + HEAD_BYTES + length;
      if (end > buffer.length) break;
      const stream = buffer.readUInt32BE(at + 5) & 0x7fff_ffff;
      this.#frame(buffer[at + 3]!, buffer[at + 4]!, stream, buffer, at + HEAD_BYTES, end);
      at = end;
    }
    // A copy, because the small rest would keep the memory of the whole chunk.
    this.#rest = at === buffer.length ? NOTHING : Buffer.from(buffer.subarray(at));
  }

  #frame(
    type: number,
    flags: number,
    stream: number,
    buffer: Buffer,
    from: number,
    end: number,
  ): void {
    if (this.#block !== undefined || type === FRAME.continuation) {
      this.#continue(type, flags, stream, buffer.subarray(from, end));
      return;
    }
    if (type !== FRAME.headers) {
      this.#sink(type, flags, stream, buffer, from, end);
      return;
    }
    let first = from;
    let last = end;
    if ((flags & FLAG.padded) !== 0) {
      first += 1;
      last -= from < end ? buffer[from]! : 0;
    }
    if ((flags & FLAG.priority) !== 0) first += 5;
    if (first > last) throw new Http2Error(ERROR.protocol, "the padding is longer than the frame");
    if ((flags & FLAG.priority) !== 0 && dependsOn(buffer, first - 5, stream))
      throw new Http2Error(ERROR.protocol, "a stream depends on itself");
    if ((flags & FLAG.endHeaders) !== 0) {
      this.#sink(type, flags, stream, buffer, first, last);
      return;
    }
    this.#block = { bytes: Buffer.from(buffer.subarray(first, last)), frames: 1, flags, stream };
  }

  #continue(type: number, flags: number, stream: number, part: Buffer): void {
    const block = this.#block;
    if (block === undefined || type !== FRAME.continuation || stream !== block.stream)
      throw new Http2Error(ERROR.protocol, "a header block must continue until its end");
    block.frames += 1;
    if (block.frames > MAX_BLOCK_FRAMES)
      throw new Http2Error(ERROR.enhanceYourCalm, "a header block in too many frames");
    const bytes = Buffer.concat([block.bytes, part]);
    if (bytes.length > MAX_BLOCK)
      throw new Http2Error(ERROR.enhanceYourCalm, `a header block above ${MAX_BLOCK} bytes`);
    block.bytes = bytes;
    if ((flags & FLAG.endHeaders) === 0) return;
    this.#block = undefined;
    this.#sink(FRAME.headers, block.flags, stream, bytes, 0, bytes.length);
  }
}

/** Returns whether a stream is named as its own parent. Otherwise, priorities are ignored. */
export function dependsOn(buffer: Buffer, at: number, stream: number): boolean {
  return (buffer.readUInt32BE(at) & 0x7fff_ffff) === stream;
}
