// The units of one key that a node may spend from memory. They come from two grants at most, so that the next one can
// arrive before the last is spent. Expired units are set aside until they are returned to the store.

import type { LeaseBack } from "../../ports/store.ts";

/** The unspent units of one grant. */
export interface HeldGrant extends LeaseBack {
  units: number;
  /**
   * When the lease was requested, in microseconds of this node's clock. Later than now if the clock was stepped back.
   */
  readonly from: number;
  /** Microseconds after `from` until the units expire. */
  readonly lastsUs: number;
  /** Microseconds after `from` until the next lease is requested, even if units are left. */
  readonly renewUs: number;
  /** Microseconds after `from` until returning the units is pointless: the limit has regained them, or nearly so. */
  readonly returnsUs: number;
}

/** Shared by all keys without grants, or with nothing to return. */
const NO_GRANTS: readonly HeldGrant[] = [];

export class HeldUnits {
  /** Number of units at which to request the next lease. */
  low = 0;
  /** The older grant comes first, and is spent first. */
  #grants = NO_GRANTS;
  /** Set aside, to be returned to the store or reported as lost. */
  #aside = NO_GRANTS;

  /** Returns the number of units that may be spent. */
  unitsAt(now: number): number {
    let units = 0;
    for (const grant of this.#grants) if (isSpendable(grant, now)) units += grant.units;
    return units;
  }

  /** When the older grant expires; Infinity without one. */
  get expiresAt(): number {
    const first = this.#grants[0];
    return first === undefined ? Number.POSITIVE_INFINITY : first.from + first.lastsUs;
  }

  /** Whether to renew: few units or little time left, and no second grant. */
  isLow(now: number): boolean {
    if (this.#grants.length !== 1) return this.#grants.length === 0;
    const { units, from, renewUs } = this.#grants[0]!;
    return units <= this.low || now - from >= renewUs;
  }

  /** Spends a cost if there are enough units. */
  spend(cost: number, now: number): boolean {
    // The usual case. Without this path, a check takes a fifth more time.
    const first = this.#grants[0];
    if (first !== undefined && cost < first.units && isSpendable(first, now)) {
      first.units -= cost;
      return true;
    }
    this.expire(now);
    if (cost > this.unitsAt(now)) return false;
    let left = cost;
    for (const grant of this.#grants) {
      const units = Math.min(left, grant.units);
      grant.units -= units;
      left -= units;
      if (grant.units === 0) this.#remove(grant);
    }
    return true;
  }

  add(grant: HeldGrant): void {
    this.makeRoom();
    this.#grants = [...this.#grants, grant];
  }

  /** Sets expired grants aside. */
  expire(now: number): void {
    for (const grant of this.#grants) if (!isSpendable(grant, now)) this.#remove(grant);
  }

  /** Sets the older of two grants aside, to make room for the next. */
  makeRoom(): void {
    if (this.#grants.length > 1) this.#remove(this.#grants[0]!);
  }

  /** Sets all grants aside. */
  setAside(): void {
    for (const grant of this.#grants.toReversed()) this.#remove(grant);
  }

  /** Counts all units as lost, after a reset or if they cannot be returned. */
  forfeit(): void {
    this.setAside();
    // Makes the grants infinitely old, so that `takeLost()` takes them.
    this.#aside = this.#aside.map((grant) => ({ ...grant, from: Number.NEGATIVE_INFINITY }));
  }

  /** Whether there are units worth returning. */
  hasReturns(now: number): boolean {
    return this.#aside.some((grant) => isReturnable(grant, now));
  }

  /** Removes and returns the units to give back to the store. */
  takeReturns(now: number): readonly LeaseBack[] {
    return this.#takeAside(true, now);
  }

  /** Removes and returns the units that were forfeited, or that the limit has regained by itself. */
  takeLost(now: number): readonly LeaseBack[] {
    return this.#takeAside(false, now);
  }

  #takeAside(returnable: boolean, now: number): readonly HeldGrant[] {
    const all = this.#aside;
    if (all.length === 0) return all;
    const isTaken = (grant: HeldGrant) => isReturnable(grant, now) === returnable;
    this.#aside = all.filter((grant) => !isTaken(grant));
    return this.#aside.length === 0 ? all : all.filter(isTaken);
  }

  #remove(grant: HeldGrant): void {
    this.#grants = this.#grants.filter((other) => other !== grant);
    if (grant.units > 0) this.#aside = [...this.#aside, grant];
  }
}

/** Whether the units may be spent. */
function isSpendable({ from, lastsUs }: HeldGrant, now: number): boolean {
  const age = now - from;
  return age >= 0 && age < lastsUs;
}

/** Whether the units are worth returning. */
function isReturnable({ from, returnsUs }: HeldGrant, now: number): boolean {
  const age = now - from;
  return age < 0 || age < returnsUs;
}
