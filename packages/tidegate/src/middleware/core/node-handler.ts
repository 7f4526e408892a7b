// Detects the end of a handler in Express, Fastify and Nest, which do not pass the handler's promise to a middleware.
// The only evidence is what the handler does with its response, on which Node emits no events after a disconnect.

import type { EventEmitter } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { HandlerState } from "./handler-state.ts";
import { isOwnCloseListener, watchExchange } from "./node-exchange.ts";

/** Call it before the handler starts. */
export function watchNodeHandler(req: IncomingMessage, res: ServerResponse): HandlerState {
  const handler = new HandlerState();
  // The response of a WebSocket is never ended. Its permit belongs to the connection.
  const isUpgrade = Reflect.get(req, "upgrade") === true;
  if (res.writableEnded || isUpgrade) return handler;

  handler.start();
  endAfterCall(handler, res, "end");
  endAfterCall(handler, res, "destroy");
  let isPiped = false;
  res.once("pipe", () => {
    isPiped = true;
  });

  const emitters = [req, res, req.socket];
  const earlierListeners = listCloseListeners(emitters);
  const exchange = watchExchange(req, res);

  exchange.onceOver(() => {
    if (!exchange.abandoned()) return;

    // The handler of a stream usually stops in a listener for "close", and never calls end(). A pipe always does. If a
    // handler throws after its first write, Express closes the connection instead of answering.
    const listensForClose = listCloseListeners(emitters).some(
      (listener) => !earlierListeners.includes(listener),
    );
    const isClosedByServer = !req.socket?.readableEnded && !req.socket?.errored;
    if (isPiped || (res.headersSent && (listensForClose || isClosedByServer))) {
      handler.end();
      return;
    }

    // A later middleware, such as `compression`, may have wrapped end(), and may not pass the call on any more.
    endAfterCall(handler, res, "end");
    res.once("pipe", () => handler.end());
    if (res.headersSent) endAfterCall(handler, req.socket, "destroy");
  });
  return handler;
}

/** Wraps a method with which a handler finishes its response. */
export function endAfterCall<Name extends string>(
  handler: HandlerState,
  response: Record<Name, (...args: never[]) => unknown>,
  name: Name,
): void {
  const method = response[name];
  response[name] = function (this: unknown, ...args) {
    try {
      return Reflect.apply(method, this, args);
    } finally {
      handler.end();
    }
  };
}

/** Returns those of the application. A mocked request may have no socket. */
function listCloseListeners(emitters: readonly (EventEmitter | undefined)[]): object[] {
  const listeners = emitters.flatMap((emitter) => emitter?.listeners?.("close") ?? []);
  return listeners.filter((listener) => !isOwnCloseListener(listener));
}
