// What a client may use before it has authenticated: some time, and some cost. The cost stands for processor time, and
// is counted in bytes.
//
// Above the soft limits, its connection should close gracefully. The hard limits are twice as high, and end it at once.
// A client that needs no token gets a new allowance instead, because pools connect long before their first call.

import type { Socket } from "node:net";

const HARD_LIMIT_FACTOR = 2;

export type AllowanceStatus = "ok" | "exceeded";

interface AllowanceTerms {
  readonly softLimitMs: number;
  readonly softLimitCost: number;
  readonly mayRenew: () => boolean;
}

/** Each method that returns a status first renews an exceeded allowance, if the terms permit that. */
export class Allowance {
  readonly #socket: Socket;
  readonly #terms: AllowanceTerms;
  #sinceMs: number;
  /** The cost that was charged since #sinceMs. */
  #chargedCost = 0;
  /** A socket's count of output never restarts, so a renewal notes it here, and it is deducted from the cost. */
  #writtenAtRenewal = 0;
  #extensionMs = 0;

  constructor(socket: Socket, terms: AllowanceTerms, nowMs: number) {
    this.#socket = socket;
    this.#terms = terms;
    this.#sinceMs = nowMs;
  }

  get #cost(): number {
    return this.#chargedCost - this.#writtenAtRenewal;
  }

  /** The output of the socket counts towards the soft limit, but not towards the hard one. */
  checkSoftLimitsOrRenew(nowMs: number): AllowanceStatus {
    const { softLimitMs, softLimitCost } = this.#terms;
    const isLate = nowMs - this.#sinceMs > softLimitMs;
    const isCostly = this.#cost + this.#socket.bytesWritten > softLimitCost;
    return isLate || isCostly ? this.#tryToRenew(nowMs) : "ok";
  }

  checkHardTimeLimitOrRenew(nowMs: number): AllowanceStatus {
    const limitMs = HARD_LIMIT_FACTOR * this.#terms.softLimitMs + this.#extensionMs;
    return nowMs - this.#sinceMs > limitMs ? this.#tryToRenew(nowMs) : "ok";
  }

  /** Adds to the cost, and checks it against the hard limit. */
  charge(cost: number, nowMs: number): AllowanceStatus {
    this.#chargedCost += cost;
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
    this.#chargedCost = 0;
    this.#writtenAtRenewal = this.#socket.bytesWritten;
    return "ok";
  }
}
