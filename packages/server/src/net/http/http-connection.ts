// Puts the connections of node:http under the memory budget, which may cut them: destroy their socket at once.
//
// Node does not tell how much memory its parser uses, and would parse a whole chunk even after a cut. So each
// connection stands between its socket and Node's parser:
//
//   socket -> #read -> slices -> Node's parser -> begin(), for each request that it finds
//
// ParserMemory estimates the parser's memory from the slices. The rest is counted by exchange: a request with its
// response. Only `detachParser` and `#watchChunkedBody` depend on Node's internals.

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
/** The request that is being answered, and those that wait behind it. */
const MAX_EXCHANGES = 1 + MAX_PIPELINED;
/** Node destroys a socket that is silent for longer than a request may take to arrive, and its response to be read. */
const SILENCE_TIMEOUT_MS = 2 * ARRIVAL_MS;
/** Memory of the objects of a request and its response. */
const REQUEST_BYTES = 4_096;
/** Above this, a connection closes gracefully. Otherwise a proxy's clients could grow its buffers until it is cut. */
const MAX_PARSER_BYTES = 262_144;
const MAX_IDLE_PARSERS = 8;
const EXPECTATION_FAILED = 417;
const END_OF_HEADER = "\r\n\r\n";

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
  server.timeout = SILENCE_TIMEOUT_MS;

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
    response.writeHead(EXPECTATION_FAILED).end();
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

type Parser = (input: Buffer) => void;

class HttpConnection implements Protocol {
  readonly #connection: Connection;
  readonly #parse: Parser;
  readonly #measure = () => this.#connection.measureMemory();
  readonly #parserMemory = new ParserMemory();
  /** Oldest first. */
  readonly #exchanges: Exchange[] = [];
  /** A client that pipelines would lose the requests behind the last response, so it keeps its connection. */
  #hasPipelined = false;

  constructor(connection: Connection) {
    this.#connection = connection;
    connection.protocol = this;

    this.#parse = detachParser(connection.socket);
    connection.socket.on("data", (chunk: Buffer) => this.#read(chunk));
  }

  /**
   * The memory of the parser and of the unfinished exchanges. Reading it also drops the finished ones, because no
   * single event tells that both a request and its response have ended. It is read at least once a second.
   */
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
    if (this.#exchanges.length > MAX_EXCHANGES) this.#connection.cut();
    this.#connection.addCost(CALL_COST);

    // A response has no socket while an earlier one is still being sent.
    if (response.socket === null) this.#hasPipelined = true;
    this.#closeAfterIfDue(response);

    // Memory grows when the response is queued in the socket ("prefinish"), and shrinks when it has left ("close").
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

  /**
   * One slice may have many tiny chunks of a body, each in a Buffer of its own. Listening for them would consume the
   * body, so this wraps `request.push`. The parser calls that with each chunk, and with null at the end.
   */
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
  #read(chunk: Buffer): void {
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
      this.#parse(slice);
      this.#connection.afterRead(slice.length);
    }

    // After the last response, input is no longer parsed. It is still charged, or a client could send it for free.
    if (!socket.writable) this.#connection.afterRead(chunk.length);
  }

  #countSlice(slice: Buffer): void {
    this.#parserMemory.addSlice(slice);

    const last = this.#exchanges.at(-1);
    const isReceivingBody = last !== undefined && !last.request.complete;
    if (isReceivingBody) last.bytes += slice.length + PIECE_BYTES;
  }
}

/** Node feeds its parser from the first "data" listener of a new socket. Removes that listener, and returns it. */
function detachParser(socket: Socket): Parser {
  const parse = socket.listeners("data")[0] as Parser;
  socket.off("data", parse);
  return parse;
}

function hasSeveralRequests(chunk: Buffer): boolean {
  return chunk.indexOf(END_OF_HEADER) !== chunk.lastIndexOf(END_OF_HEADER);
}

function isFinished({ request, response }: Exchange): boolean {
  return request.complete && response.writableFinished;
}
