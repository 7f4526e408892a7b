// The life of one HTTP/2 connection: its settings, its timeouts and its end. It hands each frame to its receiver.

import type { Socket } from "node:net";
import type { TickTimers } from "tidegate-control/base";
import { ARRIVAL_MS, type Connection, type Protocol } from "../connection.ts";
import type { Http2Stream } from "./call.ts";
import { ControlFrames, checkControlFrame } from "./control-frames.ts";
import { FrameReader, type FrameSink } from "./frame-reader.ts";
import { ERROR, FLAG, FRAME, Http2Error, MAX_WINDOW, protocolError } from "./frames.ts";
import { FrameOutput } from "./output.ts";
import { CONNECTION_WINDOW, INITIAL_SETTINGS, readInitialWindow } from "./settings.ts";
import { STATUS } from "./status.ts";
import { type StreamHandlers, Streams } from "./streams.ts";

/** In a shutdown, the client has this long to send its requests and to read the answers. */
const LEAVE_MS = 1_000;
/** Streams outlast the age of their connection by this factor, because Envoy takes seconds to replace one. */
const STREAM_AGE_FACTOR = 60;

/** The parts that all connections of a server share. */
export interface Shared extends StreamHandlers {
  readonly timers: TickTimers;
}

export class Http2Connection implements Protocol {
  readonly #socket: Socket;
  readonly #connection: Connection;
  readonly #output: FrameOutput;
  readonly #reader: FrameReader;
  readonly #control: ControlFrames;
  readonly #streams: Streams;
  readonly #bornMs: number;
  #announcedMs: number | undefined;
  #isShuttingDown = false;
  #fullSinceMs: number | undefined;
  #hasSettings = false;
  /** "announced": new calls are still accepted, because the client may not have received GOAWAY yet. */
  #state: "open" | "announced" | "leaving" | "ended" = "open";

