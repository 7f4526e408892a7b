// "tidegate/socket.io": limits the connections and the messages of a Socket.IO server.
//
// Each connection and each event has an "exchange", which signals that it is over. That releases its concurrency permit
// and decides its refund. A connection is over when it disconnects, and an event when its handler acknowledges it.

import type { Event, Socket } from "socket.io";
import type { Decision } from "../decisions/decision.ts";
import { forwardedKey, nodeHeaders } from "./core/client-key.ts";
import { ManualExchange, type RequestOutcome } from "./core/exchange.ts";
import {
  createNamedRoutes,
  type Defaults,
  type RouteOverride,
} from "./core/options/route-options.ts";
import {
  type CallGuardOptions,
  createCallGuard,
  type Denied,
  requireJson,
} from "./core/sockets/call-guard.ts";
import { Inbox } from "./core/sockets/inbox.ts";
import { lastDecision } from "./core/visit.ts";

export type { RequestOutcome } from "./core/exchange.ts";
export type { KeyFunction } from "./core/options/options.ts";
export type { Defaults, RouteOverride } from "./core/options/route-options.ts";
export type { CallGuardOptions, Denial } from "./core/sockets/call-guard.ts";

/** An event from a client. */
export interface SocketIoMessage {
  readonly socket: Socket;
  readonly event: string;
  /** Its arguments, without the acknowledgement. The client chooses them: check them before you use them. */
  readonly args: readonly unknown[];
}

/** How a message ended. `sent` is true if its handler called the acknowledgement. */
export interface SocketIoOutcome extends RequestOutcome {
  /** The first argument of the acknowledgement. */
  readonly answer?: unknown;
}

/** Options of `limitConnections()`. The answer of `onDenied` becomes `error.data` in the client. */
export type ConnectionOptions<Name extends string = string> = CallGuardOptions<
  Socket,
  object | string,
  RequestOutcome,
  Name
>;

/** Options for one event. The answer of `onDenied` replaces `{ error, event }`; null emits no event. */
export type EventOptions<Name extends string = string> = CallGuardOptions<
  SocketIoMessage,
  object | string | null,
  SocketIoOutcome,
  Name
>;

/** Options of `limitMessages()`. Without `policy`, only events that name one in `events` are limited. */
export interface MessageOptions<Name extends string = string> extends Defaults<EventOptions<Name>> {
  /** Options that replace the others for an event; false exempts it. */
  readonly events?: Readonly<Record<string, RouteOverride<EventOptions<NoInfer<Name>>>>>;
}

/** The callback with which a handler answers an event. It is the last argument of the event. */
type Acknowledge = (...answers: unknown[]) => void;

/** If more packets than this wait to be sent, the client is not reading, and gets no more denials. */
const MAX_UNSENT_PACKETS = 10_000;

/** The acknowledgements that we added although the client asked for none. Their answers do not reach the client. */
const localAcknowledgements = new WeakSet<Acknowledge>();

/**
 * Limits new connections: `io.use(limitConnections(options))`. A denied client receives "connect_error" with a Denial
 * in `error.data`. A permit is held until the socket disconnects.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 * @example
 * io.use(limitConnections({ limiter, policy: "connections" }));
 */
export function limitConnections<Name extends string>(
  options: ConnectionOptions<Name>,
): (socket: Socket, next: (error?: Error) => void) => void {
  const decide = createCallGuard<Socket, object | string, RequestOutcome>(options, {
    clientIp,
    isAnswer,
  });

  return async (socket, next) => {
    const { exchange, endNow } = watchSocket(socket);
    const verdict = await decide(socket, exchange);

    // The underlying connection may outlive this socket, so stop watching unless a permit or a refund needs its end.
    const awaitsDisconnect = verdict === "proceed" && exchange.isWatched;
    if (!awaitsDisconnect) endNow();

    if (verdict === "proceed") {
      next();
    } else if (verdict !== "gone") {
      const { denial, answer } = verdict;
      next(Object.assign(new Error(denial.detail), { data: answer ?? denial }));
    }
  };
}

/** Returns an exchange that ends with the socket. `endNow` ends it early, and stops watching the connection. */
function watchSocket(socket: Socket): { exchange: ManualExchange; endNow: () => void } {
  const exchange = new ManualExchange();
  const end = (outcome: RequestOutcome) => {
    socket.conn.off("close", endNow);
    exchange.end(outcome);
  };
  const endNow = () => end({ sent: false });

  // A socket that never connects emits no "disconnect", so watch the underlying connection too.
  socket.conn.once("close", endNow);
  socket.once("disconnect", () => end({ sent: true }));
  if (socket.conn.readyState === "closed") endNow();

  return { exchange, endNow };
}

