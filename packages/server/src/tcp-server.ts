// Listens in clear text or with TLS, for gRPC and for the Redis protocol.

import { createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import type { Secure } from "./access/certificates.ts";
import type { Timers } from "./runtime/timers.ts";

/** The protocol on one socket. */
export interface TcpConnection {
  /** Checks the timeouts. Called every second. */
  tick(nowMs: number): void;
  /** Accepts no new calls, and closes the socket after the last answer. */
  shutDown(): void;
}

export interface TcpServerOptions {
  readonly host: string;
  readonly port: number;
  /** Protocols to offer in a TLS handshake. */
  readonly alpn?: string[];
  readonly timers: Timers;
  /** Provides the certificate. Without it, the server speaks clear text. */
  readonly secure?: Secure | undefined;
  /** Limits the number of connections. */
  readonly limitConnections?: (server: Server) => void;
}

export interface TcpServer {
  readonly port: number;
  /**
   * Accepts no new calls, ends streaming calls, and cancels the others after `graceMs`. Resolves when all connections
   * have closed.
   */
  drain(graceMs: number): Promise<void>;
}

const TICK_MS = 1_000;
const HANDSHAKE_MS = 10_000;

/** Starts the server. Rejects with the system's error if the port is not available. */
export async function startTcpServer(
  options: TcpServerOptions,
  connect: (socket: Socket) => TcpConnection,
): Promise<TcpServer> {
  const { host, port, alpn, timers, secure } = options;
  const sockets = new Set<Socket>();
  const connections = new Set<TcpConnection>();
  let stopped: Promise<void> | undefined;
  const accept = (socket: Socket) => {
    const connection = connect(socket);
    connections.add(connection);
    socket.on("close", () => connections.delete(connection));
  };
  const server =
    secure === undefined
      ? createServer(accept)
      : secure((tls) =>
          createTlsServer({ ...tls, ALPNProtocols: alpn, handshakeTimeout: HANDSHAKE_MS }, accept),
        );
  // After the timeout of a handshake, node:tls only reports it.
  server.on("tlsClientError", (_, socket: Socket) => socket.destroy());
  // With TLS, a socket is open before its connection is.
  server.on("connection", (socket: Socket) => {
    socket.setNoDelay(true);
    sockets.add(socket);
    socket.on("close", () => sockets.delete(socket));
  });
  options.limitConnections?.(server);
  await listen(server, host, port);
  const stopTicks = timers.every(TICK_MS, () => {
    const nowMs = timers.now();
    for (const connection of connections) connection.tick(nowMs);
  });
  const cut = () => {
    for (const socket of sockets) socket.destroy();
  };
  return {
    port: (server.address() as { port: number }).port,
    drain(graceMs) {
      stopped ??= new Promise<void>((resolve) => {
        server.close(() => resolve());
        for (const connection of connections) connection.shutDown();
      }).finally(stopTicks);
      if (graceMs === 0) cut();
      else {
        const cancel = timers.after(graceMs, cut);
        stopped.finally(cancel);
      }
      return stopped;
    },
  };
}

function listen(server: Server, host: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen({ host, port }, () => {
      server.off("error", reject);
      resolve();
    });
  });
}
