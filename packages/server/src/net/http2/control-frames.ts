// The frames of a connection that carry no call: their rules, their rate, and pings.

import { PIECE_BYTES } from "../connection.ts";
import { dependsOn } from "./frame-reader.ts";
import { ERROR, FLAG, FRAME, Http2Error, protocolError } from "./frames.ts";
import type { FrameOutput } from "./output.ts";

/** Frames in one second that cost the client nothing, such as PING, SETTINGS, RST_STREAM and empty DATA. */
const MAX_CONTROL_FRAMES = 10_000;
/** The sizes of payloads that have only one. */
const SIZES: Readonly<Record<number, number>> = {
  [FRAME.priority]: 5,
  [FRAME.reset]: 4,
  [FRAME.ping]: 8,
};
const PING = Buffer.alloc(8);

/** @throws Http2Error if a frame is on the wrong stream, or has the wrong size. */
export function checkControlFrame(type: number, id: number, payload: Buffer): void {
  if (type === FRAME.pushPromise) throw protocolError("a client cannot send PUSH_PROMISE");
  const isOfStream = type === FRAME.priority || type === FRAME.reset;
  if (isOfStream === (id === 0)) throw protocolError(`a frame of type ${type} on stream ${id}`);
  const size = SIZES[type];
  if (size !== undefined && payload.length !== size)
    throw new Http2Error(ERROR.frameSize, `a frame of type ${type} must have ${size} bytes`);
  if (type === FRAME.priority && dependsOn(payload, 0, id))
    throw protocolError("a stream depends on itself");
}

export class ControlFrames {
  readonly #output: FrameOutput;
  /** Callbacks for the answers to pings, in the order of the pings. */
  readonly #pings: (() => void)[] = [];
  #inThisSecond = 0;

  constructor(output: FrameOutput) {
    this.#output = output;
  }

  get heldBytes(): number {
    return this.#pings.length * PIECE_BYTES;
  }

  /** Counts a frame of the client. @throws Http2Error if it sends too many. */
  count(): void {
    this.#inThisSecond += 1;
    if (this.#inThisSecond > MAX_CONTROL_FRAMES)
      throw new Http2Error(ERROR.enhanceYourCalm, "too many frames that do nothing");
  }

  startSecond(): void {
    this.#inThisSecond = 0;
  }

  ping(answered: () => void): void {
    this.#pings.push(answered);
    this.#output.frame(FRAME.ping, 0, 0, PING.length);
    this.#output.bytes(PING);
  }

  receivePing(payload: Buffer, isAck: boolean): void {
    if (isAck) this.#pings.shift()?.();
    else {
      this.#output.frame(FRAME.ping, FLAG.ack, 0, payload.length);
      this.#output.bytes(payload);
    }
  }

  updateWindow(id: number, bytes: number): void {
    this.#output.frame(FRAME.windowUpdate, 0, id, 4);
    this.#output.uint32(bytes);
  }

  goAway(lastId: number, code: number, reason: string): void {
    this.#output.frame(FRAME.goAway, 0, 0, 8 + reason.length);
    this.#output.uint32(lastId);
    this.#output.uint32(code);
    this.#output.bytes(Buffer.from(reason, "latin1"));
  }

  reset(id: number, code: number): void {
    this.#output.frame(FRAME.reset, 0, id, 4);
    this.#output.uint32(code);
  }
}
