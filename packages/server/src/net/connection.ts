// The bounds of one connection, on any port. Its protocol closes it gracefully; a cut destroys the socket at once.
//
//   bound                        closed gracefully    cut
//   memory                                            above 16 MiB, or if the shared budget is full
//   age                          after 60 to 72 s
//   time while unauthenticated   after 10 s           after 20 s
//   cost while unauthenticated   above 1 MiB          above 2 MiB
//
// The last two bounds are the allowance of a client that has not authenticated.
// The cost stands for processor time, and is counted in bytes: the input, plus a fixed amount for each chunk and call.

import type { Socket } from "node:net";

/** Time for a request to arrive, and for its response to be read. */
export const ARRIVAL_MS = 10_000;
/** Memory of a Buffer besides its content. It makes small pieces take a hundred times their size. */
export const PIECE_BYTES = 512;
/** A socket buffers this many bytes before it stops reading. Each of them may be a piece of its own. */
export const HIGH_WATER_MARK = 1_024;
export const MAX_CONNECTION_BYTES = 16_777_216;
/** The cost of a request, or of a message of a stream. */
export const CALL_COST = 1_024;

/** A client's next connection may reach another node. So new nodes get their share of the load. */
const MAX_AGE_MS = 60_000;
const MAX_UNAUTHENTICATED_MS = ARRIVAL_MS;
const MAX_UNAUTHENTICATED_COST = 1_048_576;
/** A connection is cut when it has used its allowance this many times. */
const CUT_FACTOR = 2;
/** The largest chunk that is read while the budget is congested, except from a named caller. */
const SMALL_CHUNK_BYTES = 2_048;

/**
 * If memory is short, lower ranks are cut first. A connection is unauthenticated until its first accepted call. That
 * makes it named if the call has credentials, and anonymous if it needs none.
 */
export const RANK = { unauthenticated: 0, anonymous: 1, named: 2 } as const;

export interface PortRules {
  /** True if the port is open to all, or if the client's certificate is enough. */
  readonly needsNoToken: (socket: Socket) => boolean;
  /** Added to the bounds on memory and cost, if the first message may be large and carries the credentials. */
  readonly extraBytes?: number;
  /** Set if clients need this very node, so that their connections never get too old. */
  readonly keepsConnections?: true;
}

/** The state of HTTP, HTTP/2 or the Redis protocol on a connection. */
export interface Protocol {
  /** The memory that it holds now, besides the buffers of the socket. */
  readonly heldBytes: number;
  /** Frees that memory after a cut, before the socket closes. */
  release?(): void;
}

/** The memory that all connections share. See connection-budget.ts. */
export interface Budget {
  readonly nowMs: number;
  /** Whether much memory belongs to connections that are cut, but close only after all other sockets were read. */
  readonly isCongested: boolean;
  /** Sets the memory of a connection, and cuts connections if the total is too high. */
  report(connection: Connection, bytes: number): void;
  cut(connection: Connection): void;
}

export class Connection {
  readonly socket: Socket;
  readonly maxAgeMs: number;
  /** The protocol registers itself here. There is none during a TLS handshake. */
  protocol: Protocol | undefined;
  /** One of RANK. Only the budget changes it. */
  rank: number = RANK.unauthenticated;
  /** The memory that the budget counts for this connection. Only the budget changes it. */
  budgetedBytes = 0;

  readonly #budget: Budget;
  readonly #rules: PortRules;
  /** Memory of the idle socket. */
  readonly #baseBytes: number;
  readonly #openedMs: number;
  readonly #allowance: Allowance;
  #lastInputMs: number;

