// One call of gRPC on one stream: joins frames to messages, passes them to the handler, and sends its answers.

import type { Socket } from "node:net";
import { gunzipSync } from "node:zlib";
import { CALL_COST, type Connection, PIECE_BYTES } from "../connection.ts";
import { ERROR } from "./frames.ts";
import { type HeaderField, literal } from "./hpack.ts";
import { PREFIX_BYTES, prefixed } from "./message-prefix.ts";
import type { ServerCall, StreamHandler } from "./method.ts";
import type { RequestHead } from "./request-head.ts";
import type { Outgoing, Sender } from "./sender.ts";
import { type CallStatus, encodeTrailers, OK, RESPONSE_HEADERS, STATUS } from "./status.ts";

/** The connection of a call. */
export interface CallOwner {
  readonly socket: Socket;
  readonly connection: Connection;
  readonly sender: Sender;
  /** Identifies the caller. Returns the status of the call if that fails. */
  readonly authenticate: (call: ServerCall) => CallStatus | undefined;
  /** Handlers that still work for calls that are over. */
  abandoned: number;
  /** Counts bytes that a call keeps. */
  hold(bytes: number): void;
  /** Sends WINDOW_UPDATE if the call needs it. */
  acknowledge(call: Http2Stream): void;
  /** Sends RST_STREAM, and cancels the call unless it is over. */
  reset(id: number, code: number): void;
  /** Sends a PING. `answered` runs when the client has answered it. */
  ping(answered: () => void): void;
  /** Removes the call. */
  over(call: Http2Stream): void;
}

/** The largest message, compressed or not. */
const MAX_MESSAGE = 4_194_304;
/** A compressed message may grow by this factor. Otherwise a small one could occupy the server for long. */
const MAX_GROWTH = 100;
const SMALL_MESSAGE = 65_536;
/** The largest message of a public method, and the largest that is collected before its caller is known. */
const MAX_PUBLIC_MESSAGE = 4_096;
const NOTHING: Buffer = Buffer.alloc(0);
const NOT_GRPC = Buffer.from(
  "This port serves gRPC: send POST with content-type application/grpc.\n",
);
const NOT_GRPC_HEADERS = Buffer.concat([
  literal(":status", "415"),
  literal("content-type", "text/plain"),
]);
const NOT_GRPC_TRAILERS = encodeTrailers({ code: STATUS.unimplemented, details: "not gRPC" });

export class Http2Stream implements ServerCall, Outgoing {
  readonly id: number;
  readonly head: RequestHead;
  window: number;
  waiting: Buffer[] = [];
  offset = 0;
  trailers: Buffer | undefined;
  /** Whether the client has sent its last frame. */
  isReceived = false;
  isOver = false;
  /** Bytes received since the last WINDOW_UPDATE. */
  unacknowledged = 0;
  /** Messages that the handler still works on. */
  pending = 0;
  /** Time of the first tick after its start. So the call is at least as old as this. */
  firstTickMs: number | undefined = undefined;
  readonly #owner: CallOwner;
  #handler: StreamHandler | undefined;
  /** Runs when no message waits for the client's window. */
  #onSent: (() => void) | undefined;
  #isStarted = false;
  #isRunning = false;
  #hasHeaders = false;
  #bodyBytes = 0;
  /** Received bytes that are not a whole message yet. */
  #partial = NOTHING;
  #length = 0;

  constructor(owner: CallOwner, id: number, head: RequestHead) {
    this.#owner = owner;
    this.id = id;
    this.head = head;
    this.window = owner.sender.initialWindow;
  }

  get metadata(): readonly HeaderField[] {
    return this.head.fields;
  }

  get socket(): Socket {
    return this.#owner.socket;
  }

  get isStreaming(): boolean {
    return this.#handler !== undefined;
  }

