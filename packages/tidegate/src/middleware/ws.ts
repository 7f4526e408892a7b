// "tidegate/ws": limits the connections and the messages of a WebSocket server of the package ws.
//
// Each connection and each message has an "exchange", which signals that it is over. That releases its concurrency
// permit and decides its refund.

import type { IncomingMessage } from "node:http";
import type { RawData, VerifyClientCallbackAsync, WebSocket } from "ws";
import type { Decision } from "../decisions/decision.ts";
import { PROBLEM_HEADERS } from "../decisions/problem-details.ts";
import { requireFunction } from "../options/options.ts";
import { asRecord } from "../platform/untyped.ts";
import { reportError } from "../runtime/report-error.ts";
import { forwardedKey, nodeHeaders } from "./core/client-key.ts";
import { ManualExchange, type RequestOutcome } from "./core/exchange.ts";
import { HEADER_OPTIONS, type HeaderOptions } from "./core/options/options.ts";
import { type CallGuardOptions, createCallGuard, requireJson } from "./core/sockets/call-guard.ts";
import { Inbox } from "./core/sockets/inbox.ts";
import { headersOf, lastDecision } from "./core/visit.ts";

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

/** If more bytes than this wait to be sent, the client is not reading, and gets no more denials. */
const MAX_UNSENT_BYTES = 2 ** 20;

/** The close code of WebSocket for a server that is overloaded. */
const TRY_AGAIN_LATER = 1013;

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
  const decide = createCallGuard<IncomingMessage, UpgradeAnswer, RequestOutcome>(options, {
    clientIp,
    isAnswer: isUpgradeAnswer,
    extraOptions: HEADER_OPTIONS,
  });

  return async ({ req }, done) => {
    // An upgrade counts as answered once it is decided. A client that leaves earlier has abandoned it.
    let isAnswered = false;
    const exchange = new ManualExchange();
    const endExchange = () => exchange.end({ sent: isAnswered });

    // "close" is not enough: before the upgrade, a socket stays half open if its client disconnects.
    req.socket.once("end", endExchange).once("close", endExchange);
    if (!req.socket.readable) endExchange();

    const verdict = await decide(req, exchange);
    isAnswered = true;

    if (verdict === "proceed") {
      done(true);
    } else if (verdict === "gone") {
      req.socket.destroy();
    } else {
      const { status, body } = verdict.answer ?? {
        status: verdict.denial.status,
        body: verdict.denial,
      };
      done(false, status, JSON.stringify(body), { ...headersOf(req), ...PROBLEM_HEADERS });
    }
  };
}

function isUpgradeAnswer(result: unknown): boolean {
  const answer: Partial<UpgradeAnswer> = asRecord(result);
  if (!Number.isInteger(answer.status)) return false;

  requireJson(answer.body);
  return true;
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
  const decide = createCallGuard<WsMessage, string | Uint8Array | null, WsOutcome>(options, {
    clientIp,
    isAnswer: (result) =>
      result === null || typeof result === "string" || ArrayBuffer.isView(result),
    isBursty: true,
  });

  async function deliver(message: WsMessage, exchange: ManualExchange<WsOutcome>) {
    try {
      exchange.handler.start();
      await handler(message);
      exchange.end({ sent: true, failed: false });
    } catch (error) {
      exchange.end({ sent: true, failed: true });
      await reportError(options, error, message);
    } finally {
      exchange.handler.end();
    }
  }

  return (socket, request) => {
    // The inbox keeps the messages in order while they are checked.
    const inbox = new Inbox<WsOutcome>({ sent: false, failed: false });
    socket.once("close", () => inbox.close());

    socket.on("message", (data, isBinary) => {
      const message = { socket, request, data, isBinary };
      const isAccepted = inbox.offer(data, {
        decide: (exchange) => decide(message, exchange),
        deliver: (exchange) => deliver(message, exchange),
        deny({ denial, answer = JSON.stringify({ error: denial }) }) {
          const isReading = socket.bufferedAmount <= MAX_UNSENT_BYTES;
          if (answer !== null && isReading) socket.send(answer);
        },
      });
      if (!isAccepted) socket.close(TRY_AGAIN_LATER, "Too many messages in progress");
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
  const request = "headers" in source ? source : source.request;
  return forwardedKey(source, request.socket.remoteAddress, nodeHeaders(request));
}

/**
 * Returns the decision for the request of a connection, or for a message. Undefined if it was skipped.
 * @example
 * server.on("connection", (socket, request) => socket.send(`${decisionOf(request)?.remaining} left`));
 */
export function decisionOf(source: IncomingMessage | WsMessage): Decision | undefined {
  return lastDecision(source);
}
