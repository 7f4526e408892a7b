// One memory budget for the connections of all ports. If it is full, a new connection is still accepted, and the least
// deserving one is cut. See docs/design/protocols.md.

import type { Server, Socket } from "node:net";
import { Server as TlsServer } from "node:tls";
import { getHeapStatistics } from "node:v8";
import type { Timers } from "tidegate-control/base";
import { Account, type Ledger, type PortRules, RANK } from "./account.ts";

/** Memory of an idle connection. During a TLS handshake, OpenSSL may hold a message of 128 KiB. */
const BASE_BYTES = { plain: 12_288, tls: 65_536, handshake: 131_072 };
/** File descriptors are limited too, so a connection counts as at least this part of the budget. */
const MAX_CONNECTIONS = 16_000;
/** Strangers may always use this part of the budget, so that a new caller gets the time to authenticate. */
const STRANGERS_SHARE = 1 / 4;
/** Idle time adds to the weight of a connection, up to this limit. */
const MAX_IDLE_MS = 30_000;
/** Memory that the last input of a connection may have taken before its cut. */
const UNBOOKED_BYTES = 262_144;
const TICK_MS = 1_000;

export class ConnectionBudget implements Ledger {
  /** The time of the last tick. */
  nowMs: number;
  /** Counts the connections that were cut for their memory or their work. */
  shedCounts = { connections: 0 };
  readonly stop: () => void;
  readonly #maxBytes: number;
  readonly #accounts = new Map<Socket, Account>();
  /** Oldest first. */
  readonly #strangers = new Set<Account>();
  #bytes = 0;
  #strangersBytes = 0;
  #closingBytes = 0;

  constructor(
    timers: Pick<Timers, "now" | "every">,
    maxBytes = Math.max(67_108_864, getHeapStatistics().heap_size_limit / 8),
  ) {
    this.#maxBytes = maxBytes;
    this.nowMs = timers.now();
    this.stop = timers.every(TICK_MS, () => {
      this.nowMs = timers.now();
      for (const account of this.#accounts.values()) account.tick();
    });
  }

  get isCongested(): boolean {
    return this.#closingBytes > this.#maxBytes / 2;
  }

  /** Opens an account for each connection of a server. `accept` receives it, with TLS after the handshake. */
  watch(server: Server, rules: PortRules, accept: (account: Account) => void): void {
    const connect = (socket: Socket, baseBytes: number) => {
      const account = this.#open(socket, rules, baseBytes);
      accept(account);
      account.update();
    };
    if (!(server instanceof TlsServer)) {
      server.on("connection", (socket) => connect(socket, BASE_BYTES.plain));
      return;
    }
    // A TLS socket has no public link to its TCP socket, but it has the same addresses.
    const handshakes = new Map<string, Account>();
    server.on("connection", (socket: Socket) => {
      const name = nameOf(socket);
      const account = this.#open(socket, { allows: () => false }, BASE_BYTES.handshake);
      handshakes.set(name, account);
      socket.on("close", () => handshakes.get(name) === account && handshakes.delete(name));
      account.update();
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
    const account = this.#accounts.get(socket);
    if (account === undefined || account.rank >= rank) return;
    if (this.#strangers.delete(account)) this.#strangersBytes -= account.bytes;
    account.rank = rank;
  }

  book(account: Account, bytes: number): void {
    if (!this.#accounts.has(account.socket)) return;
    this.#set(account, Math.max(bytes, Math.floor(this.#maxBytes / MAX_CONNECTIONS)));
    while (this.#bytes > this.#maxBytes) this.cut(this.#leastDeserving());
  }

  cut(account: Account): void {
    const bytes = account.bytes + UNBOOKED_BYTES;
    if (!this.#close(account)) return;
    this.#closingBytes += bytes;
    account.socket.on("close", () => {
      this.#closingBytes -= bytes;
    });
    this.shedCounts.connections += 1;
    account.socket.destroy();
    // Later, because the tenant itself may have caused the cut.
    Promise.resolve().then(() => account.tenant?.release?.());
  }

  #open(socket: Socket, rules: PortRules, baseBytes: number): Account {
    const account = new Account(socket, this, rules, baseBytes);
    this.#accounts.set(socket, account);
    this.#strangers.add(account);
    socket.on("close", () => this.#close(account));
    return account;
  }

  /** Returns false if the account is closed already. */
  #close(account: Account): boolean {
    this.#set(account, 0);
    this.#strangers.delete(account);
    return this.#accounts.delete(account.socket);
  }

  #set(account: Account, bytes: number): void {
    this.#bytes += bytes - account.bytes;
    if (account.rank === RANK.stranger) this.#strangersBytes += bytes - account.bytes;
    account.bytes = bytes;
  }

  /** Returns the oldest stranger if strangers exceed their share. Otherwise the heaviest caller of the lowest rank. */
  #leastDeserving(): Account {
    if (this.#strangersBytes > this.#maxBytes * STRANGERS_SHARE) {
      return this.#strangers.values().next().value!;
    }
    const weightOf = ({ bytes, activeMs }: Account) =>
      bytes * (TICK_MS + Math.min(this.nowMs - activeMs, MAX_IDLE_MS));
    let found: Account | undefined;
    for (const account of this.#accounts.values()) {
      if (account.rank === RANK.stranger) continue;
      found ??= account;
      if ((found.rank - account.rank || weightOf(account) - weightOf(found)) > 0) found = account;
    }
    return found!;
  }
}

function nameOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}
