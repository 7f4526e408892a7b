// The bounds of one connection, on any port. Its protocol closes it gracefully; a cut destroys the socket at once.
//
//   bound                        closed gracefully    cut
//   memory                                            above 16 MiB, or if the shared budget is full
//   age                          after 60 to 72 s
//   time while unauthenticated   after 10 s           after 20 s
//   cost while unauthenticated   above 1 MiB          above 2 MiB
//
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
/** The largest chunk that is read while the budget is congested, except from a named caller. */
const SMALL_CHUNK = 2_048;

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
  protocol: Protocol | undefined;
  rank: number = RANK.unauthenticated;
  /** The memory that the budget counts for this connection. */
  bytes = 0;
  lastInputMs: number;
  readonly maxAgeMs: number;
  readonly #openedMs: number;
  readonly #budget: Budget;
  readonly #rules: PortRules;
  /** Memory of the idle socket. */
  readonly #baseBytes: number;
  /** These count only while the rank is unauthenticated. */
  readonly #unauthenticated: { sinceMs: number; cutAfterMs: number; cost: number; maxCost: number };

  constructor(socket: Socket, budget: Budget, rules: PortRules, baseBytes: number) {
    this.socket = socket;
    this.#budget = budget;
    this.#rules = rules;
    this.#baseBytes = baseBytes;
    this.#openedMs = budget.nowMs;
    this.lastInputMs = budget.nowMs;
    // Up to a fifth more, by the client's port, so that connections that opened together do not close together.
    this.maxAgeMs = MAX_AGE_MS * (1 + ((socket.remotePort ?? 0) % 100) / 500);
    this.#unauthenticated = {
      sinceMs: budget.nowMs,
      cutAfterMs: 2 * MAX_UNAUTHENTICATED_MS,
      cost: 0,
      maxCost: MAX_UNAUTHENTICATED_COST + (rules.extraBytes ?? 0),
    };
  }

  /** Whether the protocol should ask the client to connect again, if that loses no call. */
  get isOld(): boolean {
    return this.#budget.nowMs - this.#openedMs > this.maxAgeMs && !this.#rules.keepsConnections;
  }

  /** Whether the protocol should close gracefully, because the client has not authenticated. Output counts as cost. */
  get mustClose(): boolean {
    if (this.rank !== RANK.unauthenticated) return false;
    const { sinceMs, cost, maxCost } = this.#unauthenticated;
    const isLate = this.#budget.nowMs - sinceMs > MAX_UNAUTHENTICATED_MS;
    return (isLate || cost + this.socket.bytesWritten > maxCost) && !this.#resetIfExempt();
  }

  /** Postpones the cut once, so that the last request before a graceful close can finish. */
  awaitLastAnswer(): void {
    this.#unauthenticated.cutAfterMs = 2 * MAX_UNAUTHENTICATED_MS + ARRIVAL_MS;
  }

  cut(): void {
    this.#budget.cut(this);
  }

  /** While the budget is congested, cutting others frees nothing. So a costly chunk cuts its own connection, unread. */
  beforeRead(chunk: Buffer, isCostly?: (chunk: Buffer) => boolean): void {
    if (!this.#budget.isCongested || this.rank === RANK.named) return;
    if (chunk.length > SMALL_CHUNK || isCostly?.(chunk)) this.cut();
  }

  afterRead(bytes: number): void {
    this.lastInputMs = this.#budget.nowMs;
    this.addCost(bytes + PIECE_BYTES);
    this.measureMemory();
  }

  addCost(added: number): void {
    if (this.rank !== RANK.unauthenticated) return;
    this.#unauthenticated.cost += added;
    const { cost, maxCost } = this.#unauthenticated;
    if (cost > 2 * maxCost && !this.#resetIfExempt()) this.cut();
  }

  /** Call it whenever the memory may have grown. */
  measureMemory(): void {
    const { readableLength, writableLength } = this.socket;
    const unread = readableLength + Math.min(readableLength, HIGH_WATER_MARK) * PIECE_BYTES;
    const bytes = unread + writableLength + (this.protocol?.heldBytes ?? 0);
    if (bytes > MAX_CONNECTION_BYTES + (this.#rules.extraBytes ?? 0)) this.cut();
    else this.#budget.report(this, this.#baseBytes + bytes);
  }

  /** Call it every second. */
  tick(): void {
    const { sinceMs, cutAfterMs } = this.#unauthenticated;
    const isLate = this.rank === RANK.unauthenticated && this.#budget.nowMs - sinceMs > cutAfterMs;
    if (isLate && !this.#resetIfExempt()) this.socket.destroy();
    else this.measureMemory();
  }

  /** A client that needs no token is exempt, because pools connect long before they call. Returns whether it is. */
  #resetIfExempt(): boolean {
    if (!this.#rules.needsNoToken(this.socket)) return false;
    this.#unauthenticated.sinceMs = this.#budget.nowMs;
    // Offsets the output so far, which mustClose adds.
    this.#unauthenticated.cost = -this.socket.bytesWritten;
    return true;
  }
}
