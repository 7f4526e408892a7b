// The HTTP port: the routes under /v1, their OpenAPI document, and the health probes.

import type { Server as HttpListener, RequestListener } from "node:http";
import { Server, type Socket } from "node:net";
import { createProblem, PROBLEM_TYPE, type ProblemName } from "../../base/problem.ts";
import type { Timers } from "../../base/timers.ts";
import { createWebServer, MAX_HEADER_BYTES } from "../../net/http/web-server.ts";
import { listenError } from "../../net/listen-error.ts";
import { type Listening, listen } from "../../net/tcp-server.ts";
import { listenOnSocket } from "../../net/unix-socket.ts";
import { createGateHandler } from "../gate/gate-route.ts";
import { createListener, type HttpOptions } from "./routes.ts";

const KEEP_ALIVE_TIMEOUT_MS = 72_000;
/** While the service stops, connections stay open this long for requests that are already on their way. */
const LEAVE_MS = 200;

export interface HttpServer {
  readonly port: number;
  /**
   * Accepts no new connections, and closes each open one after its next response. After 200 ms, or after `graceMs` if
   * that is less, it closes all connections without a whole request. Resolves when all requests are answered.
   */
  drain(graceMs: number): Promise<void>;
  /** Closes all connections immediately. */
  close(): Promise<void>;
}

/**
 * Starts the server.
 * @throws TidegateError INVALID_OPTION, field "httpPort" or "socket", if the address is not available.
 */
export async function startHttpServer(
  options: HttpOptions &
    Listening & {
      readonly host: string;
      readonly port: number;
      /** Path of a Unix socket that serves the same routes, without TLS. */
      readonly socket?: string | undefined;
    },
): Promise<HttpServer> {
  const { host, port, socket } = options;
  const listener = createListener(options, createGateHandler(options));
  const tcp = createServer(options, listener);
  const bound = await listen(tcp.server, host, port).catch((error: unknown) => {
    throw listenError("httpPort", host, port, error);
  });
  const all = [tcp];
  if (socket !== undefined) {
    const unix = createServer({ ...options, secure: undefined }, listener);
    await listenOnSocket(unix.server, socket).catch(async (error: unknown) => {
      await tcp.close();
      throw error;
    });
    all.push(unix);
  }
  return {
    port: bound,
    async drain(graceMs) {
      await Promise.all(all.map((one) => one.drain(graceMs)));
    },
    async close() {
      await Promise.all(all.map((one) => one.close()));
    },
  };
}

function createServer(
  options: HttpOptions & Listening,
  listener: RequestListener,
): Omit<HttpServer, "port"> & { readonly server: HttpListener } {
  const { timers } = options;
  const server = createWebServer(options, listener, { keepAliveTimeout: KEEP_ALIVE_TIMEOUT_MS });
  server.on("clientError", answerClientError);
  let drained: Promise<void> | undefined;
  let closed: Promise<void> | undefined;
  const close = () => {
    closed ??= new Promise((resolve) => server.close(() => resolve()));
    return closed;
  };
  return {
    server,
    drain(graceMs) {
      drained ??= leave(server, Math.min(graceMs, LEAVE_MS), timers).then(() => {
        server.closeUnlessAnswering();
        return close();
      });
      return drained;
    },
    async close() {
      const all = close();
      server.closeAllConnections();
      await all;
    },
  };
}

/**
 * Stops listening. Resolves when all connections are closed, or after `graceMs`. Until then, open connections still
 * answer a request that is already on its way. If they were closed immediately, its caller would get a reset.
 */
function leave(server: HttpListener, graceMs: number, timers: Timers): Promise<void> {
  return new Promise((resolve) => {
    const cancel = timers.after(graceMs, resolve);
    // Not server.close(): for HTTP, it closes idle connections immediately.
    Server.prototype.close.call(server, () => {
      cancel();
      resolve();
    });
  });
}

const CLIENT_ERRORS: Readonly<Record<string, readonly [ProblemName, string]>> = {
  HPE_HEADER_OVERFLOW: [
    "header-too-large",
    `The header may have ${MAX_HEADER_BYTES} bytes at most.`,
  ],
  ERR_HTTP_REQUEST_TIMEOUT: ["request-timeout", "The request did not arrive in time."],
};

/** Answers a request that node:http rejected. There is no response object, so it writes to the socket and closes it. */
function answerClientError(error: Error & { readonly code?: string }, socket: Socket): void {
  // A client that does not read its responses would not read this one either.
  if (error.code === "ECONNRESET" || !socket.writable || socket.writableNeedDrain) {
    socket.destroy();
    return;
  }
  const [name, detail] = CLIENT_ERRORS[error.code ?? ""] ?? [
    "invalid-request",
    "The request is not valid HTTP.",
  ];
  const problem = createProblem(name, detail);
  const body = JSON.stringify(problem);
  socket.write(
    `HTTP/1.1 ${problem.status} ${problem.title}\r\nConnection: close\r\n` +
      `Content-Type: ${PROBLEM_TYPE}\r\nContent-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`,
  );
  // Not end(), which waits for the client to close its side.
  socket.destroySoon();
}
