// Cuts the bytes of a connection into frames (RFC 9113, section 4.1), and joins header blocks that span several frames.

import {
  checkPriority,
  ERROR,
  FLAG,
  FRAME,
  HEAD_BYTES,
  HEAD_OFFSET,
  Http2Error,
  hasFlag,
  MAX_FRAME,
  NO_BYTES,
  PREFACE,
  PRIORITY_BYTES,
  protocolError,
  readPaddingLength,
  readUint31,
} from "./frames.ts";

/**
 * Receives a frame. Its payload is the range from `from` to `end`, which saves an allocation, and is valid only during
 * the call. The payload of HEADERS is a whole header block, without padding and priority. CONTINUATION never arrives.
 */
export type FrameSink = (
  type: number,
  flags: number,
  streamId: number,
  buffer: Buffer,
  from: number,
  end: number,
) => void;

/** A header block that waits for CONTINUATION frames (section 6.10). */
interface UnfinishedBlock {
  /** The flags of its HEADERS frame. */
  readonly flags: number;
  readonly streamId: number;
  bytes: Buffer;
  frames: number;
}

const MAX_BLOCK_BYTES = 65_536;
/** The number of frames is bounded too, because each one copies the block so far. */
const MAX_BLOCK_FRAMES = 32;

export class FrameReader {
  readonly #sink: FrameSink;
  #hasPreface = false;
  /** The start of a frame, or of the preface, whose end has not arrived. */
  #unread = NO_BYTES;
  #block: UnfinishedBlock | undefined;

  constructor(sink: FrameSink) {
    this.#sink = sink;
  }

  /** Whether the client has sent the text that starts each HTTP/2 connection (section 3.4). */
  get hasPreface(): boolean {
    return this.#hasPreface;
  }

  /** Counts the underlying memory, because a small Buffer keeps Node's whole pool alive. */
  get heldBytes(): number {
    const unreadBytes = this.#unread === NO_BYTES ? 0 : this.#unread.buffer.byteLength;
    return unreadBytes + (this.#block?.bytes.buffer.byteLength ?? 0);
  }

  /**
   * Reads the next bytes of the connection.
   * @throws Http2Error if the client breaks a rule. The connection must end then.
   */
  read(chunk: Buffer): void {
    const buffer = this.#unread.length === 0 ? chunk : Buffer.concat([this.#unread, chunk]);

    let at = 0;
    if (!this.#hasPreface) {
      checkPrefaceSoFar(buffer);
      if (buffer.length < PREFACE.length) {
        this.#unread = Buffer.from(buffer);
        return;
      }
      this.#hasPreface = true;
      at = PREFACE.length;
    }
    at = this.#readFrames(buffer, at);

    // A view of the last few bytes would keep the whole chunk alive, so they are copied.
    this.#unread = at === buffer.length ? NO_BYTES : Buffer.from(buffer.subarray(at));
  }

  /** Reads all complete frames, and returns the offset after them. */
  #readFrames(buffer: Buffer, start: number): number {
    let at = start;
    while (buffer.length - at >= HEAD_BYTES) {
      const from = at + HEAD_BYTES;
      const end = from + readPayloadLength(buffer, at);
      if (end > buffer.length) break;

      const type = buffer.readUInt8(at + HEAD_OFFSET.type);
      const flags = buffer.readUInt8(at + HEAD_OFFSET.flags);
      const streamId = readUint31(buffer, at + HEAD_OFFSET.streamId);
      if (this.#block !== undefined || type === FRAME.continuation) {
        this.#continueBlock(type, flags, streamId, buffer.subarray(from, end));
      } else if (type === FRAME.headers) {
        this.#startBlock(flags, streamId, buffer, from, end);
      } else {
        this.#sink(type, flags, streamId, buffer, from, end);
      }
      at = end;
    }
    return at;
  }

  /** The payload of HEADERS is: [length of the padding] [priority] block [padding]. See section 6.2. */
  #startBlock(flags: number, streamId: number, buffer: Buffer, from: number, end: number): void {
    let blockFrom = from;
    let blockEnd = end;
    if (hasFlag(flags, FLAG.padded)) {
      blockFrom += 1;
      blockEnd -= readPaddingLength(buffer, from, end);
    }
    const hasPriority = hasFlag(flags, FLAG.priority);
    if (hasPriority) blockFrom += PRIORITY_BYTES;

    if (blockFrom > blockEnd) throw protocolError("the padding is longer than the frame");
    if (hasPriority) checkPriority(buffer, blockFrom - PRIORITY_BYTES, streamId);

    if (hasFlag(flags, FLAG.endHeaders)) {
      this.#sink(FRAME.headers, flags, streamId, buffer, blockFrom, blockEnd);
    } else {
      const bytes = Buffer.from(buffer.subarray(blockFrom, blockEnd));
      this.#block = { flags, streamId, bytes, frames: 1 };
    }
  }

  #continueBlock(type: number, flags: number, streamId: number, fragment: Buffer): void {
    const block = this.#block;
    if (block === undefined || type !== FRAME.continuation || streamId !== block.streamId) {
      throw protocolError("a header block must continue until its end");
    }

    block.frames += 1;
    if (block.frames > MAX_BLOCK_FRAMES) {
      throw new Http2Error(ERROR.enhanceYourCalm, "a header block in too many frames");
    }
    if (block.bytes.length + fragment.length > MAX_BLOCK_BYTES) {
      throw new Http2Error(ERROR.enhanceYourCalm, `a header block above ${MAX_BLOCK_BYTES} bytes`);
    }
    block.bytes = Buffer.concat([block.bytes, fragment]);

    if (hasFlag(flags, FLAG.endHeaders)) {
      this.#block = undefined;
      this.#sink(FRAME.headers, block.flags, streamId, block.bytes, 0, block.bytes.length);
    }
  }
}

function checkPrefaceSoFar(buffer: Buffer): void {
  const length = Math.min(buffer.length, PREFACE.length);
  if (buffer.compare(PREFACE, 0, length, 0, length) !== 0) {
    throw protocolError("the connection does not start as HTTP/2");
  }
}

/** The length is the first 24 bits of a frame. */
function readPayloadLength(buffer: Buffer, frameAt: number): number {
  const length = buffer.readUInt32BE(frameAt) >>> 8;
  if (length > MAX_FRAME) {
    throw new Http2Error(ERROR.frameSize, `a frame of ${length} bytes; at most ${MAX_FRAME}`);
  }
  return length;
}
