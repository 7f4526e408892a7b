// One memory budget for the connections of all ports. If it is full, a new connection is still accepted, and
// another is cut: its socket is destroyed at once. The victim is chosen by its rank, which tells how far its client is
// trusted: unauthenticated, anonymous or named. See docs/design/service.md.

import type { Server, Socket } from "node:net";
import { Server as TlsServer } from "node:tls";
import { getHeapStatistics } from "node:v8";
import type { Timers } from "tidegate-control/base";
import { type Budget, Connection, type PortRules, RANK, type Rank } from "./connection.ts";
import { watchHandshakes } from "./tls-handshakes.ts";

/** Memory of an idle connection. During a TLS handshake, OpenSSL may hold a message of 128 KiB. */
const BASE_BYTES = { plain: 12_288, tls: 65_536, handshake: 131_072 };
/** File descriptors are limited too. Each connection counts as at least 1/16,000 of the budget, so no more fit. */
const MAX_CONNECTIONS = 16_000;
/** Unauthenticated connections may always use this share of the budget, so that a new caller can authenticate. */
const UNAUTHENTICATED_SHARE = 1 / 4;
/** Idle time adds to the weight of a connection, up to this limit. */
const MAX_IDLE_MS = 30_000;
/** Memory is measured only after input is read. So a cut connection is assumed to have this much more. */
const UNMEASURED_BYTES = 262_144;
/** The budget is congested if connections that are cut, but not yet closed, have more than this share of it. */
const CONGESTED_SHARE = 1 / 2;
const TICK_MS = 1_000;
/** By default, the budget is a share of the heap, but not less than 64 MiB. */
const DEFAULT_HEAP_SHARE = 1 / 8;
const MIN_DEFAULT_BYTES = 67_108_864;
/** No client is exempt from finishing its handshake in time. */
const HANDSHAKE_RULES: PortRules = { needsNoToken: () => false };

/** A connection, and the memory that is counted for it. */
interface Account {
  readonly connection: Connection;
  bytes: number;
}

export class ConnectionBudget implements Budget {
  /** The time of the last tick. */
  nowMs: number;
  /** Counts the cuts. The budget exists before the metrics do, so open-limiter.ts replaces this by their counter. */
  shedCounts = { connections: 0 };
  readonly stop: () => void;
  readonly #maxBytes: number;
  readonly #accounts = new Map<Socket, Account>();
  /** Oldest first. */
  readonly #unauthenticated = new Set<Account>();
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
      for (const { connection } of this.#accounts.values()) connection.tick();
    });
  }

  get isCongested(): boolean {
    return this.#closingBytes > this.#maxBytes * CONGESTED_SHARE;
  }

  /** Puts each connection of a server under the budget. `accept` receives it, with TLS after the handshake. */
  watch(server: Server, rules: PortRules, accept: (connection: Connection) => void): void {
    const connect = (socket: Socket, baseBytes: number) => {
      const connection = this.#add(socket, rules, baseBytes);
      accept(connection);
      connection.measureMemory();
    };

    if (!(server instanceof TlsServer)) {
      server.on("connection", (socket) => connect(socket, BASE_BYTES.plain));
      return;
    }

    // The TCP socket counts as a connection until the TLS socket takes its place.
    watchHandshakes(server, {
      started: (tcpSocket) => {
        this.#add(tcpSocket, HANDSHAKE_RULES, BASE_BYTES.handshake).measureMemory();
      },
      succeeded: (tlsSocket, tcpSocket) => {
        if (tcpSocket !== undefined) this.#remove(tcpSocket);
        connect(tlsSocket, BASE_BYTES.tls);
      },
    });
  }

  /** Raises the rank of a connection whose client has authenticated, or needs no credentials. */
  trust(socket: Socket, rank: Rank): void {
    const account = this.#accounts.get(socket);
    if (account === undefined || account.connection.rank >= rank) return;

    if (isUnauthenticated(account)) {
      this.#unauthenticated.delete(account);
      this.#unauthenticatedBytes -= account.bytes;
    }
    account.connection.rank = rank;
  }

  /** Sets the memory of a connection. Then it cuts connections, possibly this one, until the total fits. */
  updateAndEvict({ socket }: Connection, bytes: number): void {
    const account = this.#accounts.get(socket);
    if (account === undefined) return;

    const minBytes = Math.floor(this.#maxBytes / MAX_CONNECTIONS);
    this.#setBytes(account, Math.max(bytes, minBytes));
    while (this.#bytes > this.#maxBytes) this.cut(this.#chooseVictim().connection);
  }

  cut(connection: Connection): void {
    const { socket } = connection;
    const account = this.#accounts.get(socket);
    if (account === undefined) return;

    const closingBytes = account.bytes + UNMEASURED_BYTES;
    this.#remove(socket);
    this.#closingBytes += closingBytes;
    socket.on("close", () => {
      this.#closingBytes -= closingBytes;
    });

    this.shedCounts.connections += 1;
    socket.destroy();
    // The protocol itself may have caused the cut, so it is released only after its code has returned.
    Promise.resolve().then(() => connection.protocol?.release?.());
  }

  #add(socket: Socket, rules: PortRules, baseBytes: number): Connection {
    const account = { connection: new Connection(socket, this, rules, baseBytes), bytes: 0 };
    this.#accounts.set(socket, account);
    this.#unauthenticated.add(account);
    socket.on("close", () => this.#remove(socket));
    return account.connection;
  }

  #remove(socket: Socket): void {
    const account = this.#accounts.get(socket);
    if (account === undefined) return;

    this.#setBytes(account, 0);
    this.#unauthenticated.delete(account);
    this.#accounts.delete(socket);
  }

  #setBytes(account: Account, bytes: number): void {
    const growth = bytes - account.bytes;
    account.bytes = bytes;
    this.#bytes += growth;
    if (isUnauthenticated(account)) this.#unauthenticatedBytes += growth;
  }

  /**
   * If unauthenticated connections exceed their share, the oldest of them is the victim. Otherwise it is one of the
   * others: anonymous before named, and then by `weightOf`. The budget is exceeded, so that group is never empty.
   */
  #chooseVictim(): Account {
    if (this.#unauthenticatedBytes > this.#maxBytes * UNAUTHENTICATED_SHARE) {
      const [oldest] = this.#unauthenticated;
      return oldest!;
    }

    let victim: Account | undefined;
    for (const account of this.#accounts.values()) {
      if (isUnauthenticated(account)) continue;
      if (victim === undefined || isCutBefore(account, victim)) victim = account;
    }
    return victim!;
  }
}

function isUnauthenticated({ connection }: Account): boolean {
  return connection.rank === RANK.unauthenticated;
}

function isCutBefore(account: Account, other: Account): boolean {
  const rankDifference = account.connection.rank - other.connection.rank;
  return rankDifference === 0 ? weightOf(account) > weightOf(other) : rankDifference < 0;
}

/** Memory times idle time. A tick is added, so that active connections still compare by their memory. */
function weightOf({ bytes, connection }: Account): number {
  return bytes * (TICK_MS + Math.min(connection.idleMs, MAX_IDLE_MS));
}
