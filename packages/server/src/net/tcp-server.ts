// Listens in clear text or with TLS, for gRPC and for the Redis protocol.

import { once } from "node:events";
import { type AddressInfo, createServer, type Server } from "node:net";
import {
  createServer as createTlsServer,
  type TlsOptions,
  type Server as TlsServer,
} from "node:tls";
import type { Timers } from "tidegate-control/base";
import { type Account, ARRIVAL_MS, HIGH_WATER_MARK, type PortRules } from "./account.ts";
import type { ConnectionBudget } from "./connection-budget.ts";
import { type Address, ListenError, type PortSettings } from "./listen-error.ts";

/** The protocol on one socket. */
export interface TcpConnection {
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
  connect: (account: Account) => TcpConnection,
): Promise<TcpServer> {
  const { alpn, timers, secure, budget, access } = options;
  const connections = new Map<Account, TcpConnection>();
  let stopped: Promise<void> | undefined;
  const handshake = { ALPNProtocols: alpn, handshakeTimeout: ARRIVAL_MS };
  const server =
    secure === undefined
      ? createServer(SOCKETS)
      : secure((tls) => createTlsServer({ ...tls, ...SOCKETS, ...handshake }));
  budget.watch(server, access, (account) => {
    connections.set(account, connect(account));
    account.socket.prependListener("data", (chunk: Buffer) => account.screen(chunk));
    account.socket.on("data", (chunk: Buffer) => account.received(chunk.length));
    account.socket.on("close", () => connections.delete(account));
  });
  const address = await listen(server, port);
  const stopTicks = timers.every(TICK_MS, () => {
    const nowMs = timers.now();
    for (const connection of connections.values()) connection.tick(nowMs);
  });
  const cut = () => {
    for (const { socket } of connections.keys()) socket.destroy();
  };
  return {
    address,
    drain(graceMs) {
      stopped ??= new Promise<void>((resolve) => {
        server.close(() => resolve());
        for (const connection of connections.values()) connection.shutDown();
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
