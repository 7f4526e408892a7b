// Pays the debts of row-credit.ts. A payment is repeated until a transaction has tried to commit it, and never after.

import type { Listeners } from "../../ports/listeners.ts";
import type { Command, Outcome } from "../../ports/store.ts";
import { reportCrossed } from "../../ports/telemetry.ts";
import { systemTimer } from "../../runtime/system.ts";
import type { RowCall } from "../rows/row-batch.ts";

/** For this long, a debt only joins the transactions of other calls. Its own would add to the contention. */
const DUE_MS = 500;

export class RowDebts {
  readonly unpaid = new Set<Command>();
  /** The debts that are not due yet, each with a function that cancels its timer. */
  readonly #early = new Map<RowCall, () => void>();
  /** The debts that are not in the store's queue. */
  #resting: Command[] = [];
  readonly #run: (debt: Command) => Promise<Outcome>;
  readonly #listeners: Listeners;

  constructor(run: (debt: Command) => Promise<Outcome>, listeners: Listeners) {
    this.#run = run;
    this.#listeners = listeners;
  }

  has(call: RowCall): boolean {
    return this.unpaid.has(call as Command);
  }

  /** Whether a call is a debt that must not wait for its row. */
  isEarly(call: RowCall): boolean {
    return this.#early.has(call);
  }

  /** @param ref whether the debt keeps the process alive. After a failure it does not, since an outage may last. */
  add(debt: Command, ref = true): void {
    this.unpaid.add(debt);
    this.#resting.push(debt);
    if (!this.isEarly(debt))
      this.#early.set(
        debt,
        systemTimer.after(DUE_MS, () => this.hurry(), { ref }),
      );
  }

  /** Makes all debts due. */
  hurry(): void {
    for (const cancel of this.#early.values()) cancel();
    this.#early.clear();
    this.send();
  }

  /** Puts the resting debts into the store's queue. */
  send(): void {
    if (this.#resting.length > 0) for (const debt of this.#resting.splice(0)) void this.#pay(debt);
  }

  /** Gives up the debts among these calls. */
  abandon(calls: Iterable<RowCall>, reason: string): void {
    if ([...calls].filter((call) => this.#remove(call)).length === 0) return;
    this.#resting = this.#resting.filter((debt) => this.has(debt));
    const message = `Some checks that were allowed while their key was locked may not be counted: ${reason}.`;
    this.#listeners.warn({ code: "TIDEGATE_STORE_FAILED", message });
  }

  async #pay(debt: Command): Promise<void> {
    try {
      const { decisions } = await this.#run(debt);
      this.#remove(debt);
      for (const telemetry of this.#listeners.all) reportCrossed(telemetry, decisions[0]!);
    } catch {
      if (this.has(debt)) this.add(debt, false);
    }
  }

  #remove(call: RowCall): boolean {
    this.#early.get(call)?.();
    this.#early.delete(call);
    return this.unpaid.delete(call as Command);
  }
}
