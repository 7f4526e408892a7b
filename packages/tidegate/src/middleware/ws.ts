// "tidegate/ws": limits the connections and the messages of a WebSocket server of the package ws.

import type { IncomingMessage } from "node:http";
import type { RawData, VerifyClientCallbackAsync, WebSocket } from "ws";
import type { Decision } from "../decisions/decision.ts";
import { forwardedKey } from "./core/client-key.ts";
import { ManualExchange, type RequestOutcome } from "./core/exchange.ts";
import { headersOf } from "./core/guard.ts";
import { HEADER_OPTIONS, type HeaderOptions, requireFunction } from "./core/options/options.ts";
import { PROBLEM_HEADERS } from "./core/response/problem-details.ts";
import {
  type CallGuardOptions,
  createCallGuard,
  reportError,
  requireJson,
} from "./core/sockets/call-guard.ts";
import { Inbox } from "./core/sockets/inbox.ts";
import { lastDecision } from "./core/visit.ts";

export type { RequestOutcome } from "./core/exchange.ts";
export type { KeyFunction } from "./core/options/options.ts";
export type { CallGuardOptions, Denial } from "./core/sockets/call-guard.ts";

/** A message from a client. */
export interface WsMessage {
  readonly socket: WebSocket;
  /** The HTTP request that opened the socket. */
  readonly request: IncomingMessage;
  readonly data: RawData;
  readonly isBinary: boolean;
}

/** How a message ended. `sent` is true if its handler finished before the socket closed. */
export interface WsOutcome extends RequestOutcome {
  /** Whether the handler threw or rejected. */
  readonly failed: boolean;
}

/** An HTTP response to a denied upgrade. */
export interface UpgradeAnswer {
  readonly status: number;
  /** Sent as JSON. */
  readonly body: unknown;
}

/** Options of `limitConnections()`. Only denials have the headers. */
export interface ConnectionOptions<Name extends string = string>
  extends CallGuardOptions<IncomingMessage, UpgradeAnswer, RequestOutcome, Name>,
    HeaderOptions {}

/** Options of `limitMessages()`. The answer of `onDenied` is sent as a message; null sends nothing. */
export type MessageOptions<Name extends string = string> = CallGuardOptions<
  WsMessage,
  string | Uint8Array | null,
  WsOutcome,
  Name
>;

/** A client with so many unsent bytes does not read, and gets no more denials. */
const MAX_UNSENT_BYTES = 1 << 20;

/**
 * Limits new connections: `new WebSocketServer({ verifyClient: limitConnections(options) })`. A denied upgrade gets a
 * 429 or 503 with the headers and a Denial. A permit is held until the connection closes.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 * @example
 * new WebSocketServer({ port: 3000, verifyClient: limitConnections({ limiter, policy: "connections" }) });
 */
export function limitConnections<Name extends string>(
  options: ConnectionOptions<Name>,
): VerifyClientCallbackAsync {
  const decide = createCallGuard<IncomingMessage, UpgradeAnswer, RequestOutcome>(
    options,
    clientIp,
    (result) => Number.isInteger(Object(result).status) && requireJson(Object(result).body),
    { extraOptions: HEADER_OPTIONS },
  );
  return async ({ req }, done) => {
    const exchange = new ManualExchange();
    let sent = false;
    const end = () => exchange.end({ sent });
    // Before the upgrade, a socket stays half open if its client disconnects.
    req.socket.once("end", end).once("close", end);
    if (!req.socket.readable) end();
    const verdict = await decide(req, exchange);
    sent = true;
    if (verdict === "proceed") done(true);
    else if (verdict === "gone") req.socket.destroy();
    else {
      const { denial, answer = { status: denial.status, body: denial } } = verdict;
      done(false, answer.status, JSON.stringify(answer.body), {
        ...headersOf(req),
        ...PROBLEM_HEADERS,
      });
    }
  };
}

/**
 * Calls `handler` for each allowed message, in order: `server.on("connection", limitMessages(handler, options))`. The
 * sender of a denied message receives `{ "error": Denial }` as JSON. Permits and refunds wait for the handler's
 * promise. Its errors go to `onError`.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 * @example
 * server.on("connection", limitMessages(({ socket, data }) => socket.send(data), { limiter, policy: "api" }));
 */
export function limitMessages<Name extends string>(
  handler: (message: WsMessage) => unknown,
  options: MessageOptions<Name>,
): (socket: WebSocket, request: IncomingMessage) => void {
  requireFunction("handler", handler);
  const decide = createCallGuard<WsMessage, string | Uint8Array | null, WsOutcome>(
    options,
    clientIp,
    (result) => result === null || typeof result === "string" || ArrayBuffer.isView(result),
    { hasBacklog: true },
  );
  async function deliver(message: WsMessage, exchange: ManualExchange<WsOutcome>) {
    try {
      await handler(message);
      exchange.end({ sent: true, failed: false });
    } catch (error) {
      exchange.end({ sent: true, failed: true });
      await reportError(options, error, message);
    }
  }
  return (socket, request) => {
    const inbox = new Inbox<WsOutcome>({ sent: false, failed: false });
    socket.once("close", () => inbox.close());
    socket.on("message", (data, isBinary) => {
      if (!inbox.accepts()) return socket.close(1013, "Too many messages in progress");
      const message = { socket, request, data, isBinary };
      void inbox.receive(data, {
        decide: (exchange) => decide(message, exchange),
        deliver: (exchange) => deliver(message, exchange),
        deny({ denial, answer = JSON.stringify({ error: denial }) }) {
          if (answer !== null && socket.bufferedAmount <= MAX_UNSENT_BYTES) socket.send(answer);
        },
      });
    });
  };
}

/**
 * Returns the default key: the client's IPv4 address, or the prefix of its IPv6 address. A key function can use it for
 * anonymous callers. Pass it the function's argument. It follows the option `trustProxy`.
 * @throws TidegateError INVALID_REQUEST, field "key", if there is no usable address.
 * @example
 * const verifyClient = limitConnections({ limiter, policy: "api", key: (request) => `ws ${clientIp(request)}` });
 */
export function clientIp(source: IncomingMessage | WsMessage): string {
  const { socket, headers } = "headers" in source ? source : source.request;
  return forwardedKey(source, socket.remoteAddress, headers["x-forwarded-for"]);
}

/**
 * Returns the decision for the request of a connection, or for a message. Undefined if it was skipped.
 * @example
 * server.on("connection", (socket, request) => socket.send(`${decisionOf(request)?.remaining} left`));
 */
export function decisionOf(source: IncomingMessage | WsMessage): Decision | undefined {
  return lastDecision(source);
}
