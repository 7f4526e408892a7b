// Listens in clear text or with TLS, for gRPC and for the Redis protocol.

import { once } from "node:events";
import { type AddressInfo, createServer, type Server } from "node:net";
import {
  createServer as createTlsServer,
  type TlsOptions,
  type Server as TlsServer,
} from "node:tls";
import type { Timers } from "tidegate-control/base";
import { ARRIVAL_MS, type Connection, HIGH_WATER_MARK, type PortRules } from "./connection.ts";
import type { ConnectionBudget } from "./connection-budget.ts";
import { type Address, ListenError, type PortSettings } from "./listen-error.ts";

/** The protocol on one socket. */
export interface TcpProtocol {
  /** Checks the timeouts. Called every second. */
  tick(nowMs: number): void;
  /** Accepts no new calls, and closes the socket after the last answer. */
  shutDown(): void;
}

/** Creates a server with the current certificate, and gives it each renewed one. */
export type Secure = <S extends TlsServer>(create: (options: TlsOptions) => S) => S;

/** The parts that every port needs. */
export interface Listening {
  /** Provides the certificate. Without it, the server speaks clear text. */
  readonly secure?: Secure | undefined;
  readonly budget: ConnectionBudget;
  readonly access: PortRules;
}

export interface TcpServerOptions extends Listening {
  /** Protocols to offer in a TLS handshake. */
  readonly alpn?: string[];
  readonly timers: Timers;
}

export interface TcpServer {
  readonly address: Address;
  /**
   * Accepts no new calls, ends streaming calls, and cancels the others after `graceMs`. Resolves when all connections
   * have closed.
   */
  drain(graceMs: number): Promise<void>;
}

const TICK_MS = 1_000;
const SOCKETS = { noDelay: true, highWaterMark: HIGH_WATER_MARK };

/** @throws ListenError if the port is not available. */
export async function startTcpServer(
  options: TcpServerOptions,
  port: PortSettings,
  connect: (connection: Connection) => TcpProtocol,
): Promise<TcpServer> {
  const { alpn, timers, secure, budget, access } = options;
  const protocols = new Map<Connection, TcpProtocol>();
  let stopped: Promise<void> | undefined;
  const handshake = { ALPNProtocols: alpn, handshakeTimeout: ARRIVAL_MS };
  const server =
    secure === undefined
      ? createServer(SOCKETS)
      : secure((tls) => createTlsServer({ ...tls, ...SOCKETS, ...handshake }));
  budget.watch(server, access, (connection) => {
    protocols.set(connection, connect(connection));
    connection.socket.prependListener("data", (chunk: Buffer) => connection.beforeRead(chunk));
    connection.socket.on("data", (chunk: Buffer) => connection.afterRead(chunk.length));
    connection.socket.on("close", () => protocols.delete(connection));
  });
  const address = await listen(server, port);
  const stopTicks = timers.every(TICK_MS, () => {
    const nowMs = timers.now();
    for (const protocol of protocols.values()) protocol.tick(nowMs);
  });
  const cut = () => {
    for (const { socket } of protocols.keys()) socket.destroy();
  };
  return {
    address,
    drain(graceMs) {
      stopped ??= new Promise<void>((resolve) => {
        server.close(() => resolve());
        for (const protocol of protocols.values()) protocol.shutDown();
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

/** @throws ListenError if the port is not available. */
export async function listen(server: Server, settings: PortSettings): Promise<Address> {
  const { host, port, reusePort } = settings;
  try {
    // Without a host, Node listens on "::", or on 0.0.0.0 if the machine has no IPv6.
    await once(
      server.listen(host === "::" ? { port, reusePort } : { host, port, reusePort }),
      "listening",
    );
  } catch (error) {
    throw new ListenError(settings, error);
  }
  // A failed accept must not end the process.
  server.on("error", () => undefined);
  return { host, port: (server.address() as AddressInfo).port };
}
