// The account of one connection: its memory, its age, and its time and work until it authenticates.

import type { Socket } from "node:net";

/** Time for a request to arrive, and for its response to be read. */
export const ARRIVAL_MS = 10_000;
/** Memory of a Buffer besides its content. It makes small pieces cost a hundred times their size. */
export const PIECE_BYTES = 512;
/** A socket buffers this many bytes before it stops reading. Each of them may be a piece of its own. */
export const HIGH_WATER_MARK = 1_024;
/** The memory of one connection. */
export const MAX_CONNECTION_BYTES = 16_777_216;
/** The work of a request, or of a message of a stream, as a number of received bytes. */
export const CALL_WORK = 1_024;

/** A client's next connection may reach another node. So new nodes get their share of the load. */
const MAX_AGE_MS = 60_000;

/** A stranger is asked to leave after this time or this work. After twice as much, its connection is cut. */
const STRANGER_MS = ARRIVAL_MS;
const STRANGER_WORK = 1_048_576;

/** The largest chunk that is read during a congestion, except from a named caller. */
const SMALL_CHUNK = 2_048;

/** If memory is short, lower ranks lose their connections first. A stranger has made no accepted call yet. */
export const RANK = { stranger: 0, anonymous: 1, named: 2 } as const;

export interface PortRules {
  /** Returns whether a connection needs no token: the port is open, or the client's certificate is enough. */
  readonly allows: (socket: Socket) => boolean;
  /** Added to the limits of a connection, if its first message may be large and carries the credentials. */
  readonly extraBytes?: number;
  /** Set if clients need this very node, so that their connections never get too old. */
  readonly keepsConnections?: true;
}

/** The protocol on a connection. */
export interface Tenant {
  /** The memory that it holds now, besides the buffers of the socket. */
  readonly heldBytes: number;
  /** Frees that memory after a cut, before the socket closes. */
  release?(): void;
  /** Called every second, with the time since the last input. */
  checkIdle?(idleMs: number): void;
}

/** The budget, as its accounts see it. */
export interface Ledger {
  readonly nowMs: number;
  /** Whether much memory belongs to connections that are cut, but close only after all other sockets were read. */
  readonly isCongested: boolean;
  /** Sets the bytes of an account, and cuts connections if the total is too high. */
  book(account: Account, bytes: number): void;
  cut(account: Account): void;
}

export class Account {
  readonly socket: Socket;
  tenant: Tenant | undefined;
  rank: number = RANK.stranger;
  /** The memory as last booked. */
  bytes = 0;
  /** Time of the last input. */
  activeMs: number;
  readonly maxAgeMs: number;
  readonly #bornMs: number;
  readonly #ledger: Ledger;
  readonly #rules: PortRules;
  readonly #baseBytes: number;
  #sinceMs: number;
  #work = 0;
  #lifeMs = 2 * STRANGER_MS;

  constructor(socket: Socket, ledger: Ledger, rules: PortRules, baseBytes: number) {
    this.socket = socket;
    this.#ledger = ledger;
    this.#rules = rules;
    this.#baseBytes = baseBytes;
    this.#sinceMs = ledger.nowMs;
    this.activeMs = ledger.nowMs;
    this.#bornMs = ledger.nowMs;
    // The client's port spreads the ends of connections that began together.
    this.maxAgeMs = MAX_AGE_MS * (1 + ((socket.remotePort ?? 0) % 100) / 500);
  }

  /** Whether the protocol should ask the client to connect again, if that costs no call. */
  get isOld(): boolean {
    return this.#ledger.nowMs - this.#bornMs > this.maxAgeMs && !this.#rules.keepsConnections;
  }

  /** Whether the protocol should end the connection in order, because its client has not authenticated. */
  get mustLeave(): boolean {
    if (this.rank !== RANK.stranger) return false;
    const isOld = this.#ledger.nowMs - this.#sinceMs > STRANGER_MS;
    return (isOld || this.#work + this.socket.bytesWritten > this.#maxWork) && !this.#renew();
  }

  get #maxWork(): number {
    return STRANGER_WORK + (this.#rules.extraBytes ?? 0);
  }

  /** Gives the last request of a stranger its time. Further calls add nothing. */
  awaitLastAnswer(): void {
    this.#lifeMs = 2 * STRANGER_MS + ARRIVAL_MS;
  }

  cut(): void {
    this.#ledger.cut(this);
  }

  /**
   * Call it before the protocol reads a chunk. During a congestion, another cut would free nothing. So a costly chunk
   * cuts its own connection, unread.
   */
  screen(chunk: Buffer, isCostly?: (chunk: Buffer) => boolean): void {
    if (!this.#ledger.isCongested || this.rank === RANK.named) return;
    if (chunk.length > SMALL_CHUNK || isCostly?.(chunk)) this.cut();
  }

  /** Call it after the protocol has read a chunk. */
  received(bytes: number): void {
    this.activeMs = this.#ledger.nowMs;
    this.spend(bytes + PIECE_BYTES);
    this.update();
  }

  /** Counts work for a stranger, and cuts the connection if it is too much. */
  spend(work: number): void {
    if (this.rank !== RANK.stranger) return;
    this.#work += work;
    if (this.#work > 2 * this.#maxWork && !this.#renew()) this.cut();
  }

  /** Measures the memory, and books it. Call it whenever the memory may have grown. */
  update(): void {
    const { readableLength, writableLength } = this.socket;
    const unread = readableLength + Math.min(readableLength, HIGH_WATER_MARK) * PIECE_BYTES;
    const bytes = unread + writableLength + (this.tenant?.heldBytes ?? 0);
    if (bytes > MAX_CONNECTION_BYTES + (this.#rules.extraBytes ?? 0)) this.cut();
    else this.#ledger.book(this, this.#baseBytes + bytes);
  }

  /** Call it every second. */
  tick(): void {
    this.tenant?.checkIdle?.(this.#ledger.nowMs - this.activeMs);
    const isOver = this.rank === RANK.stranger && this.#ledger.nowMs - this.#sinceMs > this.#lifeMs;
    if (isOver && !this.#renew()) this.socket.destroy();
    else this.update();
  }

  /** Starts the time and the work again if the connection needs no token. Pools open connections before they call. */
  #renew(): boolean {
    if (!this.#rules.allows(this.socket)) return false;
    this.#sinceMs = this.#ledger.nowMs;
    this.#work = -this.socket.bytesWritten;
    return true;
  }
}
