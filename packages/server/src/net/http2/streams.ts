// The streams of one HTTP/2 connection. Opens a call for each new stream, and passes it its frames.
//
// A payload is passed as `buffer, from, end`, so that a frame needs no allocation. A method throws Http2Error for a
// connection error, and resets the stream for a stream error. Section numbers refer to RFC 9113; see 5.4 for errors.
//
// Frames go down to the calls, and the calls ask for things through CallOwner, which this class implements. However a
// call ends, it finally calls `remove`. For a reset, that is: reset -> Http2Call.closeAtOnce -> remove.

import { CALL_COST, type Connection } from "../connection.ts";
import { type CallOwner, Http2Call } from "./call.ts";
import type { ControlFrames } from "./control-frames.ts";
import {
  CONNECTION_ID,
  ERROR,
  FLAG,
  Http2Error,
  hasFlag,
  protocolError,
  readPaddingLength,
  readUint31,
} from "./frames.ts";
import { HeadCache } from "./head-cache.ts";
import type { Methods } from "./method.ts";
import type { FrameOutput } from "./output.ts";
import { areTrailers } from "./request-head.ts";
import { Sender } from "./sender.ts";
import { CONNECTION_WINDOW, MAX_STREAMS } from "./settings.ts";
import { STATUS } from "./status.ts";
import { OpenStreams, ResetStreams } from "./stream-tables.ts";

/** The handlers of all calls of a server. */
export interface StreamHandlers {
  readonly methods: Methods;
  readonly authenticate: CallOwner["authenticate"];
  /** Receives errors that handlers throw. The caller gets INTERNAL. */
  readonly unexpected: (error: unknown) => void;
}

export class Streams implements CallOwner {
  readonly connection: Connection;
  readonly sender: Sender;
  readonly authenticate: CallOwner["authenticate"];
  readonly #unexpected: (error: unknown) => void;
  readonly #control: ControlFrames;
  readonly #heads: HeadCache;

  readonly #calls = new OpenStreams<Http2Call>();
  readonly #resetIds = new ResetStreams();
  #lastId = 0;
  /**
   * Handlers that still run although their stream has closed. They count towards MAX_STREAMS, or a client could start
   * unlimited work by resetting each stream at once.
   */
  #abandonedHandlers = 0;
  /** Memory of the calls, with their unfinished requests and unsent responses. */
  #callBytes = 0;
  #bytesSinceWindowUpdate = 0;
  #isAccepting = true;
  #onLastCallClosed: (() => void) | undefined;

  constructor(
    connection: Connection,
    output: FrameOutput,
    control: ControlFrames,
    handlers: StreamHandlers,
  ) {
    this.connection = connection;
    this.sender = new Sender(output, this.addMemory);
    this.authenticate = handlers.authenticate;
    this.#unexpected = handlers.unexpected;
    this.#control = control;
    this.#heads = new HeadCache(handlers.methods);
  }

  get openCalls(): Iterable<Http2Call> {
    return this.#calls.values();
  }

  get isIdle(): boolean {
    return this.#calls.size === 0;
  }

  /** The highest stream id that was accepted. */
  get lastId(): number {
    return this.#lastId;
  }

  get heldBytes(): number {
    return this.#heads.heldBytes + this.#callBytes + this.#resetIds.heldBytes;
  }

  stopAccepting(onLastCallClosed: () => void): void {
    this.#isAccepting = false;
    this.#onLastCallClosed = onLastCallClosed;
    if (this.isIdle) onLastCallClosed();
  }

  // Frames from the client

  /** HEADERS (6.2) opens a stream, or carries the trailers of an open one. */
  receiveHeaders(flags: number, id: number, buffer: Buffer, from: number, end: number): void {
    if (id % 2 === 0) throw protocolError(`a client cannot open stream ${id}`);
    this.connection.addCost(CALL_COST);

    const endsRequest = hasFlag(flags, FLAG.endStream);
    if (id <= this.#lastId) this.#receiveTrailers(id, buffer, from, end, endsRequest);
    else this.#open(id, buffer, from, end, endsRequest);
  }

  #open(id: number, buffer: Buffer, from: number, end: number, endsRequest: boolean): void {
    // Every block must be decoded, even for a stream that is ignored, because it may change HPACK's table (4.3).
    const head = this.#heads.read(buffer, from, end);
    // After the final GOAWAY, the client retries newer streams on another connection (6.8).
    if (!this.#isAccepting) return;

    this.#lastId = id;
    if (this.#calls.size + this.#abandonedHandlers >= MAX_STREAMS) {
      this.reset(id, ERROR.refusedStream);
      return;
    }
    if (head === undefined) {
      this.reset(id, ERROR.protocol);
      return;
    }

    const call = new Http2Call(this, id, head);
    this.#calls.set(id, call);
    this.#callBytes += head.heldBytes;
    try {
      call.start(endsRequest);
    } catch (error) {
      this.#failCall(call, error);
    }
  }

  #receiveTrailers(
    id: number,
    buffer: Buffer,
    from: number,
    end: number,
    endsRequest: boolean,
  ): void {
    const fields = this.#heads.readFields(buffer, from, end);
    const call = this.#calls.get(id);
    // A client may have sent its trailers before it saw our reset. On any other closed stream, they are an error.
    const isKnown = call !== undefined || this.#resetIds.has(id);
    if (!isKnown) throw new Http2Error(ERROR.streamClosed, `stream ${id} is closed`);

    if (call === undefined || call.hasRequestEnded) {
      this.#rejectLateFrame(id);
      return;
    }
    if (!endsRequest || fields === undefined || !areTrailers(fields)) {
      this.reset(id, ERROR.protocol);
      return;
    }

    try {
      call.receiveEnd();
    } catch (error) {
      this.#failCall(call, error);
    }
  }

