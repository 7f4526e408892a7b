// The streams of one connection: opens a call for each, and passes it its frames.

import type { Socket } from "node:net";
import { CALL_COST, type Connection, PIECE_BYTES } from "../connection.ts";
import { type CallOwner, Http2Stream } from "./call.ts";
import type { ControlFrames } from "./control-frames.ts";
import { ERROR, FLAG, Http2Error, MAX_WINDOW, protocolError } from "./frames.ts";
import { HeadCache } from "./head-cache.ts";
import type { Methods } from "./method.ts";
import type { FrameOutput } from "./output.ts";
import { areTrailers } from "./request-head.ts";
import { Sender } from "./sender.ts";
import { CONNECTION_WINDOW, MAX_STREAMS, STREAM_WINDOW } from "./settings.ts";
import { STATUS } from "./status.ts";

/** Streams that this server has reset, and on which frames may still arrive. */
const MAX_RESET = 1_000;

/**
 * Calls after which their map is replaced by a copy. Once a map is in V8's old generation, each of its later tables is
 * too, and keeps ended calls alive. With a million keys, that caused a full garbage collection each second.
 */
const RENEW_AFTER = 256;

/** The handlers of all calls of a server. */
export interface StreamHandlers {
  readonly methods: Methods;
  readonly authenticate: CallOwner["authenticate"];
  /** Receives errors that handlers throw. The caller gets INTERNAL. */
  readonly unexpected: (error: unknown) => void;
}

export class Streams implements CallOwner {
  readonly sender: Sender;
  abandoned = 0;
  readonly socket: Socket;
  readonly connection: Connection;
  readonly authenticate: CallOwner["authenticate"];
  calls = new Map<number, Http2Stream>();
  /** The highest stream that was accepted. */
  lastId = 0;
  readonly #unexpected: (error: unknown) => void;
  readonly #control: ControlFrames;
  readonly #heads: HeadCache;
  readonly #reset = new Set<number>();
  /** Memory of the calls, with their unfinished messages and their waiting answers. */
  #callBytes = 0;
  #unacknowledged = 0;
  #ended = 0;
  /** Set by close(). */
  #closed: (() => void) | undefined;

  constructor(
    connection: Connection,
    output: FrameOutput,
    control: ControlFrames,
    handlers: StreamHandlers,
  ) {
    this.socket = connection.socket;
    this.connection = connection;
    this.authenticate = handlers.authenticate;
    this.#unexpected = handlers.unexpected;
    this.#control = control;
    this.sender = new Sender(output, (bytes) => this.hold(bytes));
    this.#heads = new HeadCache(handlers.methods);
  }

  get heldBytes(): number {
    return this.#heads.heldBytes + this.#callBytes + (this.#reset.size >> 3) * PIECE_BYTES;
  }

  hold(bytes: number): void {
    this.#callBytes += bytes;
    if (bytes > 0) this.connection.measureMemory();
  }

  acknowledge(call: Http2Stream): void {
    if (call.isReceived || call.isOver || call.pending > 0) return;
    if (call.unacknowledged <= STREAM_WINDOW / 2) return;
    this.#control.updateWindow(call.id, call.unacknowledged);
    call.unacknowledged = 0;
  }

