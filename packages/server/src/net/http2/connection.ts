// The life of one HTTP/2 connection: its settings, its timeouts and its end. It hands each frame to its receiver.
//
// A graceful close sends GOAWAY twice, so that no call is lost (RFC 9113, section 6.8):
//
//   open -> announced   #announceClose    the first GOAWAY asks the client to use another connection
//        -> finishing   #refuseNewCalls   a round trip later, the second names the last stream that gets a response
//        -> ended       #endSocket        the last call has closed
//
// An old connection closes like this, and lets its streaming calls go on. A shutdown takes the same steps, but ends
// the streaming calls and waits less. It begins if the server stops, if the connection is very old, or if the client
// has used up its allowance: the time and the input that it gets before it authenticates.
//
// From any state, a protocol error or the loss of the socket leads straight to "ended".

import type { Socket } from "node:net";
import type { TickTimers } from "tidegate-control/base";
import { ARRIVAL_MS, type Connection, type Protocol } from "../connection.ts";
import { ControlFrames, checkControlFrame } from "./control-frames.ts";
import { FrameReader, type FrameSink } from "./frame-reader.ts";
import {
  CONNECTION_ID,
  ERROR,
  FLAG,
  FRAME,
  Http2Error,
  hasFlag,
  MAX_STREAM_ID,
  NO_BYTES,
  protocolError,
} from "./frames.ts";
import { FrameOutput } from "./output.ts";
import { CONNECTION_WINDOW, INITIAL_SETTINGS, readInitialWindow } from "./settings.ts";
import { STATUS } from "./status.ts";
import { type StreamHandlers, Streams } from "./streams.ts";

/** In a shutdown, the client has this long to send its requests and to read the responses. */
const SHUTDOWN_GRACE_MS = 1_000;
/** Streaming calls may outlast the maximum age of a connection by this factor: Envoy takes seconds to replace one. */
const STREAM_AGE_FACTOR = 60;

/** The dependencies that all connections of a server share. */
export interface ConnectionDependencies extends StreamHandlers {
  readonly timers: TickTimers;
}

type State =
  | "open"
  /** The first GOAWAY is sent. New calls are still accepted, because the client may not have received it yet. */
  | "announced"
  /** The second GOAWAY is sent. The connection ends after its last call. */
  | "finishing"
  | "ended";

export class Http2Connection implements Protocol {
  readonly #socket: Socket;
  readonly #connection: Connection;
  readonly #output: FrameOutput;
  readonly #reader: FrameReader;
  readonly #control: ControlFrames;
  readonly #streams: Streams;
  readonly #openedMs: number;

  #state: State = "open";
  /** A connection that closes only for its age keeps its streaming calls, and is more patient with its client. */
  #isShuttingDown = false;
  #hasClientSettings = false;
  /** The first tick in the state "announced". */
  #announcedMs: number | undefined;
  /** The first tick since which the client has been reading too slowly. */
  #outputFullSinceMs: number | undefined;

