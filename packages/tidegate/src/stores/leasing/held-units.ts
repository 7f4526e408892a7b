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

/** Frozen placeholder for a grant without units. */
const SPENT: HeldGrant = Object.freeze({
  units: 0,
  from: 0,
  lastsUs: 0,
  renewUs: Number.POSITIVE_INFINITY,
  returnsUs: 0,
  takenAt: 0,
  receipt: { cost: 0, units: [], marks: [] },
});

/** Shared by most keys, which have nothing to return and nothing lost. */
const NO_GRANTS: readonly HeldGrant[] = [];

export class HeldUnits {
  /** Number of units at which to request the next lease. */
  low = 0;
  /** The older grant, which is spent first, and the newer one. */
  #first = SPENT;
  #second = SPENT;
  /** Set aside, to be returned to the store or reported as lost. */
  #aside = NO_GRANTS;

  /** Returns the number of units that may be spent. */
  unitsAt(now: number): number {
    const first = isSpendable(this.#first, now) ? this.#first.units : 0;
    return first + (isSpendable(this.#second, now) ? this.#second.units : 0);
  }

  /** Whether to renew: few units or little time left, and no second grant. */
  isLow(now: number): boolean {
    const { units, from, renewUs } = this.#first;
    return (units <= this.low || now - from >= renewUs) && this.#second.units === 0;
  }

  /** Spends a cost if there are enough units. */
  spend(cost: number, now: number): boolean {
    const first = this.#first;
    if (cost <= first.units && isSpendable(first, now)) {
      first.units -= cost;
      return true;
    }
    return this.#spendBoth(cost, now);
  }

  #spendBoth(cost: number, now: number): boolean {
    this.expire(now);
    const first = this.#first;
    const second = this.#second;
    if (cost > first.units + second.units) return false;
    const ofFirst = Math.min(cost, first.units);
    // Both may be the frozen placeholder SPENT: do not write to it.
    if (ofFirst > 0) first.units -= ofFirst;
    if (cost > ofFirst) second.units -= cost - ofFirst;
    this.#moveUp();
    return true;
  }

  /** Adds a grant. */
  add(grant: HeldGrant): void {
    this.#moveUp();
    // Normally empty, since `makeRoom()` ran before the request.
    if (this.#second.units > 0) this.#setSecondAside();
    if (this.#first.units === 0) this.#first = grant;
    else this.#second = grant;
  }

  /** Sets expired grants aside. */
  expire(now: number): void {
    if (!isSpendable(this.#second, now)) this.#setSecondAside();
    if (!isSpendable(this.#first, now)) this.#setFirstAside();
    this.#moveUp();
  }

  /** Sets the older of two grants aside, to make room for the next. */
  makeRoom(): void {
    if (this.#second.units > 0) this.#setFirstAside();
    this.#moveUp();
  }

  /** Sets all grants aside. */
  setAside(): void {
    this.#setSecondAside();
    this.#setFirstAside();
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

  #moveUp(): void {
    if (this.#first.units > 0) return;
    this.#first = this.#second;
    this.#second = SPENT;
  }

  #setFirstAside(): void {
    if (this.#first.units > 0) this.#aside = [...this.#aside, this.#first];
    this.#first = SPENT;
  }

  #setSecondAside(): void {
    if (this.#second.units > 0) this.#aside = [...this.#aside, this.#second];
    this.#second = SPENT;
  }
}

/** Whether the units may be spent. */
function isSpendable({ from, lastsUs }: HeldGrant, now: number): boolean {
  const age = now - from;
  return age >= 0 && age < lastsUs;
}

/** Whether there are units worth returning. */
function isReturnable({ units, from, returnsUs }: HeldGrant, now: number): boolean {
  const age = now - from;
  return units > 0 && (age < 0 || age < returnsUs);
}
