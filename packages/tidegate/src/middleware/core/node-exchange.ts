// Requests and responses of Node's own HTTP server, for the frameworks that are built on it.

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Exchange } from "./exchange.ts";
import type { RateLimitHeaders } from "./response/rate-limit-headers.ts";

/** Sets header fields, unless the response has begun. */
export function setHeaders(res: ServerResponse, headers: RateLimitHeaders): void {
  if (res.headersSent) return;
  for (const name in headers) res.setHeader(name, headers[name as keyof RateLimitHeaders]!);
}

/** See `Framework.fingerprint`. */
export function fingerprintOf(req: IncomingMessage, url = req.url): string | undefined {
  const { rawHeaders, socket } = req;
  if (!Array.isArray(rawHeaders) || rawHeaders.length === 0) return undefined;
  return [req.method, url, socket?.remoteAddress, ...rawHeaders].join("\n");
}

/** Watches a request and its response. */
export function watchExchange(req: IncomingMessage, res: ServerResponse): Exchange {
  const { socket } = req;
  const isOver = () => res.closed || socket?.destroyed === true;
  return {
    abandoned: () => isOver() && !res.writableFinished,
    onceOver(work) {
      if (isOver()) {
        work();
        return () => {};
      }
      const forget = () => {
        res.off("close", over);
        forgetSocket();
      };
      const over = () => {
        forget();
        work();
      };
      res.once("close", over);
      const forgetSocket = onSocketClose(socket, over);
      return forget;
    },
  };
}

const workBySocket = new WeakMap<Socket, Set<() => void>>();

/**
 * Calls `work` when a connection closes. Before Node 24, a pipelined response that waits for an earlier one gets no
 * "close" event then. All responses of a connection share one listener.
 */
function onSocketClose(socket: Socket | undefined, work: () => void): () => void {
  if (socket === undefined) return () => {};
  const works = workBySocket.get(socket) ?? new Set();
  if (!workBySocket.has(socket))
    socket.once("close", () => {
      for (const callback of [...works]) callback();
    });
  workBySocket.set(socket, works.add(work));
  return () => works.delete(work);
}
