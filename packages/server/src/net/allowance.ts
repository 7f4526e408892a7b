// What a client may use before it has authenticated: some time, and some cost, which stands for processor time.
//
// Above the soft limits, its connection should close gracefully. The hard limits are twice as high, and end it at once.
// A client that needs no token gets a new allowance instead, because pools connect long before their first call.

import type { Socket } from "node:net";

const HARD_LIMIT_FACTOR = 2;

export type AllowanceStatus = "ok" | "exceeded";

interface AllowanceTerms {
  readonly softLimitMs: number;
  /** In bytes. */
  readonly softLimitCost: number;
  readonly mayRenew: () => boolean;
}

/** Each method that returns a status first renews an exceeded allowance, if the terms permit that. */
export class Allowance {
  readonly #socket: Socket;
  readonly #terms: AllowanceTerms;
  #sinceMs: number;
  #cost = 0;
  #extensionMs = 0;

  constructor(socket: Socket, terms: AllowanceTerms, nowMs: number) {
    this.#socket = socket;
    this.#terms = terms;
    this.#sinceMs = nowMs;
  }

  /** Here the output of the socket counts as cost too. */
  checkSoftLimits(nowMs: number): AllowanceStatus {
    const { softLimitMs, softLimitCost } = this.#terms;
    const isLate = nowMs - this.#sinceMs > softLimitMs;
    const isCostly = this.#cost + this.#socket.bytesWritten > softLimitCost;
    return isLate || isCostly ? this.#tryToRenew(nowMs) : "ok";
  }

  checkHardTimeLimit(nowMs: number): AllowanceStatus {
    const limitMs = HARD_LIMIT_FACTOR * this.#terms.softLimitMs + this.#extensionMs;
    return nowMs - this.#sinceMs > limitMs ? this.#tryToRenew(nowMs) : "ok";
  }

  /** Adds to the cost, and checks it against the hard limit. */
  charge(cost: number, nowMs: number): AllowanceStatus {
    this.#cost += cost;
    const limit = HARD_LIMIT_FACTOR * this.#terms.softLimitCost;
    return this.#cost > limit ? this.#tryToRenew(nowMs) : "ok";
  }

  /** Sets the time that is added to the hard limit. Several extensions do not add up. */
  setExtension(extensionMs: number): void {
    this.#extensionMs = extensionMs;
  }

  #tryToRenew(nowMs: number): AllowanceStatus {
    if (!this.#terms.mayRenew()) return "exceeded";

    this.#sinceMs = nowMs;
    // A socket's count of output never restarts, so the cost starts below zero to offset it.
    this.#cost = -this.#socket.bytesWritten;
    return "ok";
  }
}
