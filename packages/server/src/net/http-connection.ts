// Counts the memory of a connection of node:http, and stops its parser when the connection is cut.

import http, { type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { Socket } from "node:net";
import {
  type Account,
  ARRIVAL_MS,
  CALL_WORK,
  PIECE_BYTES,
  type PortRules,
  type Tenant,
} from "./account.ts";
import type { ConnectionBudget } from "./connection-budget.ts";

/** Requests of a connection that may wait for the response to an earlier one. */
const MAX_PIPELINED = 32;
/** Memory of the objects of a request and its response. */
const REQUEST_BYTES = 4_096;
/** Memory of a field of a header, besides its text. */
const FIELD_BYTES = 128;
const LINE_FEED = 0x0a;
/** The parser cannot be stopped within its input, and 64 KiB may be thousands of requests. So it gets slices. */
const SLICE_BYTES = 1_024;

/**
 * Puts the connections of a server under the budget. Its handler must ignore requests of a destroyed socket. Returns a
 * function that closes all connections, except those whose whole request has arrived and waits for its response.
 */
export function watchHttp(server: Server, budget: ConnectionBudget, rules: PortRules): () => void {
  const connections = new Map<Socket, HttpConnection>();
  // The parser of a closed connection keeps its buffers while it waits for the next one.
  http.setMaxIdleHTTPParsers(8);
  server.timeout = 2 * ARRIVAL_MS;
  budget.watch(server, rules, (account) => {
    connections.set(account.socket, new HttpConnection(account));
    account.socket.on("close", () => connections.delete(account.socket));
  });
  const begin = (request: IncomingMessage, response: ServerResponse) => {
    connections.get(request.socket)!.begin(request, response);
  };
  server.prependListener("request", begin);
  // As node:http does by default, but then without the event "request".
  server
    .on("checkExpectation", begin)
    .on("checkExpectation", (_, response) => response.writeHead(417).end());
  return () => {
    for (const [socket, { isAnswering }] of connections) if (!isAnswering) socket.destroy();
  };
}

interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** Memory of the request, with all pieces of its body so far. */
  bytes: number;
}

class HttpConnection implements Tenant {
  readonly #account: Account;
  #exchanges: Exchange[] = [];
  /** Memory of the input that may belong to an unfinished header, and the last slice's part of it. */
  #headerBytes = 0;
  #sliceBytes = 0;
  /** Bytes that certainly belong to a body, and need no slices. */
  #bodyBytes = 0;
  /** The parser keeps a buffer for each place in a header. These are their largest sizes so far, and their memory. */
  readonly #fieldLengths: number[] = [];
  #parserBytes = 0;

  constructor(account: Account) {
    const { socket } = account;
    this.#account = account;
    account.tenant = this;
    const parse = socket.listeners("data")[0] as (chunk: Buffer) => void;
    socket.off("data", parse).on("data", (chunk: Buffer) => this.#read(chunk, parse));
  }

  get heldBytes(): number {
    this.#exchanges = this.#exchanges.filter(isOpen);
    return this.#exchanges.reduce(
      (sum, { bytes }) => sum + bytes,
      this.#headerBytes + this.#parserBytes,
    );
  }

  get isAnswering(): boolean {
    const last = this.#exchanges.at(-1);
    return last?.request.complete === true && isOpen(last);
  }

  begin(request: IncomingMessage, response: ServerResponse): void {
    const account = this.#account;
    const exchange = { request, response, bytes: REQUEST_BYTES + this.#headerBytes };
    this.#countFields([request.url!, ...request.rawHeaders]);
    this.#headerBytes = this.#sliceBytes;
    this.#bodyBytes = Number(request.headers["content-length"] ?? 0) - SLICE_BYTES;
    this.#exchanges = [...this.#exchanges.filter(isOpen), exchange];
    if (this.#exchanges.length > MAX_PIPELINED + 1) account.cut();
    account.spend(CALL_WORK);
    if (account.mustLeave) {
      response.shouldKeepAlive = false;
      account.awaitLastAnswer();
    }
    // Each piece of a body passes here, whether the request buffers it or a handler collects it.
    const push = request.push;
    request.push = (piece: Buffer | null) => {
      this.#headerBytes = this.#sliceBytes;
      if (piece === null) this.#countFields(request.rawTrailers);
      else exchange.bytes += piece.length + PIECE_BYTES;
      return push.call(request, piece);
    };
    const update = () => account.update();
    response.on("prefinish", update).on("close", update);
  }

  #countFields(texts: readonly string[]): void {
    for (const [index, { length }] of texts.entries()) {
      const before = this.#fieldLengths[index] ?? -1;
      if (length <= before) continue;
      this.#fieldLengths[index] = length;
      this.#parserBytes += 2 * (length - before);
    }
  }

  #read(chunk: Buffer, parse: (chunk: Buffer) => void): void {
    const { socket } = this.#account;
    this.#account.screen(chunk, isPipelined);
    for (let at = 0; at < chunk.length && socket.writable; ) {
      if (socket.isPaused()) {
        socket.unshift(chunk.subarray(at));
        break;
      }
      const slice = chunk.subarray(at, at + Math.max(this.#bodyBytes, SLICE_BYTES));
      at += slice.length;
      this.#sliceBytes = this.#bodyBytes > SLICE_BYTES ? 0 : asHeader(slice);
      this.#bodyBytes -= slice.length;
      // A body without a length may end with trailers, so only its pieces show that this is no header.
      this.#headerBytes = this.#sliceBytes + (this.#bodyBytes > 0 ? 0 : this.#headerBytes);
      parse(slice);
      this.#account.received(slice.length);
    }
    // Also input after the last response is work.
    if (!socket.writable) this.#account.received(chunk.length);
  }
}

/** Returns the memory that these bytes take if they are a part of a header. The parser keeps a copy. */
function asHeader(slice: Buffer): number {
  let bytes = 2 * slice.length;
  for (let at = slice.indexOf(LINE_FEED); at !== -1; at = slice.indexOf(LINE_FEED, at + 1))
    bytes += FIELD_BYTES;
  return bytes;
}

function isPipelined(chunk: Buffer): boolean {
  return chunk.indexOf("\r\n\r\n") !== chunk.lastIndexOf("\r\n\r\n");
}

function isOpen({ request, response }: Exchange): boolean {
  return !(request.complete && response.writableFinished);
}
