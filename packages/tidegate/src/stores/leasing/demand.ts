// Demand for one key on this node, as a moving average of units per second.

/** Time constant of the average, in seconds. Older demand counts for less. */
const MEMORY_S = 0.5;

/** After a longer pause, the spare units of a lease would have gone back unused. */
const PAUSE_US = 500_000;

export class Demand {
  /** Requests since the last pause. */
  streak = 0;
  /** Units requested since the last call of `rateAt()`. */
  requested = 0;
  #perSecond = 0;
  #readAt: number;
  /** Instant of the last request. */
  requestedAt: number;

  constructor(now: number) {
    this.#readAt = now;
    this.requestedAt = now;
  }

  add(units: number, now: number): void {
    if (now - this.requestedAt > PAUSE_US) this.streak = 0;
    if (units > 0) this.streak += 1;
    this.requested += units;
    this.requestedAt = now;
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
