// The response to one gRPC call, on a stream of node:http2: headers, any number of messages, and trailers with the
// status. After its end, or after a reset of the stream, all methods do nothing.

import type { OutgoingHttpHeaders, ServerHttp2Stream } from "node:http2";
import type { TickTimers } from "tidegate-control/base";
import { PIECE_BYTES } from "../connection.ts";
import { prefixed } from "./message-prefix.ts";
import { type CallStatus, encodeTrailers, OK_TRAILERS } from "./status.ts";

const HEADERS = { ":status": "200", "content-type": "application/grpc" };
/** Node would copy the object for each call, but it uses a list of names and values as it is. */
const RAW_HEADERS = Object.entries(HEADERS).flat();
/** A call that fails for its encoding must name the supported ones. */
const TRAILERS_ONLY_HEADERS = { ...HEADERS, "grpc-accept-encoding": "identity,gzip" };
const WITH_TRAILERS = { waitForTrailers: true, sendDate: false };
const WITHOUT_BODY = { endStream: true, sendDate: false };

const NOT_GRPC_HEADERS = { ":status": 415, "content-type": "text/plain" };
const NOT_GRPC_BODY = "This port serves gRPC: send POST with content-type application/grpc.\n";

export class GrpcResponse {
  readonly #stream: ServerHttp2Stream;
  readonly #timers: TickTimers;
  #hasEnded = false;
  #unsentMessages = 0;

  constructor(stream: ServerHttp2Stream, timers: TickTimers) {
    this.#stream = stream;
    this.#timers = timers;
  }

  get isOpen(): boolean {
    return !this.#hasEnded && !this.#stream.closed && !this.#stream.destroyed;
  }

  /** Whether the response is over, but Node still has the stream, because its last frames have not left. */
  get isFlushing(): boolean {
    return !this.isOpen && !this.#stream.destroyed;
  }

  /** Memory of the messages that wait for the client's window, or for the socket. */
  get heldBytes(): number {
    return this.#stream.writableLength + this.#unsentMessages * PIECE_BYTES;
  }

  /** Sends one of many messages, and calls `onSent` when it has left. */
  send(message: Buffer, onSent: () => void): void {
    if (!this.isOpen) return;

    if (!this.#stream.headersSent) this.#stream.respond(RAW_HEADERS, WITH_TRAILERS);
    this.#unsentMessages += 1;
    this.#stream.write(prefixed(message), () => {
      this.#unsentMessages -= 1;
      onSent();
    });
  }

  /** Calls `received` once the client has all messages so far: they have left, and a later PING is acknowledged. */
  confirm(received: () => void): void {
    if (!this.isOpen) return;

    const stream = this.#stream;
    const ping = () => {
      if (stream.closed || stream.session?.destroyed !== false) return;
      stream.session.ping((error) => {
        if (error === null && !stream.closed) received();
      });
    };
    // The callback of an empty write runs after all earlier writes.
    if (this.#unsentMessages > 0) stream.write("", ping);
    else ping();
  }

  /** Sends the only message, and the status OK. */
  reply(message: Buffer): void {
    if (!this.isOpen) return;

    this.#stream.respond(RAW_HEADERS, WITH_TRAILERS);
    this.#endBody(OK_TRAILERS, prefixed(message));
  }

  /** Sends the status, by default OK. */
  end(status?: CallStatus): void {
    if (!this.isOpen) return;

    const trailers = status === undefined ? OK_TRAILERS : encodeTrailers(status);
    if (this.#stream.headersSent) {
      this.#endBody(trailers);
      return;
    }

    // Without messages, headers and trailers share a frame. gRPC calls that Trailers-Only.
    this.#hasEnded = true;
    this.#stream.respond({ ...TRAILERS_ONLY_HEADERS, ...trailers }, WITHOUT_BODY);
    this.#stopRequest();
  }

  /** Answers a request that is not gRPC, such as that of a browser. */
  explainPort(): void {
    if (!this.isOpen) return;

    this.#hasEnded = true;
    this.#stream.respond(NOT_GRPC_HEADERS);
    // Node has already ended the body if the method is HEAD.
    if (!this.#stream.writableEnded) this.#stream.end(NOT_GRPC_BODY);
  }

  #endBody(trailers: OutgoingHttpHeaders, lastBytes?: Buffer): void {
    this.#hasEnded = true;
    this.#stream.on("wantTrailers", () => {
      this.#stream.sendTrailers(trailers);
      this.#stopRequest();
    });
    this.#stream.end(lastBytes);
  }

  /** After a complete response, a reset without an error asks the client to stop sending (RFC 9113, section 8.1). */
  #stopRequest(): void {
    if (this.#stream.readableEnded) return;

    // Node sends trailers only in the next tick, and an earlier reset would discard them.
    this.#timers.afterTick(() => this.#stream.close());
  }
}
