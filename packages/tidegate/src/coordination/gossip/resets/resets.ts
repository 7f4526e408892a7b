// Publishes the resets of this node, and handles those of its peers.
//
// Each node reports its units of a key in a *register*, a running total that only it writes. So a reset cannot set the
// totals to 0. It publishes a *cut* instead: the total of each register at that moment. Only the units after the cut
// count. The cut travels in the resetting node's register of the key, its *carrier*. Each node merges all cuts of a key
// into one.
//
// So a node publishes a cut by writing its carrier, and attaching the cut to that write. It does so in three cases:
//
// 1. It resets the key.
// 2. Its reset has missed a peer's write, which arrives only now. It publishes a larger cut that clears that write.
// 3. A peer's reset has cleared units that it has refunded since. It publishes a cut that clears the refund too.
//
// The last two repair races, so that all nodes end with the same count. reset-races.ts detects these, and counts/cut.ts
// has the arithmetic.

import type { Policy } from "../../../policy/policy.ts";
import {
  type ActiveKey,
  type CountedKey,
  type Register,
  registersOf,
} from "../counts/counted-key.ts";
import {
  type Cut,
  type CutChange,
  extendCut,
  type Reset,
  totalOf,
  type WriterCut,
} from "../counts/cut.ts";
import { type NodeContext, sharesCount } from "../counts/node-context.ts";
import { startWindows } from "../replication/own-windows.ts";
import type { Replica } from "../replication/replica.ts";
import type { Retirement } from "../replication/retirement.ts";
import type { PreviousCount } from "../replication/write-merger.ts";
import { writeRegister } from "../replication/write-register.ts";
import { hasRefundedClearedUnits, ResetRaces } from "./reset-races.ts";

export class Resets {
  readonly #context: NodeContext;
  readonly #replica: Replica;
  readonly #races: ResetRaces;

  constructor(context: NodeContext, replica: Replica, retirement: Retirement) {
    this.#context = context;
    this.#replica = replica;
    this.#races = new ResetRaces(context, replica, retirement);
  }

  /** Case 1: publishes a reset of all units that this node has of a key. Reset the key in the store first. */
  publish(key: ActiveKey, policy: Policy): void {
    const { keys, steady } = this.#context;
    const calledAt = steady();
    keys.resets.markApplied(key.counted, calledAt);

    const carrier = this.#writeCarrier(key, policy, calledAt);
    const cut = this.#cutAtPresentTotals(key.counted, policy);
    keys.setReset(carrier, { version: carrier.version, cut, calledAt });
  }

  /**
   * Handles a write that a peer has sent. It may carry a new reset, or be one that a reset of this node has missed.
   * @returns "grown" if the key's cut now clears more units. The caller must then count the key again.
   */
  applyWrite(register: Register, previous: PreviousCount): CutChange {
    const { key, node, reset } = register;
    const cut = this.#context.keys.resets.cutOf(key);
    if (cut === undefined) return "unchanged";

    const policy = this.#context.policyOf(key);
    if (policy === undefined || !sharesCount(this.#context, policy, node)) return "unchanged";

    const hasNewReset = reset !== undefined && reset.version > previous.version;
    if (hasNewReset) {
      this.#reconcilePeerReset(key, cut, policy);
    }

    const ourReset = this.#races.findResetThatMissed(register, policy);
    if (ourReset === undefined) return hasNewReset ? "grown" : "unchanged";

    this.#republishToClear(register, ourReset, policy);
    return "grown";
  }

  /** Case 2: publishes a reset of this node again, with a cut that also clears the write that it has missed. */
  #republishToClear(missed: Register, ourReset: Reset, policy: Policy): void {
    const carrier = this.#activateAndWriteCarrier(missed.key, policy);
    const cut = extendCut(ourReset.cut, missed.node.instance, missed);
    this.#context.keys.setReset(carrier, { ...ourReset, version: carrier.version, cut });
  }

  /** Case 3: publishes the key's cut, extended to our present total. An earlier reset of this node keeps its time. */
  #publishClearedRefund(key: CountedKey, keyCut: Cut, policy: Policy): void {
    const carrier = this.#activateAndWriteCarrier(key, policy);
    const cut = extendCut(keyCut, carrier.node.instance, carrier);
    this.#context.keys.setReset(carrier, { ...carrier.reset, version: carrier.version, cut });
  }

  /**
   * Records a peer's reset, and repairs its races: by a copy of a peer's store, or by a cut of our own.
   * @param cut the key's merged cut, which already includes that reset.
   */
  #reconcilePeerReset(key: CountedKey, cut: Cut, policy: Policy): void {
    const { keys, steady } = this.#context;
    if (this.#races.wouldRecountLoseUnits(cut, policy)) {
      // A gap makes this node copy the counts from a peer.
      this.#replica.catchUp.recordGap();
    }
    keys.resets.markApplied(key, steady());

    if (hasRefundedClearedUnits(key, cut)) {
      this.#publishClearedRefund(key, cut, policy);
    }
  }

  /** Returns the cut that clears all units of a key that this node has received or published. */
  #cutAtPresentTotals(key: CountedKey, policy: Policy): Cut {
    const registers = registersOf(key);
    const cut = new Map<string, WriterCut>();
    for (const node of this.#replica.listed()) {
      if (!sharesCount(this.#context, policy, node)) continue;

      const totals = registers.filter((register) => register.node === node).map(totalOf);
      cut.set(node.instance, { version: node.version, totals });
    }
    return cut;
  }

  /** Only a key that is active, as if it got requests here, can be written. */
  #activateAndWriteCarrier({ policyName, name }: CountedKey, policy: Policy): Register {
    const { keys, steady } = this.#context;
    return this.#writeCarrier(keys.activate(policyName, name), policy, steady());
  }

  /** Writes this node's register of a key at once. The peers fetch it as a new write, and so get the cut in it. */
  #writeCarrier(key: ActiveKey, policy: Policy, now: number): Register {
    startWindows(this.#context, key, policy);
    return writeRegister(this.#context, this.#replica.own, { key, policy }, now);
  }
}
