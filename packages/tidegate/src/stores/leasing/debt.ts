/** The debt of one key: units that this node allowed without a lease. It outlives changes of the policy's limits. */
export class Debt {
  /** Units not reported to the store yet. */
  unreported = 0;
  /** Units in a report that is in flight. */
  #reported = 0;
  /** Resets in flight. They may cancel the debt, so it is not reported meanwhile. */
  #resets = 0;

  /** All units that the store has not confirmed. */
  get units(): number {
    return this.unreported + this.#reported;
  }

  /** Begins a report, and returns its units. 0 during a reset. */
  beginReport(): number {
    if (this.#resets > 0) return 0;
    const units = this.unreported;
    this.unreported = 0;
    this.#reported += units;
    return units;
  }

  /** Ends a report. If the store did not confirm it, its units are reported again: they may not have been charged. */
  endReport(units: number, isConfirmed: boolean): void {
    this.#reported -= units;
    if (!isConfirmed) this.unreported += units;
  }

  get isBeingReset(): boolean {
    return this.#resets > 0;
  }

  /** Stops reports until the reset has ended. */
  beginReset(): void {
    this.#resets += 1;
  }

  /** Cancels the unreported debt if the reset succeeded. */
  endReset(isDone: boolean): void {
    this.#resets -= 1;
    if (isDone) this.unreported = 0;
  }
}