  /** DATA (6.1). */
  receiveData(flags: number, id: number, buffer: Buffer, from: number, end: number): void {
    const frameBytes = end - from;
    this.#replenishConnectionWindow(frameBytes);

    let dataFrom = from;
    let dataEnd = end;
    if (hasFlag(flags, FLAG.padded)) {
      dataFrom += 1;
      dataEnd -= readPaddingLength(buffer, from, end);
      if (dataFrom > dataEnd) throw protocolError("the padding is longer than the frame");
    }
    const endsRequest = hasFlag(flags, FLAG.endStream);
    if (dataFrom === dataEnd && !endsRequest) this.#control.countOverheadFrame();

    const call = this.#calls.get(id);
    if (call === undefined || call.hasRequestEnded) {
      this.#rejectLateFrame(id);
      return;
    }
    try {
      call.receiveData(buffer, dataFrom, dataEnd, frameBytes, endsRequest);
    } catch (error) {
      this.#failCall(call, error);
    }
  }

  #replenishConnectionWindow(receivedBytes: number): void {
    this.#bytesSinceWindowUpdate += receivedBytes;
    if (this.#bytesSinceWindowUpdate <= CONNECTION_WINDOW / 2) return;

    this.updateWindow(CONNECTION_ID, this.#bytesSinceWindowUpdate);
    this.#bytesSinceWindowUpdate = 0;
  }

  /** RST_STREAM (6.4). */
  receiveReset(id: number): void {
    this.#requireOpened(id);
    this.#calls.get(id)?.closeAtOnce();
  }

  /** WINDOW_UPDATE (6.9). */
  receiveWindowUpdate(id: number, buffer: Buffer, from: number, end: number): void {
    if (end - from !== 4) throw new Http2Error(ERROR.frameSize, "WINDOW_UPDATE must have 4 bytes");

    const increment = readUint31(buffer, from);
    if (id === CONNECTION_ID) this.#growConnectionWindow(increment);
    else this.#growStreamWindow(id, increment);
  }

  #growConnectionWindow(increment: number): void {
    // A client may send many small updates. The backlogs are visited only if this window was blocking them.
    const wasExhausted = this.sender.isWindowExhausted;
    this.sender.growConnectionWindow(increment);
    if (wasExhausted) {
      this.#control.countOverheadFrame();
      this.sender.resumeAll();
    }
  }

  #growStreamWindow(id: number, increment: number): void {
    this.#requireOpened(id);
    const call = this.#calls.get(id);
    if (call === undefined) return;

    const errorCode = this.sender.growStreamWindow(call, increment);
    if (errorCode === undefined) this.sender.resume(call);
    else this.reset(id, errorCode);
  }

  /** An error in a handler ends only its call. Each caller has its own try, as a wrapper would need a closure. */
  #failCall(call: Http2Call, error: unknown): void {
    this.#unexpected(error);
    call.end({ code: STATUS.internal, details: "internal error" });
  }

  /** Handles DATA or HEADERS on a stream that accepts no more of them (5.1). */
  #rejectLateFrame(id: number): void {
    this.#requireOpened(id);
    this.#control.countOverheadFrame();
    if (!this.#resetIds.has(id)) this.reset(id, ERROR.streamClosed);
  }

  /** Throws unless the client has opened the stream. It may have closed since. */
  #requireOpened(id: number): void {
    if (id === CONNECTION_ID || id > this.#lastId) throw protocolError(`stream ${id} is not open`);
  }

  // Requests from the calls. CallOwner documents them.

  readonly addMemory = (bytes: number): void => {
    this.#callBytes += bytes;
    if (bytes > 0) this.connection.measureMemory();
  };

  addAbandonedHandlers(change: 1 | -1): void {
    this.#abandonedHandlers += change;
  }

  updateWindow(id: number, bytes: number): void {
    this.#control.updateWindow(id, bytes);
  }

  ping(onAck: () => void): void {
    this.#control.ping(onAck);
  }

  reset(id: number, code: number): void {
    this.#control.reset(id, code);
    this.#resetIds.add(id);
    this.#calls.get(id)?.closeAtOnce();
  }

  remove(call: Http2Call): void {
    this.#calls.delete(call.id);
    this.#callBytes -= call.head.heldBytes;
    if (this.isIdle) this.#onLastCallClosed?.();
  }
}