/**
 * Limits the events of each socket: `io.on("connection", limitMessages(options))`. The sender of a denied event
 * receives `{ error: Denial, event }`: in its acknowledgement, or as the event "rate-limited". Permits and refunds
 * wait until the handler calls the acknowledgement, which it then receives even if the client asked for none.
 * A client with the option `retries` always asks for one, so it must pass a callback to see a denial.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 * @example
 * io.on("connection", limitMessages({ limiter, policy: "api" }));
 */
export function limitMessages<Name extends string>(
  options: MessageOptions<Name>,
): (socket: Socket, next?: never) => void {
  const { events, ...defaults } = { ...options };
  const guardOf = createNamedRoutes(defaults, events, (routeOptions: EventOptions) =>
    createCallGuard(routeOptions, { clientIp, isAnswer, isBursty: true }),
  );

  return (socket, nextOfIoUse?: (error: Error) => void) => {
    // Only io.use() passes a second argument. It is the wrong place, because a recovered connection skips it.
    nextOfIoUse?.(new Error('limitMessages() belongs in io.on("connection"), not in io.use()'));

    // The inbox keeps the events in order while they are checked.
    const inbox = new Inbox<SocketIoOutcome>({ sent: false });
    socket.once("disconnect", () => inbox.close());

    socket.use((packet, next) => {
      if (socket.disconnected) {
        socket.disconnect(true);
        return;
      }

      const [name, ...args] = packet;
      const acknowledge = popAcknowledgement(args);
      const message = { socket, event: String(name), args };
      const isAccepted = inbox.offer(packet, {
        decide: (exchange) => guardOf(message.event)?.(message, exchange) ?? "proceed",
        deliver(exchange) {
          if (exchange.isWatched) wrapAcknowledgement(packet, exchange);
          // Socket.IO drops the events of a socket that has disconnected.
          if (socket.connected) exchange.handler.start();
          next();
        },
        deny: (denied) => sendDenial(message, denied, acknowledge),
      });
      if (!isAccepted) socket.disconnect(true);
    });
  };
}

function sendDenial(
  { socket, event }: SocketIoMessage,
  { denial, answer }: Denied<unknown>,
  acknowledge: Acknowledge | undefined,
): void {
  const unsentPackets = Reflect.get(socket.conn, "writeBuffer")?.length;
  if (unsentPackets > MAX_UNSENT_PACKETS) return;

  // Acknowledge even if `onDenied` returned null: the client, or the permit of an earlier middleware, waits for it.
  const reply = answer ?? { error: denial, event };
  acknowledge?.(reply);

  const isSilenced = answer === null;
  if (!isSilenced && !reachesClient(acknowledge)) socket.emit("rate-limited", reply);
}

/** Socket.IO does not report when a handler has finished. So we pass it an acknowledgement that ends the exchange. */
function wrapAcknowledgement(packet: Event, exchange: ManualExchange<SocketIoOutcome>): void {
  const original = popAcknowledgement(packet);
  const acknowledge: Acknowledge = (...answers) => {
    exchange.end({ sent: true, answer: answers[0] });
    exchange.handler.end();
    original?.(...answers);
  };

  if (!reachesClient(original)) localAcknowledgements.add(acknowledge);
  packet.push(acknowledge);
}

function reachesClient(acknowledge: Acknowledge | undefined): boolean {
  return acknowledge !== undefined && !localAcknowledgements.has(acknowledge);
}

function popAcknowledgement(args: unknown[]): Acknowledge | undefined {
  return typeof args.at(-1) === "function" ? (args.pop() as Acknowledge) : undefined;
}

/** Whether a result of `onDenied` can be sent: null, a string, an array or a plain object. */
function isAnswer(result: unknown): boolean {
  if (result === null || typeof result === "string") return true;

  // Compare the constructor by its name, because under Jest, objects may have another `Object.prototype`.
  const isData = Array.isArray(result) || result?.constructor?.name === "Object";
  if (isData) requireJson(result);
  return isData;
}

/**
 * Returns the default key: the client's IPv4 address, or the prefix of its IPv6 address. A key function can use it for
 * anonymous callers. Pass it the function's argument. It follows the option `trustProxy`.
 * @throws TidegateError INVALID_REQUEST, field "key", if there is no usable address.
 * @example
 * // Add it after the middleware that sets `userId`, or all users are counted by address.
 * io.use(limitConnections({ limiter, policy: "api", key: (socket) => socket.data.userId ?? clientIp(socket) }));
 */
export function clientIp(source: Socket | SocketIoMessage): string {
  const { handshake } = "handshake" in source ? source : source.socket;
  return forwardedKey(source, handshake.address, nodeHeaders(handshake));
}

/**
 * Returns the decision of `limitConnections()` for a socket. Undefined if it was skipped.
 * @example
 * io.on("connection", (socket) => socket.emit("remaining", decisionOf(socket)?.remaining));
 */
export function decisionOf(socket: Socket): Decision | undefined {
  return lastDecision(socket);
}