  /** Whether the call waits for the client: for the rest of the request, or to read the answer. */
  get isTransferring(): boolean {
    return this.trailers !== undefined || (!this.isStreaming && !this.#isRunning);
  }

  /** Receives a part of the body, at first an empty one: then the handler of a streaming call opens. */
  receive(buffer: Buffer, from: number, end: number): void {
    if (!this.#isStarted) this.#start();
    if (!this.#isReading || (from === end && !this.isReceived)) return;
    this.#bodyBytes += end - from;
    if (this.isReceived && !this.#isBodyComplete()) return;
    const { method, notGrpc } = this.head;
    if (notGrpc) {
      if (this.isReceived) this.#explainPort();
      return;
    }
    if (this.isReceived && this.#length === 0 && method?.kind === "unary") {
      // Nearly every call: one frame with one message, which needs no copy.
      const size = end - from - PREFIX_BYTES;
      if (size >= 0 && buffer[from] === 0 && buffer.readUInt32BE(from + 1) === size) {
        this.#isRunning = true;
        method.handle(buffer.subarray(from + PREFIX_BYTES, end), this);
        return;
      }
    }
    this.#append(buffer, from, end);
    this.#readMessages();
    if (this.isReceived) this.#ended();
  }

  #start(): void {
    const { method, rejection, notGrpc } = this.head;
    this.#isStarted = true;
    if (rejection !== undefined) this.end(rejection);
    else if (!notGrpc && method?.kind === "stream") {
      // A client may watch the health for long before its first call.
      if (method.isPublic && this.head.authorization !== undefined) this.#owner.authenticate(this);
      this.#handler = method.open(this);
    }
  }

  /** The client has sent its last frame. It may be the headers. */
  #ended(): void {
    if (this.#handler !== undefined) this.#handler.ended?.();
    else if (!this.#isRunning)
      this.end({ code: STATUS.unimplemented, details: "a unary call must have one message" });
  }

  send(message: Buffer): void {
    if (this.isOver || this.trailers !== undefined) return;
    if (!this.#hasHeaders) this.#owner.sender.block(this.id, RESPONSE_HEADERS, false);
    this.#hasHeaders = true;
    this.#owner.sender.data(this, prefixed(message));
  }

  confirm(received: () => void): void {
    const earlier = this.#onSent;
    this.#onSent = () => {
      earlier?.();
      this.#owner.ping(() => this.isOver || received());
    };
    if (this.waiting.length === 0) this.sent();
  }

  reply(message: Buffer): void {
    if (!this.#settle()) return;
    this.#hasHeaders = true;
    if (this.#owner.sender.unary(this, message)) this.#finish();
  }

  end(status?: CallStatus): void {
    if (!this.#settle() || this.trailers !== undefined) return;
    this.#endWith(status === undefined ? OK : encodeTrailers(status));
  }

  /** Ends the call with an error, though its handler may still work. */
  abort(status: CallStatus): void {
    if (!this.isOver && this.trailers === undefined) this.#endWith(encodeTrailers(status));
  }

  /** Ends the call without an answer. */
  cancel(): void {
    if (this.isOver) return;
    this.#owner.sender.drop(this);
    this.isReceived = true;
    this.#finish();
  }

  sent(): void {
    if (this.trailers !== undefined) this.#finish();
    this.#onSent?.();
    this.#onSent = undefined;
  }

  /** Returns whether the handler may still answer. */
  #settle(): boolean {
    if (this.isOver && this.#isRunning) this.#owner.abandoned -= 1;
    this.#isRunning = false;
    return !this.isOver;
  }

  #endWith(trailers: Buffer): void {
    const { sender } = this.#owner;
    if (this.#hasHeaders) {
      if (sender.trailers(this, trailers)) this.#finish();
      return;
    }
    sender.block(this.id, Buffer.concat([RESPONSE_HEADERS, trailers]), true);
    this.#finish();
  }

  /** Answers a request that is not gRPC, such as that of a browser. */
  #explainPort(): void {
    const { sender } = this.#owner;
    sender.block(this.id, NOT_GRPC_HEADERS, false);
    sender.data(this, NOT_GRPC);
    if (sender.trailers(this, NOT_GRPC_TRAILERS)) this.#finish();
  }

  #finish(): void {
    if (this.isOver) return;
    this.isOver = true;
    if (this.#isRunning) this.#owner.abandoned += 1;
    this.#keep(NOTHING);
    // The client need not send the rest.
    if (!this.isReceived) this.#owner.reset(this.id, ERROR.none);
    this.#owner.over(this);
    this.#handler?.closed?.();
  }

  /** Resets the stream if the body has not the length that its headers state. */
  #isBodyComplete(): boolean {
    const { bodyBytes } = this.head;
    if (bodyBytes === undefined || bodyBytes === this.#bodyBytes) return true;
    this.#owner.reset(this.id, ERROR.protocol);
    return false;
  }

  #append(buffer: Buffer, from: number, end: number): void {
    const needed = this.#length + end - from;
    if (needed > this.#partial.length) {
      const grown = Buffer.allocUnsafeSlow(Math.max(needed, this.#partial.length * 2));
      this.#partial.copy(grown, 0, 0, this.#length);
      this.#keep(grown);
    }
    buffer.copy(this.#partial, this.#length, from, end);
    this.#length = needed;
  }

  #keep(partial: Buffer): void {
    if (partial === this.#partial) return;
    const more = partial.length - this.#partial.length;
    this.#partial = partial;
    this.#owner.hold(more);
  }

  #readMessages(): void {
    const bytes = this.#partial;
    let at = 0;
    while (this.#isReading && this.#length - at >= PREFIX_BYTES) {
      const size = bytes.readUInt32BE(at + 1);
      const rejection = this.#findRejection(bytes[at]!, size);
      if (rejection !== undefined) {
        const fallback = rejection.code === STATUS.resourceExhausted && this.head.method?.fallback;
        if (fallback) this.reply(fallback(rejection.details));
        else this.end(rejection);
        return;
      }
      const end = at + PREFIX_BYTES + size;
      if (end > this.#length) break;
      if (this.#handler === undefined && !(this.isReceived && end === this.#length)) break;
      const message = this.#inflated(bytes[at]!, bytes.subarray(at + PREFIX_BYTES, end));
      at = end;
      this.#owner.connection.addCost(CALL_COST);
      if (message !== undefined) this.#deliver(message);
    }
    if (this.isOver || at === 0) return;
    bytes.copyWithin(0, at, this.#length);
    this.#length -= at;
    if (this.#length === 0) this.#keep(NOTHING);
  }

  get #isReading(): boolean {
    return !this.isOver && this.trailers === undefined && !this.socket.destroyed;
  }

  get #maxBytes(): number {
    return this.head.method?.isPublic ? MAX_PUBLIC_MESSAGE : MAX_MESSAGE;
  }

  /** Decides by the prefix of a message whether to collect and decompress it. */
  #findRejection(flag: number, size: number): CallStatus | undefined {
    if (size > this.#maxBytes) {
      const details = `a message must have at most ${this.#maxBytes} bytes, got ${size}`;
      return { code: STATUS.resourceExhausted, details };
    }
    const isCheap = this.head.method?.isPublic || (flag === 0 && size <= MAX_PUBLIC_MESSAGE);
    const rejection = isCheap ? undefined : this.#owner.authenticate(this);
    if (rejection !== undefined) this.head.method?.rejected?.(rejection.details);
    return rejection;
  }

  #deliver(message: Buffer): void {
    const { method } = this.head;
    if (method?.kind === "unary") {
      this.#isRunning = true;
      method.handle(message, this);
      return;
    }
    const handled = this.#handler?.message(message);
    if (handled === undefined) return;
    const bytes = message.length + PIECE_BYTES;
    this.pending += 1;
    this.#owner.hold(bytes);
    void handled.then(() => {
      this.pending -= 1;
      this.#owner.hold(-bytes);
      this.#owner.acknowledge(this);
    });
  }

  /** Returns the message, decompressed if necessary. Ends the call if that fails. */
  #inflated(flag: number, message: Buffer): Buffer | undefined {
    if (flag === 0) return message;
    if (flag !== 1 || !this.head.gzip) {
      this.end({
        code: STATUS.internal,
        details: "a compressed message needs grpc-encoding: gzip",
      });
      return undefined;
    }
    const grown = SMALL_MESSAGE + MAX_GROWTH * message.length;
    try {
      return gunzipSync(message, { maxOutputLength: Math.min(this.#maxBytes, grown) });
    } catch {
      const details = "the message is not valid gzip, or too large without compression";
      this.end({ code: STATUS.invalidArgument, details });
      return undefined;
    }
  }
}