  constructor(socket: Socket, budget: Budget, rules: PortRules, baseBytes: number) {
    this.socket = socket;
    this.#budget = budget;
    this.#rules = rules;
    this.#baseBytes = baseBytes;
    this.#openedMs = budget.nowMs;
    this.#lastInputMs = budget.nowMs;

    // The client's port adds up to a fifth as jitter, so that connections that opened together do not close together.
    this.maxAgeMs = MAX_AGE_MS * (1 + ((socket.remotePort ?? 0) % 100) / 500);
    this.#allowance = new Allowance(
      budget.nowMs,
      MAX_UNAUTHENTICATED_COST + (rules.extraBytes ?? 0),
    );
  }

  /** Whether the protocol should ask the client to connect again, if that loses no call. */
  get isOld(): boolean {
    return this.#budget.nowMs - this.#openedMs > this.maxAgeMs && !this.#rules.keepsConnections;
  }

  get idleMs(): number {
    return this.#budget.nowMs - this.#lastInputMs;
  }

  /** If the allowance is "exceeded", the protocol should close gracefully. It may be renewed instead. */
  checkAllowance(): "ok" | "exceeded" {
    if (this.rank !== RANK.unauthenticated) return "ok";
    if (!this.#allowance.isUsedUp(this.#budget.nowMs, this.socket.bytesWritten)) return "ok";
    return this.#tryToRenew() ? "ok" : "exceeded";
  }

  /** Lets the last request before a graceful close finish. Further calls add no more time. */
  postponeCut(): void {
    this.#allowance.postponeCut();
  }

  cut(): void {
    this.#budget.cut(this);
  }

  /** While the budget is congested, cutting others frees nothing. So a costly chunk cuts its own connection, unread. */
  beforeRead(chunk: Buffer, isCostly?: (chunk: Buffer) => boolean): void {
    if (!this.#budget.isCongested || this.rank === RANK.named) return;
    if (chunk.length > SMALL_CHUNK_BYTES || isCostly?.(chunk)) this.cut();
  }

  afterRead(bytes: number): void {
    this.#lastInputMs = this.#budget.nowMs;
    this.addCost(bytes + PIECE_BYTES);
    this.measureMemory();
  }

  addCost(added: number): void {
    if (this.rank !== RANK.unauthenticated) return;

    this.#allowance.addCost(added);
    if (!this.#allowance.isCostFarExceeded) return;

    const isRenewed = this.#tryToRenew();
    if (!isRenewed) this.cut();
  }

  /** Call it whenever the memory may have grown. It may cut this connection, or others. */
  measureMemory(): void {
    const { readableLength, writableLength } = this.socket;
    const unreadBytes = readableLength + Math.min(readableLength, HIGH_WATER_MARK) * PIECE_BYTES;
    const bytes = unreadBytes + writableLength + (this.protocol?.heldBytes ?? 0);

    if (bytes > MAX_CONNECTION_BYTES + (this.#rules.extraBytes ?? 0)) this.cut();
    else this.#budget.report(this, this.#baseBytes + bytes);
  }

  /** Call it every second. */
  tick(): void {
    if (
      this.rank === RANK.unauthenticated &&
      this.#allowance.isTimeFarExceeded(this.#budget.nowMs)
    ) {
      const isRenewed = this.#tryToRenew();
      if (!isRenewed) {
        this.socket.destroy();
        return;
      }
    }
    this.measureMemory();
  }

  /** A client that needs no token may stay unauthenticated, because pools connect long before they call. */
  #tryToRenew(): boolean {
    if (!this.#rules.needsNoToken(this.socket)) return false;

    this.#allowance.renew(this.#budget.nowMs, this.socket.bytesWritten);
    return true;
  }
}

/** The time and the cost of an unauthenticated client. "Used up" means a graceful close, and "far exceeded" a cut. */
class Allowance {
  readonly #maxCost: number;
  #cutAfterMs = CUT_FACTOR * MAX_UNAUTHENTICATED_MS;
  #sinceMs: number;
  #cost = 0;

  constructor(nowMs: number, maxCost: number) {
    this.#sinceMs = nowMs;
    this.#maxCost = maxCost;
  }

  /** For a graceful close, the socket's output counts as cost too. */
  isUsedUp(nowMs: number, bytesWritten: number): boolean {
    return (
      nowMs - this.#sinceMs > MAX_UNAUTHENTICATED_MS || this.#cost + bytesWritten > this.#maxCost
    );
  }

  get isCostFarExceeded(): boolean {
    return this.#cost > CUT_FACTOR * this.#maxCost;
  }

  isTimeFarExceeded(nowMs: number): boolean {
    return nowMs - this.#sinceMs > this.#cutAfterMs;
  }

  addCost(added: number): void {
    this.#cost += added;
  }

  postponeCut(): void {
    this.#cutAfterMs = CUT_FACTOR * MAX_UNAUTHENTICATED_MS + ARRIVAL_MS;
  }

  renew(nowMs: number, bytesWritten: number): void {
    this.#sinceMs = nowMs;
    // A socket's count of output never restarts, so the cost starts below zero to offset it in isUsedUp.
    this.#cost = -bytesWritten;
  }
}