  constructor(connection: Connection, shared: Shared) {
    const { socket } = connection;
    this.#socket = socket;
    this.#connection = connection;
    this.#bornMs = shared.timers.now();
    this.#output = new FrameOutput(connection, shared.timers);
    this.#control = new ControlFrames(this.#output);
    this.#streams = new Streams(connection, this.#output, this.#control, shared);
    this.#reader = new FrameReader(this.#receive);
    connection.protocol = this;
    socket.on("data", (chunk: Buffer) => this.#read(chunk));
    socket.on("drain", () => {
      this.#output.drained();
      this.#streams.sender.continue();
    });
    // "close" follows.
    socket.on("error", () => undefined);
    socket.on("close", () => this.release());
    this.#output.frame(FRAME.settings, 0, 0, INITIAL_SETTINGS.length);
    this.#output.bytes(INITIAL_SETTINGS);
    this.#control.updateWindow(0, CONNECTION_WINDOW);
  }

  get heldBytes(): number {
    const buffers = this.#reader.heldBytes + this.#output.heldBytes;
    return buffers + this.#streams.heldBytes + this.#control.heldBytes;
  }

  release(): void {
    this.#state = "ended";
    for (const call of this.#streams.calls.values()) call.cancel();
  }

  /** Lets calls in flight finish, and ends streams. No call is lost: GOAWAY names the last one that is answered. */
  shutDown(): void {
    if (this.#isShuttingDown || this.#state === "ended") return;
    this.#isShuttingDown = true;
    this.#announce();
    for (const call of this.#streams.calls.values()) {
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
    this.#control.startSecond();
    if (this.#state === "ended") this.#socket.destroy();
    if (this.#state === "announced") {
      this.#announcedMs ??= nowMs;
      if (nowMs - this.#announcedMs >= this.#graceMs) this.#leave();
    }
    if (!this.#reader.hasPreface && nowMs - this.#bornMs > ARRIVAL_MS) this.#socket.destroy();
    this.#fullSinceMs = this.#output.isFull ? (this.#fullSinceMs ?? nowMs) : undefined;
    if (nowMs - (this.#fullSinceMs ?? nowMs) > ARRIVAL_MS) this.#socket.destroy();
    for (const call of this.#streams.calls.values()) this.#checkTime(call, nowMs);
    if (this.#streams.calls.size === 0) this.#output.release();
    const { isOld, maxAgeMs, mustClose } = this.#connection;
    if (mustClose || nowMs - this.#bornMs > STREAM_AGE_FACTOR * maxAgeMs) this.shutDown();
    else if (isOld) this.#announce();
  }

  /** How long the connection waits for its client. */
  get #graceMs(): number {
    return this.#isShuttingDown ? LEAVE_MS : ARRIVAL_MS;
  }

  #checkTime(call: Http2Stream, nowMs: number): void {
    call.firstTickMs ??= nowMs;
    const ageMs = nowMs - call.firstTickMs;
    if (ageMs >= call.head.timeoutMs)
      call.abort({ code: STATUS.deadlineExceeded, details: "the deadline of the call has passed" });
    else if (call.isTransferring && ageMs >= this.#graceMs)
      this.#streams.reset(call.id, ERROR.cancel);
  }

  #read(chunk: Buffer): void {
    if (this.#socket.destroyed) return;
    try {
      this.#reader.read(chunk);
      if (this.#connection.mustClose) this.shutDown();
    } catch (error) {
      if (!(error instanceof Http2Error)) throw error;
      if (this.#state === "ended") return;
      this.#control.goAway(this.#streams.lastId, error.code, error.message);
      this.#end();
    }
  }

  readonly #receive: FrameSink = (type, flags, id, buffer, from, end) => {
    if (this.#state === "ended" || this.#socket.destroyed) return;
    if (!this.#hasSettings && type !== FRAME.settings)
      throw protocolError("SETTINGS must come first");
    if (type === FRAME.data) this.#streams.receiveData(flags, id, buffer, from, end);
    else if (type === FRAME.headers) this.#streams.receiveHeaders(flags, id, buffer, from, end);
    else if (type === FRAME.windowUpdate) this.#streams.receiveWindowUpdate(id, buffer, from, end);
    else this.#receiveControl(type, flags, id, buffer.subarray(from, end));
  };

  #receiveControl(type: number, flags: number, id: number, payload: Buffer): void {
    this.#control.count();
    if (type > FRAME.continuation) return;
    checkControlFrame(type, id, payload);
    const isAck = (flags & FLAG.ack) !== 0;
    if (type === FRAME.reset) this.#streams.receiveReset(id);
    else if (type === FRAME.settings) this.#settings(payload, isAck);
    else if (type === FRAME.ping) this.#control.receivePing(payload, isAck);
  }

  #settings(payload: Buffer, isAck: boolean): void {
    if (isAck && payload.length > 0)
      throw new Http2Error(ERROR.frameSize, "an acknowledgement of SETTINGS must be empty");
    if (isAck) return;
    this.#hasSettings = true;
    const { sender } = this.#streams;
    const window = readInitialWindow(payload) ?? sender.initialWindow;
    const more = window - sender.initialWindow;
    sender.initialWindow = window;
    for (const call of this.#streams.calls.values()) {
      call.window += more;
      if (call.window > MAX_WINDOW)
        throw new Http2Error(ERROR.flowControl, "a window is too large");
    }
    this.#output.frame(FRAME.settings, FLAG.ack, 0, 0);
    if (more > 0) sender.continue();
  }

  /** Asks the client to send new calls on another connection. Open calls and streams go on. */
  #announce(): void {
    if (this.#state !== "open") return;
    this.#state = "announced";
    this.#control.goAway(MAX_WINDOW, ERROR.none, "");
    this.#control.ping(() => this.#state === "announced" && this.#leave());
  }

  /** Accepts no more calls. The connection ends after the last one. */
  #leave(): void {
    this.#state = "leaving";
    this.#control.goAway(this.#streams.lastId, ERROR.none, "");
    this.#streams.close(() => this.#state === "leaving" && this.#end());
  }

  #end(): void {
    this.#state = "ended";
    this.#output.flush();
    this.#socket.end();
  }
}
