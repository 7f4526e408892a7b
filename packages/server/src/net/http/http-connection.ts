// Counts the memory of a connection of node:http, and stops its parser when the connection is cut.

import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { Server as TlsServer } from "node:tls";
import {
  type Account,
  ARRIVAL_MS,
  CALL_WORK,
  PIECE_BYTES,
  type PortRules,
  type Tenant,
} from "../account.ts";
import type { ConnectionBudget } from "../connection-budget.ts";

// An import would read all exports, and so load the WebSocket client: a tenth of the time to start.
export const http = process.getBuiltinModule("node:http");

/** Requests of a connection that may wait for the response to an earlier one. */
const MAX_PIPELINED = 32;
/** Memory of the objects of a request and its response. */
export const REQUEST_BYTES = 4_096;
/** Memory of a field of a header, besides its text. */
const FIELD_BYTES = 128;
/** With larger buffers of the parser, a connection ends in order. A proxy's clients could grow them until its cut. */
const MAX_PARSER_BYTES = 262_144;
const LINE_FEED = 0x0a;
/** The parser cannot be stopped within its input, and 64 KiB may be thousands of requests. So it gets slices. */
const SLICE_BYTES = 1_024;

/** A connection of node:http, or of the fast path. */
export interface HttpTenant extends Tenant {
  /** Whether a whole request has arrived and waits for its response. */
  readonly isAnswering: boolean;
}

/**
 * Puts the connections of a server under the budget. Its handler must ignore requests of a destroyed socket.
 * @param front serves each connection until it calls `toHttp`.
 * @returns the open connections.
 */
export function watchHttp(
  server: Server,
  budget: ConnectionBudget,
  rules: PortRules,
  front?: (account: Account, toHttp: () => void) => HttpTenant,
): ReadonlyMap<Socket, HttpTenant> {
  const connections = new Map<Socket, HttpTenant>();
  // The parser of a closed connection keeps its buffers while it waits for the next one.
  http.setMaxIdleHTTPParsers(8);
  server.timeout = 2 * ARRIVAL_MS;
  const event = server instanceof TlsServer ? "secureConnection" : "connection";
  const [attach] = server.listeners(event) as [(socket: Socket) => void];
  server.off(event, attach);
  budget.watch(server, rules, (account) => {
    const { socket } = account;
    const toHttp = () => {
      attach.call(server, socket);
      connections.set(socket, new HttpConnection(account));
    };
    if (front === undefined) toHttp();
    else connections.set(socket, front(account, toHttp));
    socket.on("close", () => connections.delete(socket));
  });
  const begin = (request: IncomingMessage, response: ServerResponse) => {
    (connections.get(request.socket) as HttpConnection).begin(request, response);
  };
  server.prependListener("request", begin);
  // As node:http does by default, but then without the event "request".
  server
    .on("checkExpectation", begin)
    .on("checkExpectation", (_, response) => response.writeHead(417).end());
  return connections;
}

interface PendingResponse {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** Memory of the request, with all pieces of its body so far. */
  bytes: number;
}

class HttpConnection implements HttpTenant {
  readonly #account: Account;
  readonly #update = () => this.#account.update();
  /** Oldest first. Finished ones leave with the next measurement. */
  readonly #exchanges: PendingResponse[] = [];
  /** Memory of the input that may belong to an unfinished header, and the last slice's part of it. */
  #headerBytes = 0;
  #sliceBytes = 0;
  /** Bytes that certainly belong to a body, and need no slices. */
  #bodyBytes = 0;
  /** The parser keeps a buffer for each place in a header. These are their largest sizes so far, and their memory. */
  readonly #fieldLengths: number[] = [];
  #parserBytes = 0;
  /** A client that pipelines would lose the requests behind the last response, so it keeps its connection. */
  #hasPipelined = false;

  constructor(account: Account) {
    const { socket } = account;
    this.#account = account;
    account.tenant = this;
    const parse = socket.listeners("data")[0] as (chunk: Buffer) => void;
    socket.off("data", parse).on("data", (chunk: Buffer) => this.#read(chunk, parse));
  }

  get heldBytes(): number {
    const exchanges = this.#exchanges;
    while (exchanges.length > 0 && !isOpen(exchanges[0]!)) exchanges.shift();
    let bytes = this.#headerBytes + this.#parserBytes;
    for (const exchange of exchanges) bytes += exchange.bytes;
    return bytes;
  }

  get isAnswering(): boolean {
    const last = this.#exchanges.at(-1);
    return last?.request.complete === true && isOpen(last);
  }

  begin(request: IncomingMessage, response: ServerResponse): void {
    const account = this.#account;
    const exchange = { request, response, bytes: REQUEST_BYTES + this.#headerBytes };
    this.#countFields(request.rawHeaders);
    this.#countFields([request.url!]);
    this.#headerBytes = this.#sliceBytes;
    this.#bodyBytes = Number(request.headers["content-length"] ?? 0) - SLICE_BYTES;
    if (this.#exchanges.push(exchange) > MAX_PIPELINED + 1) account.cut();
    account.spend(CALL_WORK);
    this.#hasPipelined ||= response.socket === null;
    if (account.isOld && !this.#hasPipelined) response.shouldKeepAlive = false;
    if (account.mustLeave || this.#parserBytes > MAX_PARSER_BYTES) {
      response.shouldKeepAlive = false;
      account.awaitLastAnswer();
    }
    response.on("prefinish", this.#update).on("close", this.#update);
    if (request.headers["transfer-encoding"] !== undefined) this.#countPieces(exchange);
  }

  /** A slice may have many pieces of a body. All pass here, whether the request buffers them or a handler does. */
  #countPieces(exchange: PendingResponse): void {
    const { request } = exchange;
    const push = request.push;
    request.push = (piece: Buffer | null) => {
      this.#headerBytes = this.#sliceBytes;
      if (piece === null) this.#countFields(request.rawTrailers);
      else exchange.bytes += PIECE_BYTES;
      return push.call(request, piece);
    };
  }

  #countFields(fields: readonly string[]): void {
    for (let index = 0; index < fields.length; index += 1) {
      const { length } = fields[index]!;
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
      const last = this.#exchanges.at(-1);
      if (last?.request.complete === false) last.bytes += slice.length + PIECE_BYTES;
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

function isOpen({ request, response }: PendingResponse): boolean {
  return !(request.complete && response.writableFinished);
}
