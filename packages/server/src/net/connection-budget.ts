// One memory budget for the connections of all ports. If it is full, a new connection is still accepted, and the least
// deserving one is cut. See docs/design/protocols.md.

import type { Server, Socket } from "node:net";
import { Server as TlsServer } from "node:tls";
import { getHeapStatistics } from "node:v8";
import type { Timers } from "tidegate-control/base";
import { type Budget, Connection, type PortRules, RANK } from "./connection.ts";

/** Memory of an idle connection. During a TLS handshake, OpenSSL may hold a message of 128 KiB. */
const BASE_BYTES = { plain: 12_288, tls: 65_536, handshake: 131_072 };
/** File descriptors are limited too, so a connection counts as at least this part of the budget. */
const MAX_CONNECTIONS = 16_000;
/** Unauthenticated connections may always use this part of the budget, so that a new caller can authenticate. */
const UNAUTHENTICATED_SHARE = 1 / 4;
/** Idle time adds to the weight of a connection, up to this limit. */
const MAX_IDLE_MS = 30_000;
/** Memory that the last input of a connection may have taken before its cut. */
const UNMEASURED_BYTES = 262_144;
const TICK_MS = 1_000;

export class ConnectionBudget implements Budget {
  /** The time of the last tick. */
  nowMs: number;
  /** Counts the connections that were cut for their memory or their cost. */
  shedCounts = { connections: 0 };
  readonly stop: () => void;
  readonly #maxBytes: number;
  readonly #connections = new Map<Socket, Connection>();
  /** Oldest first. */
  readonly #unauthenticated = new Set<Connection>();
  #bytes = 0;
  #unauthenticatedBytes = 0;
  #closingBytes = 0;

  constructor(
    timers: Pick<Timers, "now" | "every">,
    maxBytes = Math.max(67_108_864, getHeapStatistics().heap_size_limit / 8),
  ) {
    this.#maxBytes = maxBytes;
    this.nowMs = timers.now();
    this.stop = timers.every(TICK_MS, () => {
      this.nowMs = timers.now();
      for (const connection of this.#connections.values()) connection.tick();
    });
  }

  get isCongested(): boolean {
    return this.#closingBytes > this.#maxBytes / 2;
  }

  /** Puts each connection of a server under the budget. `accept` receives it, with TLS after the handshake. */
  watch(server: Server, rules: PortRules, accept: (connection: Connection) => void): void {
    const connect = (socket: Socket, baseBytes: number) => {
      const connection = this.#open(socket, rules, baseBytes);
      accept(connection);
      connection.measureMemory();
    };
    if (!(server instanceof TlsServer)) {
      server.on("connection", (socket) => connect(socket, BASE_BYTES.plain));
      return;
    }
    // A TLS socket has no public link to its TCP socket, but it has the same addresses.
    const handshakes = new Map<string, Connection>();
    server.on("connection", (socket: Socket) => {
      const name = nameOf(socket);
      const connection = this.#open(socket, { needsNoToken: () => false }, BASE_BYTES.handshake);
      handshakes.set(name, connection);
      socket.on("close", () => handshakes.get(name) === connection && handshakes.delete(name));
      connection.measureMemory();
    });
    server.on("secureConnection", (socket) => {
      const handshake = handshakes.get(nameOf(socket));
      if (handshake !== undefined) this.#close(handshake);
      handshakes.delete(nameOf(socket));
      connect(socket, BASE_BYTES.tls);
    });
    // After the timeout of a handshake, node:tls only reports it. First, because "clientError" would send a response.
    server.prependListener("tlsClientError", (_, socket) => socket.destroy());
    // Otherwise a silent client would delay the stop.
    const close = server.close.bind(server);
    server.close = (closed) => {
      for (const { socket } of handshakes.values()) socket.destroy();
      return close(closed);
    };
  }

  /** Records that the client of a connection has authenticated, or needs no credentials. */
  trust(socket: Socket, rank: number): void {
    const connection = this.#connections.get(socket);
    if (connection === undefined || connection.rank >= rank) return;
    if (this.#unauthenticated.delete(connection)) this.#unauthenticatedBytes -= connection.bytes;
    connection.rank = rank;
  }

  report(connection: Connection, bytes: number): void {
    if (!this.#connections.has(connection.socket)) return;
    this.#set(connection, Math.max(bytes, Math.floor(this.#maxBytes / MAX_CONNECTIONS)));
    while (this.#bytes > this.#maxBytes) this.cut(this.#leastDeserving());
  }

  cut(connection: Connection): void {
    const bytes = connection.bytes + UNMEASURED_BYTES;
    if (!this.#close(connection)) return;
    this.#closingBytes += bytes;
    connection.socket.on("close", () => {
      this.#closingBytes -= bytes;
    });
    this.shedCounts.connections += 1;
    connection.socket.destroy();
    // Later, because the protocol itself may have caused the cut.
    Promise.resolve().then(() => connection.protocol?.release?.());
  }

  #open(socket: Socket, rules: PortRules, baseBytes: number): Connection {
    const connection = new Connection(socket, this, rules, baseBytes);
    this.#connections.set(socket, connection);
    this.#unauthenticated.add(connection);
    socket.on("close", () => this.#close(connection));
    return connection;
  }

  /** Returns false if the connection is closed already. */
  #close(connection: Connection): boolean {
    this.#set(connection, 0);
    this.#unauthenticated.delete(connection);
    return this.#connections.delete(connection.socket);
  }

  #set(connection: Connection, bytes: number): void {
    this.#bytes += bytes - connection.bytes;
    if (connection.rank === RANK.unauthenticated)
      this.#unauthenticatedBytes += bytes - connection.bytes;
    connection.bytes = bytes;
  }

  /** Returns the oldest unauthenticated connection if those exceed their share, or the heaviest of the lowest rank. */
  #leastDeserving(): Connection {
    if (this.#unauthenticatedBytes > this.#maxBytes * UNAUTHENTICATED_SHARE) {
      return this.#unauthenticated.values().next().value!;
    }
    const weightOf = ({ bytes, lastInputMs }: Connection) =>
      bytes * (TICK_MS + Math.min(this.nowMs - lastInputMs, MAX_IDLE_MS));
    let found: Connection | undefined;
    for (const connection of this.#connections.values()) {
      if (connection.rank === RANK.unauthenticated) continue;
      found ??= connection;
      if ((found.rank - connection.rank || weightOf(connection) - weightOf(found)) > 0)
        found = connection;
    }
    return found!;
  }
}

function nameOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}
