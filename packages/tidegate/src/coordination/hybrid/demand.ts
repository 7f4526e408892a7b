// Demand for one key on this node, as a moving average of units per second.

/** Time constant of the average, in seconds. Older demand counts for less. */
export const MEMORY_S = 0.5;

/** The share of denials is a moving average over about this many requests. */
const MEMORY_REQUESTS = 32;

/**
 * If grants fall short for SHORT_US, the key is spending all its refill, and at least this excess is assumed.
 * Otherwise, a node that never pauses would take the units of the others, and so never have a reason to pause.
 */
const SHORT_US = 200_000;
const EXCESS_IF_SHORT = 1 / 8;

export class Demand {
  /** The most requests in one second. Each pause halves them, so a single one does not make a busy key rare. */
  peak = 0;
  /** The requests of the present second, and its end. */
  #requests = 0;
  #secondEndsAt = Number.NEGATIVE_INFINITY;
  /** Units requested since the last call of `rateAt()`. */
  requested = 0;
  #perSecond = 0;
  #readAt: number;
  /** Instant of the last request. */
  requestedAt: number;
  readonly pauseUs: number;
  /** The share of recent requests that the lease has denied. */
  #deniedShare = 0;
  /** Since when all grants fell short. */
  #shortSince = Number.POSITIVE_INFINITY;
  readonly #maxCost: number;

  /**
   * @param pauseUs the time without requests after which the spare units of a lease go back.
   * @param maxCost a larger cost counts as one unit.
   */
  constructor(now: number, pauseUs: number, maxCost = Number.POSITIVE_INFINITY) {
    this.#maxCost = maxCost;
    this.pauseUs = pauseUs;
    this.#readAt = now;
    this.requestedAt = now;
  }

  add(units: number, now: number): void {
    const hasPaused = now - this.requestedAt > this.pauseUs;
    if (hasPaused) this.peak = Math.floor(this.peak / 2);
    if (hasPaused) this.#shortSince = Number.POSITIVE_INFINITY;
    if (hasPaused || now >= this.#secondEndsAt) {
      this.#requests = 0;
      this.#secondEndsAt = now + 1_000_000;
    }
    if (units > 0) this.#requests += 1;
    this.peak = Math.max(this.peak, this.#requests);
    this.requested += units > this.#maxCost ? 1 : units;
    this.requestedAt = now;
  }

  addDecision(isDenied: boolean): void {
    this.#deniedShare += (Number(isDenied) - this.#deniedShare) / MEMORY_REQUESTS;
  }

  addGrant(isShort: boolean, now: number): void {
    this.#shortSince = isShort ? Math.min(this.#shortSince, now) : Number.POSITIVE_INFINITY;
  }

  /** Estimates the share of the key's requests that exceed its limit. */
  excessAt(now: number): number {
    return Math.max(this.#deniedShare, now - this.#shortSince > SHORT_US ? EXCESS_IF_SHORT : 0);
  }

  /** Makes the key rare again. */
  forgetPeak(): void {
    this.peak = 0;
    this.#requests = 0;
  }

  /** Returns the average demand in units per second, and begins a new measurement. */
  rateAt(now: number): number {
    const seconds = Math.max(now - this.#readAt, 0) / 1e6;
    const kept = Math.exp(-seconds / MEMORY_S);
    const weight = seconds > 0 ? (1 - kept) / seconds : 1 / MEMORY_S;
    this.#perSecond = this.#perSecond * kept + this.requested * weight;
    this.#readAt = now;
    this.requested = 0;
    return this.#perSecond;
  }
}
