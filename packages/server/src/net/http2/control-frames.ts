// The frames of a connection that carry no request or response (RFC 9113, section 6): sends them, checks those of the
// client, and limits their rate.

import { PIECE_BYTES } from "../connection.ts";
import {
  CONNECTION_ID,
  checkPriority,
  ERROR,
  FLAG,
  FRAME,
  Http2Error,
  PRIORITY_BYTES,
  protocolError,
} from "./frames.ts";
import type { FrameOutput } from "./output.ts";

/** Overhead frames make the server work without advancing a call: PING, SETTINGS, RST_STREAM, empty DATA and so on. */
const MAX_OVERHEAD_FRAMES_PER_SECOND = 10_000;

const UINT32_BYTES = 4;
const PING_PAYLOAD = Buffer.alloc(8);
const FIXED_PAYLOAD_BYTES: Readonly<Record<number, number>> = {
  [FRAME.priority]: PRIORITY_BYTES,
  [FRAME.reset]: UINT32_BYTES,
  [FRAME.ping]: PING_PAYLOAD.length,
};

/** @throws Http2Error if a frame is on the wrong stream, or has the wrong size. */
export function checkControlFrame(type: number, id: number, payload: Buffer): void {
  if (type === FRAME.pushPromise) throw protocolError("a client cannot send PUSH_PROMISE");

  const needsStream = type === FRAME.priority || type === FRAME.reset;
  const hasStream = id !== CONNECTION_ID;
  if (needsStream !== hasStream) throw protocolError(`a frame of type ${type} on stream ${id}`);

  const size = FIXED_PAYLOAD_BYTES[type];
  if (size !== undefined && payload.length !== size) {
    throw new Http2Error(ERROR.frameSize, `a frame of type ${type} must have ${size} bytes`);
  }
  if (type === FRAME.priority) checkPriority(payload, 0, id);
}

export class ControlFrames {
  readonly #output: FrameOutput;
  /** A callback for each unacknowledged ping, oldest first. */
  readonly #pings: (() => void)[] = [];
  #overheadFrames = 0;

  constructor(output: FrameOutput) {
    this.#output = output;
  }

  get heldBytes(): number {
    return this.#pings.length * PIECE_BYTES;
  }

  /** @throws Http2Error if the client has sent too many since `startSecond`. */
  countOverheadFrame(): void {
    this.#overheadFrames += 1;
    if (this.#overheadFrames > MAX_OVERHEAD_FRAMES_PER_SECOND) {
      throw new Http2Error(ERROR.enhanceYourCalm, "too many frames that do nothing");
    }
  }

  startSecond(): void {
    this.#overheadFrames = 0;
  }

  ping(onAck: () => void): void {
    this.#pings.push(onAck);
    this.#output.writeFrame(FRAME.ping, 0, CONNECTION_ID, PING_PAYLOAD);
  }

  receivePingAck(): void {
    const onAck = this.#pings.shift();
    onAck?.();
  }

  acknowledgePing(payload: Buffer): void {
    this.#output.writeFrame(FRAME.ping, FLAG.ack, CONNECTION_ID, payload);
  }

  updateWindow(id: number, increment: number): void {
    this.#output.startFrame(FRAME.windowUpdate, 0, id, UINT32_BYTES);
    this.#output.writeUint32(increment);
  }

  goAway(lastId: number, code: number, reason: string): void {
    this.#output.startFrame(FRAME.goAway, 0, CONNECTION_ID, 2 * UINT32_BYTES + reason.length);
    this.#output.writeUint32(lastId);
    this.#output.writeUint32(code);
    this.#output.writeBytes(Buffer.from(reason, "latin1"));
  }

  reset(id: number, code: number): void {
    this.#output.startFrame(FRAME.reset, 0, id, UINT32_BYTES);
    this.#output.writeUint32(code);
  }
}
