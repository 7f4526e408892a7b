// Counts the memory of a connection of node:http, and stops its parser when the connection is cut.

import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import {
  ARRIVAL_MS,
  CALL_COST,
  type Connection,
  PIECE_BYTES,
  type PortRules,
  type Protocol,
} from "../connection.ts";
import type { ConnectionBudget } from "../connection-budget.ts";

// An import would read all exports, and so load the WebSocket client: a tenth of the time to start.
export const http = process.getBuiltinModule("node:http");

/** Requests of a connection that may wait for the response to an earlier one. */
const MAX_PIPELINED = 32;
/** Memory of the objects of a request and its response. */
const REQUEST_BYTES = 4_096;
/** Memory of a field of a header, besides its text. */
const FIELD_BYTES = 128;
/** With larger buffers of the parser, a connection ends in order. A proxy's clients could grow them until its cut. */
const MAX_PARSER_BYTES = 262_144;
const LINE_FEED = 0x0a;
/** The parser cannot be stopped within its input, and 64 KiB may be thousands of requests. So it gets slices. */
const SLICE_BYTES = 1_024;

/**
 * Puts the connections of a server under the budget. Its handler must ignore requests of a destroyed socket.
 * @returns the open connections.
 */
export function watchHttp(
  server: Server,
  budget: ConnectionBudget,
  rules: PortRules,
): ReadonlyMap<Socket, HttpConnection> {
  const connections = new Map<Socket, HttpConnection>();
  // The parser of a closed connection keeps its buffers while it waits for the next one.
  http.setMaxIdleHTTPParsers(8);
  server.timeout = 2 * ARRIVAL_MS;
  budget.watch(server, rules, (connection) => {
    const { socket } = connection;
    connections.set(socket, new HttpConnection(connection));
    socket.on("close", () => connections.delete(socket));
  });
  const begin = (request: IncomingMessage, response: ServerResponse) => {
    connections.get(request.socket)!.begin(request, response);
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

class HttpConnection implements Protocol {
  readonly #connection: Connection;
  readonly #update = () => this.#connection.measureMemory();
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

  constructor(connection: Connection) {
    const { socket } = connection;
    this.#connection = connection;
    connection.protocol = this;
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

  /** Whether a whole request has arrived and waits for its response. */
  get isAnswering(): boolean {
    const last = this.#exchanges.at(-1);
    return last?.request.complete === true && isOpen(last);
  }

  begin(request: IncomingMessage, response: ServerResponse): void {
    const connection = this.#connection;
    const exchange = { request, response, bytes: REQUEST_BYTES + this.#headerBytes };
    this.#countFields(request.rawHeaders);
    this.#countFields([request.url!]);
    this.#headerBytes = this.#sliceBytes;
    this.#bodyBytes = Number(request.headers["content-length"] ?? 0) - SLICE_BYTES;
    if (this.#exchanges.push(exchange) > MAX_PIPELINED + 1) connection.cut();
    connection.addCost(CALL_COST);
    this.#hasPipelined ||= response.socket === null;
    if (connection.isOld && !this.#hasPipelined) response.shouldKeepAlive = false;
    if (connection.mustClose || this.#parserBytes > MAX_PARSER_BYTES) {
      response.shouldKeepAlive = false;
      connection.awaitLastAnswer();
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
    const { socket } = this.#connection;
    this.#connection.beforeRead(chunk, isPipelined);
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
      this.#connection.afterRead(slice.length);
    }
    // Input after the last response has a cost too.
    if (!socket.writable) this.#connection.afterRead(chunk.length);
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
