// Puts the connections of node:http under the memory budget. Node does not tell how much memory its parser uses, so
// each connection feeds the parser itself, estimates the memory from that input, and stops feeding it after a cut.
// A cut means that the budget has destroyed the socket.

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
import { ParserMemory } from "./parser-memory.ts";

// An import would read all exports, and so load the WebSocket client: a tenth of the time to start.
export const http = process.getBuiltinModule("node:http");

/** Requests of a connection that may wait for the response to an earlier one. */
const MAX_PIPELINED = 32;
/** Memory of the objects of a request and its response. */
const REQUEST_BYTES = 4_096;
/** Above this, a connection closes gracefully. Otherwise a proxy's clients could grow its buffers until it is cut. */
const MAX_PARSER_BYTES = 262_144;
const MAX_IDLE_PARSERS = 8;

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
  http.setMaxIdleHTTPParsers(MAX_IDLE_PARSERS);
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
  // A request with an unknown Expect header has no "request" event. It is counted, and rejected as Node would.
  server.on("checkExpectation", (request, response) => {
    begin(request, response);
    response.writeHead(417).end();
  });
  return connections;
}

/** A request and its response. */
interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** Memory of the request, with its body so far. */
  bytes: number;
}

class HttpConnection implements Protocol {
  readonly #connection: Connection;
  readonly #measure = () => this.#connection.measureMemory();
  readonly #parserMemory = new ParserMemory();
  /** Oldest first. */
  readonly #exchanges: Exchange[] = [];
  /** A client that pipelines would lose the requests behind the last response, so it keeps its connection. */
  #hasPipelined = false;

  constructor(connection: Connection) {
    this.#connection = connection;
    connection.protocol = this;

    // The only listener so far is Node's parser. This class takes its place.
    const { socket } = connection;
    const parse = socket.listeners("data")[0] as (chunk: Buffer) => void;
    socket.off("data", parse).on("data", (chunk: Buffer) => this.#read(chunk, parse));
  }

  /** No single event tells that both sides of an exchange have finished, so each measurement forgets finished ones. */
  get heldBytes(): number {
    const exchanges = this.#exchanges;
    while (exchanges[0] !== undefined && isFinished(exchanges[0])) exchanges.shift();

    let bytes = this.#parserMemory.totalBytes;
    for (const exchange of exchanges) bytes += exchange.bytes;
    return bytes;
  }

  /** Whether a whole request has arrived and waits for its response. */
  get isAnswering(): boolean {
    const last = this.#exchanges.at(-1);
    return last?.request.complete === true && !isFinished(last);
  }

  /** Call it when the parser has read the header of a request. */
  begin(request: IncomingMessage, response: ServerResponse): void {
    const headerBytes = this.#parserMemory.endHeader(request);
    const exchange = { request, response, bytes: REQUEST_BYTES + headerBytes };

    this.#exchanges.push(exchange);
    if (this.#exchanges.length > MAX_PIPELINED + 1) this.#connection.cut();
    this.#connection.addCost(CALL_COST);

    // A response has no socket while an earlier one is still being sent.
    if (response.socket === null) this.#hasPipelined = true;
    this.#closeAfterIfDue(response);

    response.on("prefinish", this.#measure).on("close", this.#measure);
    if (request.headers["transfer-encoding"] !== undefined) this.#watchChunkedBody(exchange);
  }

  /** Makes this response the last one if the connection has reached a bound. */
  #closeAfterIfDue(response: ServerResponse): void {
    const connection = this.#connection;
    const isOverAllowance = connection.checkAllowance() === "exceeded";
    const isParserTooLarge = this.#parserMemory.bufferBytes > MAX_PARSER_BYTES;

    if (isOverAllowance || isParserTooLarge) {
      response.shouldKeepAlive = false;
      connection.postponeCut();
    } else if (connection.isOld && !this.#hasPipelined) {
      response.shouldKeepAlive = false;
    }
  }

  /** One slice may have many chunks of a body. All pass through `push`, whether Node or a handler buffers them. */
  #watchChunkedBody(exchange: Exchange): void {
    const { request } = exchange;
    const push = request.push;
    request.push = (chunk: Buffer | null) => {
      if (chunk === null) {
        this.#parserMemory.endTrailers(request);
      } else {
        this.#parserMemory.endChunk();
        exchange.bytes += PIECE_BYTES;
      }
      return push.call(request, chunk);
    };
  }

  /** Feeds the parser in slices, so that it stops soon after a cut or a pause. */
  #read(chunk: Buffer, parse: (chunk: Buffer) => void): void {
    const { socket } = this.#connection;
    this.#connection.beforeRead(chunk, hasSeveralRequests);

    let at = 0;
    while (at < chunk.length && socket.writable) {
      if (socket.isPaused()) {
        socket.unshift(chunk.subarray(at));
        break;
      }
      const slice = chunk.subarray(at, at + this.#parserMemory.nextSliceLength);
      at += slice.length;
      this.#countSlice(slice);
      parse(slice);
      this.#connection.afterRead(slice.length);
    }

    // Input after the last response has a cost too.
    if (!socket.writable) this.#connection.afterRead(chunk.length);
  }

  #countSlice(slice: Buffer): void {
    this.#parserMemory.addSlice(slice);

    const last = this.#exchanges.at(-1);
    const isReceivingBody = last !== undefined && !last.request.complete;
    if (isReceivingBody) last.bytes += slice.length + PIECE_BYTES;
  }
}

function hasSeveralRequests(chunk: Buffer): boolean {
  return chunk.indexOf("\r\n\r\n") !== chunk.lastIndexOf("\r\n\r\n");
}

function isFinished({ request, response }: Exchange): boolean {
  return request.complete && response.writableFinished;
}
