// Adds one limiter's entries to the backlog of its process, and has them sent.

import { ownCopy } from "../../../policy/counted-key.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { OwedUnits } from "../../../ports/owed-units.ts";
import type { Part } from "../../../ports/store.ts";
import type { ProcessNode } from "../nodes/process-node.ts";
import { defersExcess, setOffDeferred } from "./deferred-units.ts";
import { type Entry, reportLoss, type Sender, type Sum } from "./entries.ts";

export class BacklogWriter {
  readonly #node: ProcessNode;
  readonly #sender: Sender;
  readonly #clock: Clock;

  constructor(node: ProcessNode, sender: Sender, clock: Clock) {
    this.#node = node;
    this.#sender = sender;
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#node.backlog.isEmpty;
  }

  /** Returns the fields that every new entry has. */
  begin(parts: readonly OwedUnits[]) {
    const sender = this.#sender;
    const isRoutine = sender.serverOf(parts[0]!) === "slow";
    return { sender, parts, since: this.#clock.now(), isRoutine };
  }

  /** Adds units that later ones of their key may join. */
  addSum(sum: Sum): void {
    if (this.#sender.isClosed) return;

    sum.isOpen = true;
    this.#node.backlog.addSum(sum);
    this.#planSending(sum);
  }

  /** Adds an entry of its own. If there is no room, it is reported as lost. */
  add(entry: Entry): void {
    if (!this.#sender.isClosed && !this.tryAdd(entry)) reportLoss(entry, this.#clock.now());
  }

  /** Returns false if there is no room, or the limiter has closed. */
  tryAdd(entry: Entry): boolean {
    const isAdded = !this.#sender.isClosed && this.#node.backlog.add(entry);
    if (isAdded) this.#planSending(entry);
    return isAdded;
  }

  /** See Repayment.sendAhead(). */
  sendAhead(parts: readonly Part[]): void {
    if (!this.isEmpty) this.#node.repayment.sendAhead(this.#sender, parts);
  }

  /** See Repayment.flush(). */
  flush(parts: readonly Part[]): Promise<boolean> | undefined {
    return this.#node.repayment.flush(this.#sender, parts);
  }

  #planSending({ kind, isRoutine, parts }: Entry): void {
    setOffDeferred(this.#node.backlog, parts, this.#clock.now());
    this.#node.repayment.wake(this.#sender);

    // A slow store gets the units of a short limit at once, because the other nodes go by its answers.
    const isCharge = kind === "charge" || kind === "call";
    if (isCharge && isRoutine && parts.some(({ policy }) => defersExcess(policy))) {
      this.sendAhead(parts);
    }
  }
}

/** The limiter reuses its parts, and their key may be cut out of a long string, which it would keep in memory. */
export function copyOf({ policy, key, cost }: Part): Part {
  return { policy, key: ownCopy(key), cost };
}
