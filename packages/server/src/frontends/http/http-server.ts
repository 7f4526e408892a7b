// Listens on the HTTP port and on the Unix socket, and drains their connections. routes.ts answers the requests.

import type { Server as HttpListener, RequestListener } from "node:http";
import { Server, type Socket } from "node:net";
import { nextTick, type Timers, within } from "tidegate-control/base";
import { PROBLEM_TYPE, ProblemError } from "../../base/problem.ts";
import { createWebServer, MAX_HEADER_BYTES } from "../../net/http/web-server.ts";
import type { PortSettings } from "../../net/listen-error.ts";
import { listen } from "../../net/tcp-server.ts";
import { listenOnSocket } from "../../net/unix-socket.ts";
import type { FrontendContext, OpenFrontend } from "../frontend.ts";
import { createHttpRouter } from "./routes.ts";

/** While the service stops, connections stay open this long for requests that are already on their way. */
const LINGER_MS = 200;
const KEEP_ALIVE_MS = 72_000;

/**
 * @param socket path of a Unix socket that serves the same routes, without TLS.
 * @throws TidegateError INVALID_OPTION if the port or the socket is not available.
 */
export async function startHttpServer(
  context: FrontendContext,
  port: PortSettings,
  socket?: string,
): Promise<OpenFrontend> {
  const router = createHttpRouter(context);
  const tcp = createServer(context, router);
  const address = await listen(tcp.server, port);
  const listeners = [tcp];

  if (socket !== undefined) {
    const unix = createServer({ ...context, secure: undefined }, router);
    try {
      await listenOnSocket(unix.server, socket);
    } catch (error) {
      await tcp.drain(0);
      throw error;
    }
    listeners.push(unix);
  }

  return {
    address,
    async drain(graceMs) {
      await Promise.all(listeners.map((listener) => listener.drain(graceMs)));
    },
  };
}

/** Returns a server that does not listen yet. */
export function createServer(context: FrontendContext, router: RequestListener) {
  const server = createWebServer(context, router, { keepAliveTimeout: KEEP_ALIVE_MS });
  server.on("clientError", answerClientError);

  let closed: Promise<void> | undefined;
  return {
    server,
    /**
     * With a grace period, it finishes the requests that have arrived, or arrive within LINGER_MS. A later call with a
     * `graceMs` of 0 closes whatever is left. Both resolve when the last connection is closed.
     */
    async drain(graceMs: number): Promise<void> {
      if (graceMs > 0) await stopListening(server, Math.min(graceMs, LINGER_MS), context.timers);

      closed ??= new Promise((resolve) => server.close(() => resolve()));
      if (graceMs > 0) server.closeUnlessAnswering();
      else server.closeAllConnections();
      await closed;
    },
  };
}

/**
 * Stops listening. Resolves when all connections are closed, or after `graceMs`. Until then, open connections still
 * answer a request that is already on its way. If they were closed immediately, its caller would get a reset.
 */
async function stopListening(server: HttpListener, graceMs: number, timers: Timers): Promise<void> {
  // Not server.close(): for HTTP, it closes idle connections immediately.
  const closed = new Promise((resolve) => Server.prototype.close.call(server, resolve));
  await within(graceMs, timers, closed);
  // If this process was busy, a request may have arrived already. Let it read that first.
  await nextTick(timers);
}

/** Translates an error code of node:http. */
function toProblem(code: string | undefined): ProblemError {
  switch (code) {
    case "HPE_HEADER_OVERFLOW":
      return new ProblemError(
        "header-too-large",
        `The header may have ${MAX_HEADER_BYTES} bytes at most.`,
      );
    case "ERR_HTTP_REQUEST_TIMEOUT":
      return new ProblemError("request-timeout", "The request did not arrive in time.");
    default:
      return new ProblemError("invalid-request", "The request is not valid HTTP.");
  }
}

/** Answers a request that node:http rejected. There is no response object, so it writes to the socket and closes it. */
function answerClientError(error: Error & { readonly code?: string }, socket: Socket): void {
  // A client that does not read its responses would not read this one either.
  if (error.code === "ECONNRESET" || !socket.writable || socket.writableNeedDrain) {
    socket.destroy();
    return;
  }

  const problem = toProblem(error.code).details;
  const body = JSON.stringify(problem);
  socket.write(
    `HTTP/1.1 ${problem.status} ${problem.title}\r\nConnection: close\r\n` +
      `Content-Type: ${PROBLEM_TYPE}\r\nContent-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`,
  );
  // Not end(), which waits for the client to close its side.
  socket.destroySoon();
}
