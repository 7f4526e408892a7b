// One HTTP/2 connection: opens calls, and keeps the client within its limits.

import type { Socket } from "node:net";
import type { Timers } from "../../base/timers.ts";
import { type Account, ARRIVAL_MS, CALL_WORK, PIECE_BYTES, type Tenant } from "../account.ts";
import { type CallOwner, Http2Stream } from "./call.ts";
import { dependsOn, FrameReader } from "./frame-reader.ts";
import { ERROR, FLAG, FRAME, Http2Error, MAX_WINDOW, readUint32 } from "./frames.ts";
import { HeadCache } from "./head-cache.ts";
import { HeaderDecoder } from "./hpack.ts";
import type { Methods } from "./method.ts";
import { FrameOutput } from "./output.ts";
import { areTrailers } from "./request-head.ts";
import { Sender } from "./sender.ts";
import {
  CONNECTION_WINDOW,
  INITIAL_SETTINGS,
  MAX_STREAMS,
  readInitialWindow,
  STREAM_WINDOW,
} from "./settings.ts";
import { STATUS } from "./status.ts";

/** Frames in one second that cost the client nothing: PING, SETTINGS, PRIORITY, RST_STREAM, empty DATA. */
const MAX_CONTROL_FRAMES = 10_000;
/** Streams that this server has reset, and on which frames may still arrive. */
const MAX_RESET = 1_000;
/** After GOAWAY, the client has this long to send its requests and to read the answers. */
const LEAVE_MS = 1_000;
const MAX_IDLE_MS = 900_000;
/** A new connection may reach another node, so that load spreads. */
const MAX_AGE_MS = 3_600_000;
/** The sizes of payloads that have only one. */
const SIZES: Readonly<Record<number, number>> = {
  [FRAME.priority]: 5,
  [FRAME.reset]: 4,
  [FRAME.ping]: 8,
};
const PING = Buffer.alloc(8);

/** The parts that all connections of a server share. */
export interface Shared {
  readonly methods: Methods;
  readonly authenticate: CallOwner["authenticate"];
  readonly timers: Pick<Timers, "now" | "afterTurn">;
  /** Receives errors that handlers throw. The caller gets INTERNAL. */
  readonly unexpected: (error: unknown) => void;
}

export class Connection implements CallOwner, Tenant {
  readonly sender: Sender;
  abandoned = 0;
  readonly socket: Socket;
  readonly account: Account;
  readonly authenticate: CallOwner["authenticate"];
  readonly #unexpected: (error: unknown) => void;
  readonly #output: FrameOutput;
  readonly #reader: FrameReader;
  readonly #heads: HeadCache;
  readonly #calls = new Map<number, Http2Stream>();
  readonly #reset = new Set<number>();
  /** What follows the answers to pings, in the order of the pings. */
  readonly #pings: (() => void)[] = [];
  readonly #bornMs: number;
  readonly #maxAgeMs: number;
  /** The time of the last tick. It is exact enough for timeouts. */
  #nowMs: number;
  #activeMs: number;
  #fullSinceMs: number | undefined;
  /** Memory of the calls, with their unfinished messages and their waiting answers. */
  #callBytes = 0;
  #lastId = 0;
  #controlFrames = 0;
  #unacknowledged = 0;
  #hasSettings = false;
  /** "announced": new calls are still accepted, because the client may not have received GOAWAY yet. */
  #state: "open" | "announced" | "leaving" | "ended" = "open";

