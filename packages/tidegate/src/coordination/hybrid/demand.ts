// Demand for one key on this node, as a moving average of units per second.

/** Time constant of the average, in seconds. Older demand counts for less. */
const MEMORY_S = 0.5;

export class Demand {
  /** Recent requests. Each pause halves them, so a single one does not make a busy key rare. */
  streak = 0;
  /** Units requested since the last call of `rateAt()`. */
  requested = 0;
  #perSecond = 0;
  #readAt: number;
  /** Instant of the last request. */
  requestedAt: number;
  readonly pauseUs: number;

  /** @param pauseUs the time without requests after which the spare units of a lease go back. */
  constructor(now: number, pauseUs: number) {
    this.pauseUs = pauseUs;
    this.#readAt = now;
    this.requestedAt = now;
  }

  add(units: number, now: number): void {
    if (now - this.requestedAt > this.pauseUs) this.streak = Math.floor(this.streak / 2);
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
