// Remembers which forwarding headers a proxy does not write, for each first segment of a path.

/** A proxy's configuration may be mended, and its address may pass to another one. */
const TTL_MS = 3_600_000;
/** Callers choose the segments. So at this size a new omission is dropped, because nobody may evict a known one. */
const MAX_OMISSIONS = 3_000;
const SWEEP_INTERVAL_MS = 60_000;

export class Omissions {
  readonly #nowMs: () => number;
  /** By peer, header and segment. */
  readonly #expiresAtMs = new Map<string, number>();
  #nextSweepMs = Number.NEGATIVE_INFINITY;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  get isEmpty(): boolean {
    return this.#expiresAtMs.size === 0;
  }

  /**
   * An omission at "/login" also holds for "/LOGIN", which Express takes for the same route. The reverse is not true,
   * because nginx may send "/LOGIN" to another location.
   */
  has(peer: string, header: string, segment: string): boolean {
    const nowMs = this.#nowMs();
    this.#sweep(nowMs);
    const isKnown = (spelling: string) =>
      (this.#expiresAtMs.get(`${peer} ${header} ${spelling}`) ?? nowMs) > nowMs;
    return isKnown(segment) || isKnown(segment.toLowerCase());
  }

  record(peer: string, header: string, segment: string): void {
    const nowMs = this.#nowMs();
    this.#sweep(nowMs);
    const omission = `${peer} ${header} ${segment}`;
    const hasRoom = this.#expiresAtMs.size < MAX_OMISSIONS || this.#expiresAtMs.has(omission);
    if (hasRoom) this.#expiresAtMs.set(omission, nowMs + TTL_MS);
  }

  #sweep(nowMs: number): void {
    if (nowMs < this.#nextSweepMs) return;

    this.#nextSweepMs = nowMs + SWEEP_INTERVAL_MS;
    for (const [omission, expiresAtMs] of this.#expiresAtMs) {
      if (expiresAtMs <= nowMs) this.#expiresAtMs.delete(omission);
    }
  }
}