  reset(id: number, code: number): void {
    this.#control.reset(id, code);
    this.#reset.add(id);
    if (this.#reset.size > MAX_RESET) this.#reset.delete(this.#reset.values().next().value!);
    this.calls.get(id)?.cancel();
  }

  ping(answered: () => void): void {
    this.#control.ping(answered);
  }

  over(call: Http2Stream): void {
    this.calls.delete(call.id);
    this.#ended = (this.#ended + 1) % RENEW_AFTER;
    if (this.#ended === 0) this.calls = new Map(this.calls);
    this.#callBytes -= call.head.heldBytes;
    if (this.calls.size === 0) this.#closed?.();
  }

  /** Accepts no more calls. Runs `closed` after the last one. */
  close(closed: () => void): void {
    this.#closed = closed;
    if (this.calls.size === 0) closed();
  }

  receiveData(flags: number, id: number, buffer: Buffer, from: number, end: number): void {
    const length = end - from;
    this.#unacknowledged += length;
    if (this.#unacknowledged > CONNECTION_WINDOW / 2) {
      this.#control.updateWindow(0, this.#unacknowledged);
      this.#unacknowledged = 0;
    }
    const isLast = (flags & FLAG.endStream) !== 0;
    let first = from;
    let last = end;
    if ((flags & FLAG.padded) !== 0) {
      first += 1;
      last -= length > 0 ? buffer[from]! : 0;
      if (first > last) throw protocolError("the padding is longer than the frame");
    }
    if (first === last && !isLast) this.#control.count();
    const call = this.calls.get(id);
    if (call === undefined || call.isReceived) {
      this.#late(id);
      return;
    }
    call.isReceived = isLast;
    call.unacknowledged += length;
    this.acknowledge(call);
    this.#deliver(call, buffer, first, last);
  }

  /** Passes bytes to a call. An error in its handler ends only this call. */
  #deliver(call: Http2Stream, buffer: Buffer, from: number, end: number): void {
    try {
      call.receive(buffer, from, end);
    } catch (error) {
      this.#unexpected(error);
      call.end({ code: STATUS.internal, details: "internal error" });
    }
  }

  /** A frame for a stream that accepts no more. */
  #late(id: number): void {
    if (id === 0 || id > this.lastId) throw protocolError(`stream ${id} is not open`);
    this.#control.count();
    if (!this.#reset.has(id)) this.reset(id, ERROR.streamClosed);
  }

  receiveHeaders(flags: number, id: number, buffer: Buffer, from: number, end: number): void {
    if (id % 2 === 0) throw protocolError(`a client cannot open stream ${id}`);
    this.connection.addCost(CALL_COST);
    const isLast = (flags & FLAG.endStream) !== 0;
    if (id <= this.lastId) {
      this.#trailers(id, buffer, from, end, isLast);
      return;
    }
    const head = this.#heads.read(buffer, from, end);
    // The client sends the call again, on another connection.
    if (this.#closed !== undefined) return;
    this.lastId = id;
    if (this.calls.size + this.abandoned >= MAX_STREAMS) this.reset(id, ERROR.refusedStream);
    else if (head === undefined) this.reset(id, ERROR.protocol);
    else {
      const call = new Http2Stream(this, id, head);
      this.calls.set(id, call);
      this.#callBytes += head.heldBytes;
      call.isReceived = isLast;
      this.#deliver(call, buffer, end, end);
    }
  }

  #trailers(id: number, buffer: Buffer, from: number, end: number, isLast: boolean): void {
    const fields = this.#heads.readFields(buffer, from, end);
    const call = this.calls.get(id);
    if (call === undefined && !this.#reset.has(id))
      throw new Http2Error(ERROR.streamClosed, `stream ${id} is closed`);
    if (call === undefined || call.isReceived) this.#late(id);
    else if (isLast && fields !== undefined && areTrailers(fields)) {
      call.isReceived = true;
      this.#deliver(call, buffer, end, end);
    } else this.reset(id, ERROR.protocol);
  }

  receiveWindowUpdate(id: number, buffer: Buffer, from: number, end: number): void {
    if (end - from !== 4) throw new Http2Error(ERROR.frameSize, "WINDOW_UPDATE must have 4 bytes");
    const bytes = buffer.readUInt32BE(from) & MAX_WINDOW;
    const target = id === 0 ? this.sender : this.calls.get(id);
    if (target === undefined) {
      if (id > this.lastId) throw protocolError(`stream ${id} is not open`);
      return;
    }
    if (bytes > 0 && target.window + bytes <= MAX_WINDOW) {
      const wasEmpty = target.window <= 0;
      target.window += bytes;
      // A client may send many small updates, so each looks only at the streams that it can help.
      if (target instanceof Http2Stream) this.sender.resume(target);
      else if (wasEmpty) {
        this.#control.count();
        this.sender.continue();
      }
      return;
    }
    const code = bytes === 0 ? ERROR.protocol : ERROR.flowControl;
    if (!(target instanceof Http2Stream))
      throw new Http2Error(code, `a window cannot grow by ${bytes}`);
    this.reset(id, code);
  }

  receiveReset(id: number): void {
    if (id > this.lastId) throw protocolError(`stream ${id} is not open`);
    this.calls.get(id)?.cancel();
  }
}
