// One memory budget for the connections of all ports. If it is full, a new connection is still accepted, and
// another is cut: its socket is destroyed at once. See docs/design/protocols.md.

import type { Server, Socket } from "node:net";
import { Server as TlsServer } from "node:tls";
import { getHeapStatistics } from "node:v8";
import type { Timers } from "tidegate-control/base";
import { type Budget, Connection, type PortRules, RANK } from "./connection.ts";

/** Memory of an idle connection. During a TLS handshake, OpenSSL may hold a message of 128 KiB. */
const BASE_BYTES = { plain: 12_288, tls: 65_536, handshake: 131_072 };
/** File descriptors are limited too, so a connection counts as at least the budget divided by this. */
const MAX_CONNECTIONS = 16_000;
/** Unauthenticated connections may always use this share of the budget, so that a new caller can authenticate. */
const UNAUTHENTICATED_SHARE = 1 / 4;
/** Idle time adds to the weight of a connection, up to this limit. */
const MAX_IDLE_MS = 30_000;
/** Memory that the last input of a connection may have taken before its cut. */
const UNMEASURED_BYTES = 262_144;
const TICK_MS = 1_000;
/** By default, the budget is a share of the heap, but not less than 64 MiB. */
const DEFAULT_HEAP_SHARE = 1 / 8;
const MIN_DEFAULT_BYTES = 67_108_864;
/** No client is exempt from finishing its handshake in time. */
const HANDSHAKE_RULES: PortRules = { needsNoToken: () => false };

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
  /** Memory of connections that are cut, but whose sockets have not closed yet. */
  #closingBytes = 0;

  constructor(
    timers: Pick<Timers, "now" | "every">,
    maxBytes = Math.max(
      MIN_DEFAULT_BYTES,
      getHeapStatistics().heap_size_limit * DEFAULT_HEAP_SHARE,
    ),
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
      const connection = this.#add(socket, rules, baseBytes);
      accept(connection);
      connection.measureMemory();
    };

    if (server instanceof TlsServer) {
      this.#watchHandshakes(server, (socket) => connect(socket, BASE_BYTES.tls));
    } else {
      server.on("connection", (socket) => connect(socket, BASE_BYTES.plain));
    }
  }

  /** Counts each TCP socket as a connection until its handshake ends. Then `onSecure` receives the TLS socket. */
  #watchHandshakes(server: TlsServer, onSecure: (socket: Socket) => void): void {
    // A TLS socket has no public link to its TCP socket, but it has the same addresses.
    const handshakes = new Map<string, Connection>();

    server.on("connection", (socket: Socket) => {
      const addresses = addressesOf(socket);
      const connection = this.#add(socket, HANDSHAKE_RULES, BASE_BYTES.handshake);
      handshakes.set(addresses, connection);
      socket.on("close", () => {
        if (handshakes.get(addresses) === connection) handshakes.delete(addresses);
      });
      connection.measureMemory();
    });
    server.on("secureConnection", (socket) => {
      const addresses = addressesOf(socket);
      const handshake = handshakes.get(addresses);
      if (handshake !== undefined) this.#remove(handshake);
      handshakes.delete(addresses);
      onSecure(socket);
    });

    // If a handshake times out, node:tls only reports it. This listener runs first, or "clientError" would respond.
    server.prependListener("tlsClientError", (_, socket) => socket.destroy());

    // A client that is silent in its handshake must not delay the stop of the server.
    const close = server.close.bind(server);
    server.close = (closed) => {
      for (const { socket } of handshakes.values()) socket.destroy();
      return close(closed);
    };
  }

  /** Raises the rank of a connection whose client has authenticated, or needs no credentials. */
  trust(socket: Socket, rank: number): void {
    const connection = this.#connections.get(socket);
    if (connection === undefined || connection.rank >= rank) return;

    if (connection.rank === RANK.unauthenticated) {
      this.#unauthenticated.delete(connection);
      this.#unauthenticatedBytes -= connection.budgetedBytes;
    }
    connection.rank = rank;
  }

  report(connection: Connection, bytes: number): void {
    if (!this.#connections.has(connection.socket)) return;

    const minBytes = Math.floor(this.#maxBytes / MAX_CONNECTIONS);
    this.#setBytes(connection, Math.max(bytes, minBytes));
    while (this.#bytes > this.#maxBytes) this.cut(this.#chooseVictim());
  }

  cut(connection: Connection): void {
    if (!this.#connections.has(connection.socket)) return;

    const closingBytes = connection.budgetedBytes + UNMEASURED_BYTES;
    this.#remove(connection);
    this.#closingBytes += closingBytes;
    connection.socket.on("close", () => {
      this.#closingBytes -= closingBytes;
    });

    this.shedCounts.connections += 1;
    connection.socket.destroy();
    // The protocol itself may have caused the cut, so it is released only after its code has returned.
    Promise.resolve().then(() => connection.protocol?.release?.());
  }

  #add(socket: Socket, rules: PortRules, baseBytes: number): Connection {
    const connection = new Connection(socket, this, rules, baseBytes);
    this.#connections.set(socket, connection);
    this.#unauthenticated.add(connection);
    socket.on("close", () => this.#remove(connection));
    return connection;
  }

  #remove(connection: Connection): void {
    this.#setBytes(connection, 0);
    this.#unauthenticated.delete(connection);
    this.#connections.delete(connection.socket);
  }

  #setBytes(connection: Connection, bytes: number): void {
    const growth = bytes - connection.budgetedBytes;
    connection.budgetedBytes = bytes;
    this.#bytes += growth;
    if (connection.rank === RANK.unauthenticated) this.#unauthenticatedBytes += growth;
  }

  /**
   * Returns the oldest unauthenticated connection if those exceed their share. Otherwise the others exceed theirs, and
   * it returns the heaviest of their lowest rank. So there is always a victim while the budget is exceeded.
   */
  #chooseVictim(): Connection {
    if (this.#unauthenticatedBytes > this.#maxBytes * UNAUTHENTICATED_SHARE) {
      const [oldest] = this.#unauthenticated;
      return oldest!;
    }

    let victim: Connection | undefined;
    for (const connection of this.#connections.values()) {
      if (connection.rank === RANK.unauthenticated) continue;
      if (victim === undefined || isCutBefore(connection, victim)) victim = connection;
    }
    return victim!;
  }
}

function isCutBefore(connection: Connection, other: Connection): boolean {
  if (connection.rank !== other.rank) return connection.rank < other.rank;
  return weightOf(connection) > weightOf(other);
}

/** Memory times idle time. A tick is added, so that active connections still compare by their memory. */
function weightOf({ budgetedBytes, idleMs }: Connection): number {
  return budgetedBytes * (TICK_MS + Math.min(idleMs, MAX_IDLE_MS));
}

function addressesOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}