  constructor(connection: Connection, dependencies: ConnectionDependencies) {
    const { socket } = connection;
    this.#socket = socket;
    this.#connection = connection;
    this.#openedMs = dependencies.timers.now();
    this.#output = new FrameOutput(connection, dependencies.timers);
    this.#control = new ControlFrames(this.#output);
    this.#streams = new Streams(connection, this.#output, this.#control, dependencies);
    this.#reader = new FrameReader(this.#receiveFrame);
    connection.protocol = this;

    socket.on("data", (chunk: Buffer) => this.#read(chunk));
    socket.on("drain", () => {
      this.#output.drained();
      this.#streams.sender.resumeAll();
    });
    // An error needs no handling, because "close" follows it.
    socket.on("error", () => undefined);
    socket.on("close", () => this.release());

    this.#output.writeFrame(FRAME.settings, 0, CONNECTION_ID, INITIAL_SETTINGS);
    this.#control.updateWindow(CONNECTION_ID, CONNECTION_WINDOW);
  }

  get heldBytes(): number {
    const buffers = this.#reader.heldBytes + this.#output.heldBytes;
    return buffers + this.#streams.heldBytes + this.#control.heldBytes;
  }

  /** Frees the calls once the socket is closed or destroyed. */
  release(): void {
    this.#state = "ended";
    for (const call of this.#streams.openCalls) call.closeAtOnce();
  }

  /** Closes gracefully: unary calls in flight finish, and streaming calls end with UNAVAILABLE. */
  shutDown(): void {
    if (this.#isShuttingDown || this.#state === "ended") return;
    this.#isShuttingDown = true;
    this.#announceClose();

    for (const call of this.#streams.openCalls) {
      if (!call.isStreaming) continue;
      call.endWithoutHandler({
        code: STATUS.unavailable,
        details: "the connection is closing; connect again",
      });
    }
    // A client that has not begun HTTP/2 has no calls in flight, so there is no round trip to wait for.
    if (!this.#reader.hasPreface) this.#refuseNewCalls();
  }

  /** Enforces all timeouts. Call it every second. */
  tick(nowMs: number): void {
    this.#control.startSecond();
    this.#advanceStalledClose(nowMs);
    this.#destroyIfStalled(nowMs);

    for (const call of this.#streams.openCalls) call.checkTimeouts(nowMs, this.#graceMs);
    if (this.#streams.isIdle) this.#output.release();

    this.#beginCloseIfDue(nowMs);
  }

  #beginCloseIfDue(nowMs: number): void {
    const { isOld, maxAgeMs } = this.#connection;
    const isTooOldForStreams = nowMs - this.#openedMs > STREAM_AGE_FACTOR * maxAgeMs;
    const isOverAllowance = this.#connection.checkAllowance() === "exceeded";

    if (isOverAllowance || isTooOldForStreams) this.shutDown();
    else if (isOld) this.#announceClose();
  }

  /** How long the connection waits for its client. */
  get #graceMs(): number {
    return this.#isShuttingDown ? SHUTDOWN_GRACE_MS : ARRIVAL_MS;
  }

  /** Continues a close if the client does not acknowledge the ping, or does not close its side. */
  #advanceStalledClose(nowMs: number): void {
    if (this.#state === "ended") {
      this.#socket.destroy();
    } else if (this.#state === "announced") {
      this.#announcedMs ??= nowMs;
      if (nowMs - this.#announcedMs >= this.#graceMs) this.#refuseNewCalls();
    }
  }

  /** Drops a client that never starts HTTP/2, or has stopped reading. */
  #destroyIfStalled(nowMs: number): void {
    if (!this.#reader.hasPreface && nowMs - this.#openedMs > ARRIVAL_MS) this.#socket.destroy();

    if (this.#output.isFull) {
      this.#outputFullSinceMs ??= nowMs;
      if (nowMs - this.#outputFullSinceMs > ARRIVAL_MS) this.#socket.destroy();
    } else {
      this.#outputFullSinceMs = undefined;
    }
  }

  #read(chunk: Buffer): void {
    if (this.#socket.destroyed) return;
    try {
      this.#reader.read(chunk);
      if (this.#connection.checkAllowance() === "exceeded") this.shutDown();
    } catch (error) {
      if (!(error instanceof Http2Error)) throw error;
      if (this.#state === "ended") return;

      // A connection error (section 5.4.1).
      this.#control.goAway(this.#streams.lastId, error.code, error.message);
      this.#endSocket();
    }
  }

  readonly #receiveFrame: FrameSink = (type, flags, id, buffer, from, end) => {
    if (this.#state === "ended" || this.#socket.destroyed) return;
    if (!this.#hasClientSettings && type !== FRAME.settings) {
      throw protocolError("SETTINGS must come first");
    }

    if (type === FRAME.data) this.#streams.receiveData(flags, id, buffer, from, end);
    else if (type === FRAME.headers) this.#streams.receiveHeaders(flags, id, buffer, from, end);
    else if (type === FRAME.windowUpdate) this.#streams.receiveWindowUpdate(id, buffer, from, end);
    else this.#receiveControlFrame(type, flags, id, buffer.subarray(from, end));
  };

  #receiveControlFrame(type: number, flags: number, id: number, payload: Buffer): void {
    this.#control.countOverheadFrame();
    // Frames of unknown types must be ignored (section 4.1).
    if (type > FRAME.continuation) return;
    checkControlFrame(type, id, payload);

    // PRIORITY and the client's GOAWAY need no action.
    const isAck = hasFlag(flags, FLAG.ack);
    if (type === FRAME.reset) {
      this.#streams.receiveReset(id);
    } else if (type === FRAME.ping) {
      if (isAck) this.#control.receivePingAck();
      else this.#control.acknowledgePing(payload);
    } else if (type === FRAME.settings) {
      if (isAck) checkSettingsAck(payload);
      else this.#applySettings(payload);
    }
  }

  #applySettings(payload: Buffer): void {
    this.#hasClientSettings = true;
    const { sender } = this.#streams;
    const previousWindow = sender.initialWindow;
    const window = readInitialWindow(payload) ?? previousWindow;

    sender.setInitialWindow(window, this.#streams.openCalls);
    this.#output.writeFrame(FRAME.settings, FLAG.ack, CONNECTION_ID, NO_BYTES);
    if (window > previousWindow) sender.resumeAll();
  }

  #announceClose(): void {
    if (this.#state !== "open") return;

    this.#state = "announced";
    this.#control.goAway(MAX_STREAM_ID, ERROR.none, "");
    this.#control.ping(() => {
      if (this.#state === "announced") this.#refuseNewCalls();
    });
  }

  #refuseNewCalls(): void {
    this.#state = "finishing";
    this.#control.goAway(this.#streams.lastId, ERROR.none, "");
    this.#streams.stopAccepting(() => {
      if (this.#state === "finishing") this.#endSocket();
    });
  }

  #endSocket(): void {
    this.#state = "ended";
    this.#output.flush();
    this.#socket.end();
  }
}

function checkSettingsAck(payload: Buffer): void {
  if (payload.length > 0)
    throw new Http2Error(ERROR.frameSize, "an acknowledgement of SETTINGS must be empty");
}
