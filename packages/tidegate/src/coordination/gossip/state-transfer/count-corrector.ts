// Corrects the count of a key that was copied from another node, so that no unit is lost or counted twice.
//
// Nodes report their units in registers: one running total for each node and key. Traffic goes on during a copy, so the
// sender and this node may have different totals. Each copied state therefore names the totals that it includes, and we
// add the differences. If a state is "47, including A: 2" and we have A: 3, the count becomes 48.
//
// A reset leaves the totals as they are, and publishes a cut: the totals at that moment. Only later units count.

import { MAX_LIMITS } from "../../../algorithms/limits.ts";
import { type Register, registersOf } from "../counts/counted-key.ts";
import { type Cut, type Total, unitsAfter } from "../counts/cut.ts";
import { type KeyCount, stateOfCount } from "../counts/key-counts.ts";
import type { NodeContext } from "../counts/node-context.ts";
import {
  addRemoteUnits,
  assignToWindows,
  type Charge,
  chargeOfPresent,
  createRemoteUnits,
  type Moment,
} from "../counts/remote-units.ts";
import type { ReceivedMessage, Replica } from "../replication/replica.ts";
import { emptyCount } from "../wire/count-format.ts";
import type { KeyState } from "../wire/state-page.ts";

export interface CountCorrectorOptions {
  readonly replica: Replica;
  /** The message with the states. Its digest lists the nodes that the sender knew, and its version of their writes. */
  readonly sender: Pick<ReceivedMessage, "digest" | "versions">;
}

/** One of our registers, and the total of it that the sender had counted; undefined if it never had the register. */
interface RegisterPair {
  readonly ours: Register;
  readonly theirs: Total | undefined;
}

/** Corrects the states of one message. */
export class CountCorrector {
  readonly #context: NodeContext;
  readonly #options: CountCorrectorOptions;
  readonly #moment: Moment;
  /** Reused for each charge. */
  readonly #buffer = createRemoteUnits(MAX_LIMITS);

  constructor(context: NodeContext, options: CountCorrectorOptions, moment: Moment) {
    this.#context = context;
    this.#options = options;
    this.#moment = moment;
  }

  /**
   * Returns the count that matches our registers of a key. Usually that is `theirCount`, corrected in place. If the
   * sender has missed a reset, it is a new count, made from our registers alone.
   */
  correct(state: KeyState, theirCount: KeyCount): KeyCount {
    const { keys } = this.#context;
    const record = keys.find(state.policy, state.key);
    const cut = record === undefined ? undefined : keys.resets.cutOf(record);
    // Our latest units are in no register yet, so the sender cannot have them.
    const ourUnpublished = record?.active?.unpublished ?? 0;
    const pairs = registersOf(record).map((ours): RegisterPair => {
      return { ours, theirs: this.#findIncludedTotal(ours, state) };
    });

    if (pairs.some(lacksOurReset)) {
      // The sender's count has units that a reset has cleared. So start from 0, and add our registers in full.
      const totals = pairs.map(({ ours }) => chargeOfDifference({ ours, theirs: undefined }, cut));
      const count = emptyCount(theirCount.limits);
      this.#addCharges(count, [...totals, chargeOfPresent(ourUnpublished)]);
      return count;
    }

    const differences = pairs.map((pair) => chargeOfDifference(pair, cut));
    // Two kinds of units are in none of our registers. Ours are missing from their count. Theirs are in it, and would
    // count twice when their registers arrive.
    const theirsStillToCome = this.#sumUnitsStillToCome(state, cut);
    const outsideRegisters = ourUnpublished - theirsStillToCome;
    this.#addCharges(theirCount, [...differences, chargeOfPresent(outsideRegisters)]);
    return theirCount;
  }

  /** Returns how much of one of our registers a state includes: the total that it lists, all of ours, or nothing. */
  #findIncludedTotal(register: Register, state: KeyState): Total | undefined {
    const { digest, versions } = this.#options.sender;
    const { instance } = register.node;
    const listed = state.registers.find(({ id, node }) => {
      return id === register.id && digest[node]?.instance === instance;
    });
    if (listed !== undefined) return listed;

    // An id is the version of a register's first write. If the sender had that write but lists the register no more,
    // it has removed it as idle. Its count then includes all of it.
    const wasRemoved = register.id <= (versions.get(instance) ?? 0);
    return wasRemoved ? register : undefined;
  }

  /** Returns the units of a state that will reach us later in registers. They must not count now as well. */
  #sumUnitsStillToCome(state: KeyState, cut: Cut | undefined): number {
    const { sender, replica } = this.#options;
    let units = state.unpublished;
    for (const included of state.registers) {
      const instance = sender.digest[included.node]?.instance ?? "";
      const isUnknownHere = included.id > replica.versionOf(instance);
      if (isUnknownHere) {
        units += unitsAfter(cut, instance, included);
      }
    }
    return units;
  }

  #addCharges(count: KeyCount, charges: Charge[]): void {
    // Refunds come last, because a count stops at 0.
    charges.sort((first, second) => second.units - first.units);
    for (const { source, units } of charges) {
      if (units === 0) continue;

      const byWindow = assignToWindows(count.limits, source, units, this.#moment, this.#buffer);
      addRemoteUnits(count.limits, stateOfCount(count, this.#moment.now), byWindow);
    }
  }
}

/** Whether our register has a reset that the sender's count does not include yet. */
function lacksOurReset({ ours: { reset }, theirs }: RegisterPair): boolean {
  return reset !== undefined && reset.version > (theirs?.version ?? 0);
}

/** Returns the units by which our total is ahead of theirs; below 0 if it is behind. */
function chargeOfDifference({ ours, theirs }: RegisterPair, cut: Cut | undefined): Charge {
  const { instance } = ours.node;
  const theirUnits = theirs === undefined ? 0 : unitsAfter(cut, instance, theirs);
  return { source: ours, units: unitsAfter(cut, instance, ours) - theirUnits };
}
