// One gRPC call on one HTTP/2 stream. It passes the request's messages to the method's handler, and sends the response.
//
// The two directions of a stream end independently (RFC 9113, section 5.1), so each has a state:
//
//   request    open -> ended
//   response   idle -> started -> flushing -> closed      (steps may be skipped)
//
// A unary method gets one message and replies once; a streaming method exchanges any number. A call ends in one of
// these ways, which all lead to #close:
//
//   method              caller       the client gets                       the stream closes
//   reply, end          handler      trailers with the status              when flow control has let them out
//   endWithoutHandler   connection   trailers with an error                likewise
//   closeAtOnce         connection   nothing: it is gone, or has a reset   at once
//
// All state is in one object, because each check over gRPC creates one.

import type { Socket } from "node:net";
import { CALL_COST, type Connection, PIECE_BYTES } from "../connection.ts";
import { ERROR, NO_BYTES } from "./frames.ts";
import type { HeaderField } from "./hpack.ts";
import { isSinglePlainMessage, PREFIX_BYTES, prefixed, UNCOMPRESSED } from "./message-prefix.ts";
import type { ServerCall, StreamHandler } from "./method.ts";
import type { RequestHead } from "./request-head.ts";
import { checkSize, decompress, MessageBuffer, SMALL_MESSAGE_BYTES } from "./request-messages.ts";
import type { Sender, SendingStream } from "./sender.ts";
import { STREAM_WINDOW } from "./settings.ts";
import {
  type CallStatus,
  encodeTrailers,
  NOT_GRPC_RESPONSE,
  OK_TRAILERS,
  RESPONSE_HEADERS,
  STATUS,
} from "./status.ts";

/** The connection, as its calls see it. */
export interface CallOwner {
  readonly connection: Connection;
  readonly sender: Sender;
  /** Identifies the caller. Returns the status of the call if that fails. */
  readonly authenticate: (call: ServerCall) => CallStatus | undefined;
  /** Adds to the memory of the connection. A negative number frees memory. */
  readonly addMemory: (bytes: number) => void;
  /** Adds to the number of unary handlers that still run although their stream has closed. */
  addAbandonedHandlers(change: 1 | -1): void;
  /** Sends WINDOW_UPDATE. */
  updateWindow(id: number, bytes: number): void;
  /** Sends RST_STREAM, and calls `closeAtOnce` on the call. */
  reset(id: number, code: number): void;
  /** Sends PING. The client acknowledges it after it has received all earlier frames. */
  ping(onAck: () => void): void;
  /** Forgets a call whose stream has closed. */
  remove(call: Http2Call): void;
}

type ResponseState =
  /** Nothing has been sent. */
  | "idle"
  /** The headers have been sent, and messages may follow. */
  | "started"
  /** The response is complete, but its end waits for flow control. */
  | "flushing"
  /** The trailers have been sent, or the stream was reset. */
  | "closed";

type UnaryHandlerState =
  /** It has not started, or has called `reply` or `end`. */
  | "inactive"
  | "running"
  /** It still runs, although the stream has closed. The owner counts such handlers. */
  | "abandoned";

export class Http2Call implements ServerCall, SendingStream {
  readonly id: number;
  readonly head: RequestHead;
  sendWindow: number;
  readonly #owner: CallOwner;

  #request: "open" | "ended" = "open";
  #response: ResponseState = "idle";
  #unaryHandler: UnaryHandlerState = "inactive";

  /** Set if the method is a streaming one. */
  #streamHandler: StreamHandler | undefined;
  /** Messages that the stream handler still works on. */
  #messagesInProgress = 0;

  /** Created on demand, because most requests arrive in one frame. */
  #messages: MessageBuffer | undefined;
  /** The length of the body so far, to compare with content-length. */
  #bodyBytes = 0;
  #bytesSinceWindowUpdate = 0;
  /** Set by `confirm`. It runs when no sent message waits for flow control any more. */
  #onFlushed: (() => void) | undefined;
  /** The age counts from the first check of the timeouts, so that starting a call does not read the clock. */
  #firstTickMs: number | undefined;

  constructor(owner: CallOwner, id: number, head: RequestHead) {
    this.#owner = owner;
    this.id = id;
    this.head = head;
    this.sendWindow = owner.sender.initialWindow;
  }

  get metadata(): readonly HeaderField[] {
    return this.head.fields;
  }

  get socket(): Socket {
    return this.#owner.connection.socket;
  }

  get isStreaming(): boolean {
    return this.#streamHandler !== undefined;
  }

  get hasRequestEnded(): boolean {
    return this.#request === "ended";
  }