  constructor(account: Account, { methods, authenticate, timers, unexpected }: Shared) {
    const { socket } = account;
    this.socket = socket;
    this.account = account;
    this.authenticate = authenticate;
    this.#unexpected = unexpected;
    this.#nowMs = timers.now();
    this.#bornMs = this.#nowMs;
    this.#activeMs = this.#nowMs;
    // The client's port spreads the ends of connections that began together.
    this.#maxAgeMs = MAX_AGE_MS * (1 + ((socket.remotePort ?? 0) % 100) / 500);
    this.#output = new FrameOutput(account, timers);
    this.sender = new Sender(this.#output, (bytes) => this.hold(bytes));
    this.#heads = new HeadCache(new HeaderDecoder(), methods);
    this.#reader = new FrameReader(this.#receive);
    account.tenant = this;
    socket.on("data", (chunk: Buffer) => this.#read(chunk));
    socket.on("drain", () => {
      this.#output.drained();
      this.sender.continue();
    });
    // "close" follows.
    socket.on("error", () => undefined);
    socket.on("close", () => this.release());
    this.#output.frame(FRAME.settings, 0, 0, INITIAL_SETTINGS.length);
    this.#output.bytes(INITIAL_SETTINGS);
    this.#updateWindow(0, CONNECTION_WINDOW);
  }

  get heldBytes(): number {
    const buffers = this.#reader.heldBytes + this.#heads.heldBytes + this.#output.heldBytes;
    return buffers + this.#callBytes + (this.#pings.length + (this.#reset.size >> 3)) * PIECE_BYTES;
  }

  hold(bytes: number): void {
    this.#callBytes += bytes;
    if (bytes > 0) this.account.update();
  }

  release(): void {
    this.#state = "ended";
    for (const call of this.#calls.values()) call.cancel();
  }

  acknowledge(call: Http2Stream): void {
    if (call.isReceived || call.isOver || call.pending > 0) return;
    if (call.unacknowledged <= STREAM_WINDOW / 2) return;
    this.#updateWindow(call.id, call.unacknowledged);
    call.unacknowledged = 0;
  }

  reset(id: number, code: number): void {
    this.#output.frame(FRAME.reset, 0, id, 4);
    this.#output.uint32(code);
    this.#reset.add(id);
    if (this.#reset.size > MAX_RESET) this.#reset.delete(this.#reset.values().next().value!);
  }

  ping(answered: () => void): void {
    this.#pings.push(answered);
    this.#output.frame(FRAME.ping, 0, 0, PING.length);
    this.#output.bytes(PING);
  }

  over(call: Http2Stream): void {
    this.#calls.delete(call.id);
    this.#callBytes -= call.head.heldBytes;
    if (this.#state === "leaving" && this.#calls.size === 0) this.#end();
  }

  /** Lets calls in flight finish, and ends streams. No call is lost: GOAWAY names the last one that is answered. */
  shutDown(): void {
    if (this.#state !== "open") return;
    this.#state = "announced";
    this.#goAway(MAX_WINDOW, ERROR.none, "");
    this.ping(() => this.#state === "announced" && this.#leave());
    for (const call of this.#calls.values()) {
      if (call.isStreaming)
        call.abort({
          code: STATUS.unavailable,
          details: "the connection is closing; connect again",
        });
    }
    if (!this.#reader.hasPreface) this.#leave();
  }

  /** Checks all times. Call it every second. */
  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    this.#controlFrames = 0;
    if (this.#state === "ended") this.socket.destroy();
    if (this.#state === "announced") this.#leave();
    if (!this.#reader.hasPreface && nowMs - this.#bornMs > ARRIVAL_MS) this.socket.destroy();
    this.#fullSinceMs = this.#output.isFull ? (this.#fullSinceMs ?? nowMs) : undefined;
    if (nowMs - (this.#fullSinceMs ?? nowMs) > ARRIVAL_MS) this.socket.destroy();
    for (const call of this.#calls.values()) this.#checkTime(call, nowMs - call.startedMs);
    if (this.#calls.size > 0) this.#activeMs = nowMs;
    else this.#output.release();
    const isOld = nowMs - this.#bornMs > this.#maxAgeMs;
    if (isOld || nowMs - this.#activeMs > MAX_IDLE_MS || this.account.mustLeave) this.shutDown();
  }

  #checkTime(call: Http2Stream, ageMs: number): void {
    if (ageMs > call.head.timeoutMs)
      call.abort({ code: STATUS.deadlineExceeded, details: "the deadline of the call has passed" });
    else if (call.isTransferring && ageMs > (this.#state === "leaving" ? LEAVE_MS : ARRIVAL_MS)) {
      this.reset(call.id, ERROR.cancel);
      call.cancel();
    }
  }

  #read(chunk: Buffer): void {
    if (this.socket.destroyed) return;
    try {
      this.#reader.read(chunk);
      if (this.account.mustLeave) this.shutDown();
    } catch (error) {
      if (!(error instanceof Http2Error)) throw error;
      if (this.#state === "ended") return;
      this.#goAway(this.#lastId, error.code, error.message);
      this.#end();
    }
  }

  readonly #receive = (
    type: number,
    flags: number,
    id: number,
    buffer: Buffer,
    from: number,
    end: number,
  ): void => {
    if (this.#state === "ended" || this.socket.destroyed) return;
    if (!this.#hasSettings && type !== FRAME.settings) throw wrong("SETTINGS must come first");
    if (type === FRAME.data) this.#data(flags, id, buffer, from, end);
    else if (type === FRAME.headers) this.#headers(flags, id, buffer, from, end);
    else if (type === FRAME.windowUpdate) this.#grow(id, buffer, from, end);
    else this.#control(type, flags, id, buffer.subarray(from, end));
  };

  #data(flags: number, id: number, buffer: Buffer, from: number, end: number): void {
    const length = end - from;
    this.#unacknowledged += length;
    if (this.#unacknowledged > CONNECTION_WINDOW / 2) {
      this.#updateWindow(0, this.#unacknowledged);
      this.#unacknowledged = 0;
    }
    const isLast = (flags & FLAG.endStream) !== 0;
    let [first, last] = [from, end];
    if ((flags & FLAG.padded) !== 0) {
      first += 1;
      last -= length > 0 ? buffer[from]! : 0;
      if (first > last) throw wrong("the padding is longer than the frame");
    }
    if (first === last && !isLast) this.#countControl();
    const call = this.#calls.get(id);
    if (call === undefined || call.isReceived) {
      this.#late(id, call);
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
  #late(id: number, call: Http2Stream | undefined): void {
    if (id === 0 || id > this.#lastId) throw wrong(`stream ${id} is not open`);
    this.#countControl();
    if (this.#reset.has(id)) return;
    this.reset(id, ERROR.streamClosed);
    call?.cancel();
  }

  #headers(flags: number, id: number, buffer: Buffer, from: number, end: number): void {
    if (id % 2 === 0) throw wrong(`a client cannot open stream ${id}`);
    this.account.spend(CALL_WORK);
    const isLast = (flags & FLAG.endStream) !== 0;
    if (id <= this.#lastId) {
      this.#trailers(id, buffer, from, end, isLast);
      return;
    }
    const head = this.#heads.read(buffer, from, end);
    // The client sends the call again, on another connection.
    if (this.#state === "leaving") return;
    this.#lastId = id;
    if (this.#calls.size + this.abandoned >= MAX_STREAMS) this.reset(id, ERROR.refusedStream);
    else if (head === undefined) this.reset(id, ERROR.protocol);
    else {
      const call = new Http2Stream(this, id, head, this.#nowMs);
      this.#calls.set(id, call);
      this.#callBytes += head.heldBytes;
      call.isReceived = isLast;
      this.#deliver(call, buffer, end, end);
    }
  }

  #trailers(id: number, buffer: Buffer, from: number, end: number, isLast: boolean): void {
    const fields = this.#heads.readFields(buffer, from, end);
    const call = this.#calls.get(id);
    if (call === undefined && !this.#reset.has(id))
      throw new Http2Error(ERROR.streamClosed, `stream ${id} is closed`);
    if (call === undefined || call.isReceived) this.#late(id, call);
    else if (isLast && fields !== undefined && areTrailers(fields)) {
      call.isReceived = true;
      this.#deliver(call, buffer, end, end);
    } else {
      this.reset(id, ERROR.protocol);
      call.cancel();
    }
  }

  #grow(id: number, buffer: Buffer, from: number, end: number): void {
    if (end - from !== 4) throw new Http2Error(ERROR.frameSize, "WINDOW_UPDATE must have 4 bytes");
    const bytes = readUint32(buffer, from) & MAX_WINDOW;
    const target = id === 0 ? this.sender : this.#calls.get(id);
    if (target === undefined) {
      if (id > this.#lastId) throw wrong(`stream ${id} is not open`);
      return;
    }
    if (bytes > 0 && target.window + bytes <= MAX_WINDOW) {
      const wasEmpty = target.window <= 0;
      target.window += bytes;
      // A client may send many small updates, so each looks only at the streams that it can help.
      if (target instanceof Http2Stream) this.sender.resume(target);
      else if (wasEmpty) this.sender.continue();
      return;
    }
    const code = bytes === 0 ? ERROR.protocol : ERROR.flowControl;
    if (!(target instanceof Http2Stream))
      throw new Http2Error(code, `a window cannot grow by ${bytes}`);
    this.reset(id, code);
    target.cancel();
  }

  #control(type: number, flags: number, id: number, payload: Buffer): void {
    this.#countControl();
    if (type > FRAME.continuation) return;
    if (type === FRAME.pushPromise) throw wrong("a client cannot send PUSH_PROMISE");
    const isOfStream = type === FRAME.priority || type === FRAME.reset;
    if (isOfStream === (id === 0)) throw wrong(`a frame of type ${type} on stream ${id}`);
    const isAck = (flags & FLAG.ack) !== 0;
    const { length } = payload;
    const size = SIZES[type];
    if (size !== undefined && length !== size)
      throw new Http2Error(ERROR.frameSize, `a frame of type ${type} must have ${size} bytes`);
    if (type === FRAME.priority && dependsOn(payload, 0, id))
      throw wrong("a stream depends on itself");
    if (type === FRAME.reset) {
      if (id > this.#lastId) throw wrong(`stream ${id} is not open`);
      this.#calls.get(id)?.cancel();
    } else if (type === FRAME.settings) this.#settings(payload, isAck);
    else if (type === FRAME.ping && isAck) this.#pings.shift()?.();
    else if (type === FRAME.ping) {
      this.#output.frame(FRAME.ping, FLAG.ack, 0, length);
      this.#output.bytes(payload);
    }
  }

  #settings(payload: Buffer, isAck: boolean): void {
    if (isAck && payload.length > 0)
      throw new Http2Error(ERROR.frameSize, "an acknowledgement of SETTINGS must be empty");
    if (isAck) return;
    this.#hasSettings = true;
    const window = readInitialWindow(payload) ?? this.sender.initialWindow;
    const more = window - this.sender.initialWindow;
    this.sender.initialWindow = window;
    for (const call of this.#calls.values()) {
      call.window += more;
      if (call.window > MAX_WINDOW)
        throw new Http2Error(ERROR.flowControl, "a window is too large");
    }
    this.#output.frame(FRAME.settings, FLAG.ack, 0, 0);
    if (more > 0) this.sender.continue();
  }

  #countControl(): void {
    this.#controlFrames += 1;
    if (this.#controlFrames > MAX_CONTROL_FRAMES)
      throw new Http2Error(ERROR.enhanceYourCalm, "too many frames that do nothing");
  }

  #updateWindow(id: number, bytes: number): void {
    this.#output.frame(FRAME.windowUpdate, 0, id, 4);
    this.#output.uint32(bytes);
  }

  #goAway(lastId: number, code: number, reason: string): void {
    this.#output.frame(FRAME.goAway, 0, 0, 8 + reason.length);
    this.#output.uint32(lastId);
    this.#output.uint32(code);
    this.#output.bytes(Buffer.from(reason, "latin1"));
  }

  /** Accepts no more calls. The connection ends after the last one. */
  #leave(): void {
    this.#state = "leaving";
    this.#goAway(this.#lastId, ERROR.none, "");
    if (this.#calls.size === 0) this.#end();
  }

  #end(): void {
    this.#state = "ended";
    this.#output.flush();
    this.socket.end();
  }
}

const wrong = (reason: string) => new Http2Error(ERROR.protocol, reason);
