// Detects the end of a handler in Express, Fastify and Nest, which do not pass the handler's promise to a middleware.
// The only evidence is what the handler does with its response, on which Node emits no events after a disconnect.

import type { IncomingMessage, ServerResponse } from "node:http";
import { HandlerState } from "./handler-state.ts";
import { isOwnCloseListener } from "./node-exchange.ts";

/** Call it before the handler starts. */
export function watchNodeHandler(req: IncomingMessage, res: ServerResponse): HandlerState {
  // The response of a WebSocket is never ended. Its permit belongs to the connection.
  const isUpgrade = Reflect.get(req, "upgrade") === true;
  if (res.writableEnded || isUpgrade) return new HandlerState();

  const handler = new HandlerState(afterDisconnect);
  handler.start();
  endAfterCall(handler, res, "end");
  endAfterCall(handler, res, "destroy");
  let isPiped = false;
  res.on("pipe", () => {
    isPiped = true;
  });
  const earlierListeners = listCloseListeners(req, res);

  function afterDisconnect(): void {
    // The handler of a stream usually stops in a listener for "close", and never calls end(). A pipe always does. If a
    // handler throws after its first write, Express closes the connection instead of answering.
    const listensForClose = listCloseListeners(req, res).some(
      (listener) => !isOwnCloseListener(listener) && !earlierListeners.includes(listener),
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
  }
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

/** A mocked request may be no emitter, and may have no socket. */
function listCloseListeners(req: IncomingMessage, res: ServerResponse): object[] {
  return [
    ...(req.listeners?.("close") ?? []),
    ...(res.listeners?.("close") ?? []),
    ...(req.socket?.listeners?.("close") ?? []),
  ];
}
