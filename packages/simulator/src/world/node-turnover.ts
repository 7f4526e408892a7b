// The limiters on a store divide `maxOvershoot` among them. When one joins or leaves, a share of it moves, and can be
// spent twice. The "bound" check allows for that, so this counts the moves. The count survives every outage.

/** No node uses its share of `maxOvershoot` this soon after the start. */
const WARM_UP_US = 2_000_000;

export class NodeTurnover {
  /** When the registration of each limiter expires. */
  readonly #expiriesUs = new Map<string, number>();
  #firstAnnouncedUs: number | undefined;
  #movedShares = 0;

  /** The sum of 1/N for each limiter that has joined or left a cluster of N, which includes itself. */
  get movedShares(): number {
    return this.#movedShares;
  }

  /** Registers a limiter for `ttlMs`, and removes those that have expired. */
  announce(limiter: string, ttlMs: number, nowUs: number): void {
    this.#firstAnnouncedUs ??= nowUs;
    const isWarm = nowUs - this.#firstAnnouncedUs >= WARM_UP_US;

    for (const [member, expiresUs] of this.#expiriesUs) {
      if (expiresUs > nowUs) continue;
      this.#expiriesUs.delete(member);
      if (isWarm) this.#moveOneShare();
    }
    if (isWarm && !this.#expiriesUs.has(limiter)) this.#moveOneShare();
    this.#expiriesUs.set(limiter, nowUs + 1_000 * ttlMs);
  }

  #moveOneShare(): void {
    this.#movedShares += 1 / (this.#expiriesUs.size + 1);
  }
}