  get #canSend(): boolean {
    return this.#response === "idle" || this.#response === "started";
  }

  /** Input is ignored once it can no longer change the response. */
  get #wantsInput(): boolean {
    return this.#canSend && !this.socket.destroyed;
  }

  // The request

  /** Handles the HEADERS frame that opened the stream. */
  start(endsRequest: boolean): void {
    if (endsRequest) this.#request = "ended";

    const { method, rejection, isGrpc, authorization } = this.head;
    if (rejection !== undefined) {
      this.end(rejection);
    } else if (isGrpc && method?.kind === "stream") {
      // A public stream, such as a health watch, needs no token. But a connection that stays unauthenticated is soon
      // closed, so a token is accepted if there is one.
      if (method.isPublic && authorization !== undefined) this.#owner.authenticate(this);
      this.#streamHandler = method.open(this);
    }

    if (endsRequest) this.receiveEnd();
  }

  /** Handles a DATA frame. `frameBytes` includes the padding, which flow control counts too (section 6.9.1). */
  receiveData(
    buffer: Buffer,
    from: number,
    end: number,
    frameBytes: number,
    endsRequest: boolean,
  ): void {
    if (endsRequest) this.#request = "ended";
    this.#bytesSinceWindowUpdate += frameBytes;
    this.#updateWindowIfDue();

    if (from < end || endsRequest) this.#readBody(buffer, from, end);
  }

  /** Handles the end of a request that comes without data: in its trailers, or in its first frame. */
  receiveEnd(): void {
    this.#request = "ended";
    this.#readBody(NO_BYTES, 0, 0);
  }

  /** The client gets no more window while the handler is busy, which is the backpressure of a streaming call. */
  #updateWindowIfDue(): void {
    if (this.hasRequestEnded || this.#response === "closed" || this.#messagesInProgress > 0) return;
    if (this.#bytesSinceWindowUpdate <= STREAM_WINDOW / 2) return;

    this.#owner.updateWindow(this.id, this.#bytesSinceWindowUpdate);
    this.#bytesSinceWindowUpdate = 0;
  }

  #readBody(buffer: Buffer, from: number, end: number): void {
    if (!this.#wantsInput) return;
    const { isGrpc, contentLength } = this.head;

    this.#bodyBytes += end - from;
    const differsInLength = contentLength !== undefined && contentLength !== this.#bodyBytes;
    if (this.hasRequestEnded && differsInLength) {
      // The request is malformed (section 8.1.1).
      this.#owner.reset(this.id, ERROR.protocol);
    } else if (isGrpc) {
      this.#readGrpcBody(buffer, from, end);
    } else if (this.hasRequestEnded) {
      this.#respondNotGrpc();
    }
  }

  #readGrpcBody(buffer: Buffer, from: number, end: number): void {
    const { method } = this.head;
    const isLast = this.hasRequestEnded;

    // The fast path, for nearly every call: a unary request in a single frame needs no copy.
    const isWholeBody = isLast && this.#messages === undefined;
    if (isWholeBody && method?.kind === "unary" && isSinglePlainMessage(buffer, from, end)) {
      this.#dispatch(buffer.subarray(from + PREFIX_BYTES, end));
      return;
    }

    this.#messages ??= new MessageBuffer(this.#owner.addMemory);
    this.#messages.append(buffer, from, end);
    this.#readMessages(this.#messages);
    if (isLast) this.#afterLastMessage();
  }

  #readMessages(messages: MessageBuffer): void {
    while (this.#wantsInput && messages.hasPrefix) {
      const { nextFlag: flag, nextSize: size } = messages;
      const rejection = checkSize(size, this.head) ?? this.#authenticateIfCostly(flag, size);
      if (rejection !== undefined) {
        this.#rejectMessage(rejection);
        return;
      }

      if (!this.#isMessageReady(messages)) break;

      this.#owner.connection.addCost(CALL_COST);
      const decoded = decompress(flag, messages.take(), this.head);
      if (Buffer.isBuffer(decoded)) this.#dispatch(decoded);
      else this.end(decoded);
    }
    messages.compact();
  }

  /** The message of a unary call must be its whole body, so it waits for the end of the request. */
  #isMessageReady(messages: MessageBuffer): boolean {
    if (this.isStreaming) return messages.hasMessage;
    return this.hasRequestEnded && messages.hasExactlyOneMessage;
  }

  /** Only a known caller may make the server collect a large message, or decompress one. */
  #authenticateIfCostly(flag: number, size: number): CallStatus | undefined {
    const { method } = this.head;
    const isCheap = flag === UNCOMPRESSED && size <= SMALL_MESSAGE_BYTES;
    if (isCheap || method?.isPublic) return undefined;

    const rejection = this.#owner.authenticate(this);
    if (rejection !== undefined) method?.rejected?.(rejection.details);
    return rejection;
  }

  /** A proxy may allow a request after an error, so a method can have a reply for a message that is too large. */
  #rejectMessage(status: CallStatus): void {
    const fallback = this.head.method?.fallback;
    if (fallback !== undefined && status.code === STATUS.resourceExhausted) {
      this.reply(fallback(status.details));
    } else {
      this.end(status);
    }
  }

  #dispatch(message: Buffer): void {
    const { method } = this.head;
    if (method?.kind === "unary") {
      this.#unaryHandler = "running";
      method.handle(message, this);
      return;
    }

    const handled = this.#streamHandler?.message(message);
    if (handled !== undefined) this.#trackInProgress(handled, message.length + PIECE_BYTES);
  }

  #trackInProgress(handled: Promise<void>, bytes: number): void {
    this.#messagesInProgress += 1;
    this.#owner.addMemory(bytes);
    handled.then(() => {
      this.#messagesInProgress -= 1;
      this.#owner.addMemory(-bytes);
      this.#updateWindowIfDue();
    });
  }

  #afterLastMessage(): void {
    if (this.#streamHandler !== undefined) {
      this.#streamHandler.ended?.();
    } else if (this.#unaryHandler === "inactive") {
      // This does nothing if the handler has replied already.
      this.end({ code: STATUS.unimplemented, details: "a unary call must have one message" });
    }
  }

  // The response. ServerCall documents the handler's methods.

  send(message: Buffer): void {
    if (!this.#canSend) return;

    const { sender } = this.#owner;
    if (this.#response === "idle") sender.sendHeaders(this, RESPONSE_HEADERS);
    this.#response = "started";
    sender.sendData(this, prefixed(message));
  }

  /** Calls `received` once the client has all messages so far: they have left, and a later PING is acknowledged. */
  confirm(received: () => void): void {
    const earlier = this.#onFlushed;
    this.#onFlushed = () => {
      earlier?.();
      this.#owner.ping(() => {
        if (this.#response !== "closed") received();
      });
    };
    if (!this.#owner.sender.hasBacklog(this)) this.flushed();
  }

  reply(message: Buffer): void {
    this.#markHandlerDone();
    if (!this.#canSend) return;

    this.#owner.sender.sendUnaryResponse(this, message);
    this.#closeWhenFlushed();
  }

  end(status?: CallStatus): void {
    this.#markHandlerDone();
    if (!this.#canSend) return;

    this.#sendTrailers(status === undefined ? OK_TRAILERS : encodeTrailers(status));
  }

  /** Ends the call with an error, although its handler may still run. */
  endWithoutHandler(status: CallStatus): void {
    if (this.#canSend) this.#sendTrailers(encodeTrailers(status));
  }

  #markHandlerDone(): void {
    if (this.#unaryHandler === "abandoned") this.#owner.addAbandonedHandlers(-1);
    this.#unaryHandler = "inactive";
  }

  #sendTrailers(trailers: Buffer): void {
    // Without messages, headers and trailers share a frame. gRPC calls that Trailers-Only.
    const block =
      this.#response === "idle" ? Buffer.concat([RESPONSE_HEADERS, trailers]) : trailers;
    this.#owner.sender.sendTrailers(this, block);
    this.#closeWhenFlushed();
  }

  #respondNotGrpc(): void {
    const { sender } = this.#owner;
    sender.sendHeaders(this, NOT_GRPC_RESPONSE.headers);
    sender.sendData(this, NOT_GRPC_RESPONSE.body);
    sender.sendTrailers(this, NOT_GRPC_RESPONSE.trailers);
    this.#closeWhenFlushed();
  }

  // The end of the stream

  /** Enforces the call's deadline, and gives the client `graceMs` to send its request and to read the response. */
  checkTimeouts(nowMs: number, graceMs: number): void {
    this.#firstTickMs ??= nowMs;
    const ageMs = nowMs - this.#firstTickMs;
    const hasHandler = this.isStreaming || this.#unaryHandler !== "inactive";
    const waitsForClient = this.#response === "flushing" || !hasHandler;

    if (ageMs >= this.head.timeoutMs) {
      this.endWithoutHandler({
        code: STATUS.deadlineExceeded,
        details: "the deadline of the call has passed",
      });
    } else if (waitsForClient && ageMs >= graceMs) {
      this.#owner.reset(this.id, ERROR.cancel);
    }
  }

  /** Closes both directions without sending anything, after RST_STREAM or the end of the connection. */
  closeAtOnce(): void {
    if (this.#response === "closed") return;

    this.#owner.sender.dropBacklog(this);
    this.#request = "ended";
    this.#close();
  }

  /** The sender calls this when the bytes that waited for flow control have left. */
  flushed(): void {
    if (this.#response === "flushing") this.#close();
    this.#onFlushed?.();
    this.#onFlushed = undefined;
  }

  #closeWhenFlushed(): void {
    if (this.#owner.sender.hasBacklog(this)) this.#response = "flushing";
    else this.#close();
  }

  #close(): void {
    // This comes first, because the reset below calls closeAtOnce, which must then do nothing.
    this.#response = "closed";
    if (this.#unaryHandler === "running") {
      this.#unaryHandler = "abandoned";
      this.#owner.addAbandonedHandlers(1);
    }
    this.#messages?.release();

    // After a complete response, NO_ERROR asks the client to stop sending its request (section 8.1).
    if (!this.hasRequestEnded) this.#owner.reset(this.id, ERROR.none);
    this.#owner.remove(this);
    this.#streamHandler?.closed?.();
  }
}
