// The units of a key that this node may spend in one gossip round, and its recent spending. allowance/shares.ts
// calculates both. Times are in microseconds of the steady clock unless stated otherwise.

/** The `round` of an allowance that is not valid in any round. */
const NO_ROUND = -1;

export class Allowance {
  /** Units that this node may still spend in `round`. */
  left = 0;
  round = NO_ROUND;
  /** When the allowance expires because a window ends, by the store's clock. */
  validUntil = 0;
  /** This node's share of the refill, in units per microsecond. */
  unitsPerUs = 0;
  /** Units spent here lately. They serve to estimate the spending that near nodes have not reported yet. */
  recentUnits = 0;
  /** The counts of all near nodes were complete up to this time when `recentUnits` was updated. */
  recentAsOf = Number.NEGATIVE_INFINITY;
  /** The same for nodes whose counts arrive late: stale ones and those of other regions. */
  recentUnitsLate = 0;
  recentLateAsOf = Number.NEGATIVE_INFINITY;
  #granted = 0;
  /** The allowance includes the refill up to this time. */
  #refilledAt = 0;

  /** Units spent since the last grant. */
  get spent(): number {
    return this.#granted - this.left;
  }

  /** Replaces the units that are left. */
  grant(units: number, now: number): void {
    this.left = units;
    this.#granted = units;
    this.#refilledAt = now;
  }

  /** Adds this node's share of the refill since the last call. */
  addRefill(now: number): void {
    const units = this.unitsPerUs * (now - this.#refilledAt);
    if (!(units > 0)) return;
    this.left += units;
    this.#granted += units;
    this.#refilledAt = now;
  }

  /** Ends the grant, so that the next request gets a new one. */
  revoke(): void {
    this.left = 0;
    this.#granted = 0;
    this.round = NO_ROUND;
  }

  forgetSpending(): void {
    this.#granted = this.left;
    this.recentUnits = 0;
    this.recentUnitsLate = 0;
  }

  reset(): void {
    this.revoke();
    this.forgetSpending();
  }
}
