// The bookkeeping of one key's *credit*: the units that a node may allow before the shared store has counted them.
// Those units are *owed* until the node sends them to the store as a *payment*. A unit uses credit until the store has
// accepted it, or until time forgives it. For example:
//
//                                       in use   owed   paying
//   borrow(4)                              4       4       0
//   sendDebt(), and borrow(1)              5       1       4
//   then either  acceptPayment(4)          1       1       0
//            or  oweAgain(4)               5       5       0
//            or  writeOffPayment(4)        5       1       0
//
// CreditAccount decides which of these happens. It extends this class, which saves an object for each active key.

export class CreditLedger {
  #creditInUse = 0;
  #owed = 0;
  #paying = 0;

  protected get creditInUse(): number {
    return this.#creditInUse;
  }

  /** The units for the next payment. Time leaves fractions here. */
  protected get owed(): number {
    return this.#owed;
  }

  /** The units of the payments in flight. */
  protected get paying(): number {
    return this.#paying;
  }

  protected borrow(units: number): void {
    this.#creditInUse += units;
    this.#owed += units;
  }

  /** Frees credit without a payment. The units are still owed until dropForgivenDebt(). */
  protected forgiveCredit(units: number): void {
    this.#creditInUse = Math.max(this.#creditInUse - units, 0);
  }

  protected dropForgivenDebt(): void {
    this.#owed = Math.min(this.#owed, this.#creditInUse);
  }

  /** Turns the debt into a payment, and returns its whole units. Any debt above `maxUnits` is dropped. */
  protected sendDebt(maxUnits: number): number {
    const units = Math.min(Math.ceil(this.#owed), maxUnits);
    this.#owed = 0;
    this.#paying += units;
    return units;
  }

  // Each payment ends in one of three ways.

  protected acceptPayment(units: number): void {
    this.#paying -= units;

    // Time may have forgiven some of the paid units meanwhile. The payment must not free later units in their place.
    const laterUnits = Math.min(this.#owed + this.#paying, this.#creditInUse);
    this.#creditInUse = Math.max(this.#creditInUse - units, laterUnits);
  }

  protected oweAgain(units: number): void {
    this.#paying -= units;
    this.#owed += units;
  }

  /** The units are never sent again, and only time frees their credit. */
  protected writeOffPayment(units: number): void {
    this.#paying -= units;
  }
}
