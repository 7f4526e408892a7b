// Sends the responses of one connection under flow control (RFC 9113, section 5.2).
//
// DATA needs room in the window of the connection, in the window of its stream, and in the socket. Bytes without room
// wait in the stream's backlog. Headers need no window, but trailers must wait behind the backlog.

import { PIECE_BYTES } from "../connection.ts";
import { DEFAULT_WINDOW, ERROR, FLAG, FRAME, Http2Error, MAX_FRAME, MAX_WINDOW } from "./frames.ts";
import { PREFIX_BYTES, prefixed, UNCOMPRESSED } from "./message-prefix.ts";
import type { FrameOutput } from "./output.ts";
import { OK_TRAILERS, RESPONSE_HEADERS } from "./status.ts";

export interface SendingStream {
  readonly id: number;
  /** Bytes that the client accepts on this stream now. It starts as `initialWindow`, and only Sender changes it. */
  sendWindow: number;
  /** Called when a backlog that had to wait has been sent, including any trailers. */
  flushed(): void;
}

interface Backlog {
  readonly chunks: Buffer[];
  /** Bytes of the first chunk that have been sent. */
  offset: number;
  trailers: Buffer | undefined;
}

export class Sender {
  /** Bytes that the client accepts on the whole connection now. */
  #connectionWindow = DEFAULT_WINDOW;
  #initialWindow = DEFAULT_WINDOW;
  readonly #output: FrameOutput;
  readonly #addMemory: (bytes: number) => void;
  readonly #backlogs = new Map<SendingStream, Backlog>();

  /** @param addMemory receives each change of the backlogs' memory. */
  constructor(output: FrameOutput, addMemory: (bytes: number) => void) {
    this.#output = output;
    this.#addMemory = addMemory;
  }

  /** The window of new streams. */
  get initialWindow(): number {
    return this.#initialWindow;
  }

  /** Whether the window of the connection blocks all streams. */
  get isWindowExhausted(): boolean {
    return this.#connectionWindow <= 0;
  }

  /** Sends headers, one message and the status OK. */
  sendUnaryResponse(stream: SendingStream, message: Buffer): void {
    this.sendHeaders(stream, RESPONSE_HEADERS);

    const length = PREFIX_BYTES + message.length;
    if (length <= this.#roomFor(stream)) {
      // The fast path writes straight to the output. The stream ends here, so its window no longer matters.
      this.#output.startFrame(FRAME.data, 0, stream.id, length);
      this.#output.writeByte(UNCOMPRESSED);
      this.#output.writeUint32(message.length);
      this.#output.writeBytes(message);
      this.#connectionWindow -= length;
    } else {
      this.sendData(stream, prefixed(message));
    }

    this.sendTrailers(stream, OK_TRAILERS);
  }

  sendHeaders(stream: SendingStream, block: Buffer): void {
    this.#output.writeFrame(FRAME.headers, FLAG.endHeaders, stream.id, block);
  }

  /** Sends bytes of the body, now or when there is room. */
  sendData(stream: SendingStream, bytes: Buffer): void {
    const backlog = this.#backlogs.get(stream) ?? { chunks: [], offset: 0, trailers: undefined };
    this.#backlogs.set(stream, backlog);

    // A small Buffer is a view of Node's pool, and would keep all of it alive. The copy has its own memory.
    backlog.chunks.push(Buffer.from(new Uint8Array(bytes).buffer));
    this.#addMemory(bytes.length + PIECE_BYTES);
    this.#sendChunks(stream, backlog);
  }

  /** Ends the stream, now or after its backlog. */
  sendTrailers(stream: SendingStream, block: Buffer): void {
    const backlog = this.#backlogs.get(stream);
    if (backlog === undefined) {
      this.#output.writeFrame(FRAME.headers, FLAG.endHeaders | FLAG.endStream, stream.id, block);
    } else {
      backlog.trailers = block;
    }
  }

  hasBacklog(stream: SendingStream): boolean {
    return this.#backlogs.has(stream);
  }

  dropBacklog(stream: SendingStream): void {
    const backlog = this.#backlogs.get(stream);
    if (backlog === undefined) return;

    this.#backlogs.delete(stream);
    for (const chunk of backlog.chunks) this.#addMemory(-chunk.length - PIECE_BYTES);
  }

  /** @throws Http2Error if the increment is invalid. */
  growConnectionWindow(increment: number): void {
    const code = findIncrementError(this.#connectionWindow, increment);
    if (code !== undefined) throw new Http2Error(code, `a window cannot grow by ${increment}`);
    this.#connectionWindow += increment;
  }

  /** If the increment is invalid, it returns the code with which the stream must be reset. */
  growStreamWindow(stream: SendingStream, increment: number): number | undefined {
    const code = findIncrementError(stream.sendWindow, increment);
    if (code === undefined) stream.sendWindow += increment;
    return code;
  }

  /**
   * Applies SETTINGS_INITIAL_WINDOW_SIZE, which also changes the windows of open streams (section 6.9.2).
   * @throws Http2Error if one of them becomes too large.
   */
  setInitialWindow(window: number, openStreams: Iterable<SendingStream>): void {
    const growth = window - this.#initialWindow;
    this.#initialWindow = window;
    for (const stream of openStreams) {
      stream.sendWindow += growth;
      if (stream.sendWindow > MAX_WINDOW) {
        throw new Http2Error(ERROR.flowControl, "a window is too large");
      }
    }
  }

  /** Continues with all backlogs, after the connection's window has grown or the socket has drained. */
  resumeAll(): void {
    for (const stream of this.#backlogs.keys()) {
      if (this.isWindowExhausted || this.#output.isFull) return;
      this.resume(stream);
    }
  }

  /** Continues with the backlog of one stream, after its window has grown. */
  resume(stream: SendingStream): void {
    const backlog = this.#backlogs.get(stream);
    if (backlog === undefined) return;

    this.#sendChunks(stream, backlog);
    if (this.hasBacklog(stream)) return;

    if (backlog.trailers !== undefined) this.sendTrailers(stream, backlog.trailers);
    stream.flushed();
  }

  /** Sends as much as there is room for, and removes the backlog if that was all of it. */
  #sendChunks(stream: SendingStream, backlog: Backlog): void {
    for (let chunk = backlog.chunks[0]; chunk !== undefined; chunk = backlog.chunks[0]) {
      const length = Math.min(chunk.length - backlog.offset, this.#roomFor(stream));
      if (length <= 0) return;

      this.#output.startFrame(FRAME.data, 0, stream.id, length);
      this.#output.writeBytes(chunk, backlog.offset, backlog.offset + length);
      this.#connectionWindow -= length;
      stream.sendWindow -= length;
      backlog.offset += length;

      if (backlog.offset === chunk.length) {
        backlog.chunks.shift();
        backlog.offset = 0;
        this.#addMemory(-chunk.length - PIECE_BYTES);
      }
    }
    this.#backlogs.delete(stream);
  }

  /** Returns the largest payload of the next DATA frame. SETTINGS can make it negative (section 6.9.2). */
  #roomFor(stream: SendingStream): number {
    return this.#output.isFull ? 0 : Math.min(MAX_FRAME, this.#connectionWindow, stream.sendWindow);
  }
}

/** Returns the error code if WINDOW_UPDATE must not grow the window by this increment (section 6.9). */
function findIncrementError(window: number, increment: number): number | undefined {
  if (increment === 0) return ERROR.protocol;
  return window + increment > MAX_WINDOW ? ERROR.flowControl : undefined;
}
