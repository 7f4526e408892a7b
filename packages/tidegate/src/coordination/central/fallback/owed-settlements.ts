// Keeps the ends of reservations in the backlog while the shared store is down. A reservation that is still in the
// backlog itself only gets its true cost. For one that the store has, or may have, the settlement is an entry.

import { ownCopy } from "../../../policy/counted-key.ts";
import { OwedUnits } from "../../../ports/owed-units.ts";
import { buildSettlement, mayBeRecorded, nameOfPart } from "../../../ports/parts.ts";
import type { HeldCommand, TakeCommand } from "../../../ports/store.ts";
import { copyOf } from "../backlog/backlog-writer.ts";
import { type CallCharge, isUnsent, type Settlement } from "../backlog/entries.ts";
import type { OutageContext } from "./outage-context.ts";

export class OwedSettlements {
  readonly #options: OutageContext;

  constructor(options: OutageContext) {
    this.#options = options;
  }

  /** Enters the settlement of a reservation from memory. Returns false if the backlog has no charge for it. */
  trySettleInBacklog(command: HeldCommand): boolean {
    const { backlog } = this.#options.node;
    const charge = backlog.find("call", command.parts, command.id);
    if (charge === undefined) return false;
    if (charge.isSettled) return true;
    charge.isSettled = true;

    if (!isUnsent(charge)) {
      this.settleLater(command);
      return true;
    }

    // The true cost then counts in the period of the work, and not when the store gets it.
    backlog.update(charge, () => this.#correctEstimates(charge, command));
    if (mayBeRecorded(charge)) {
      // An id that the caller has chosen needs its record, because the caller may use it on another node too.
      const parts = command.parts.map((part) => ({ ...part, used: undefined }));
      this.settleLater({ ...command, parts });
    } else {
      backlog.dissolve(charge);
    }
    return true;
  }

  /** Keeps a settlement until the store is back. Only the first of a reservation counts. */
  settleLater(command: HeldCommand): void {
    const settlement = this.#toSettlement(command);
    if (settlement !== undefined) this.#options.writer.add(settlement);
  }

  /** Like settleLater(), for a reservation that only the store has. Returns false if there is no room. */
  tryPostpone(command: HeldCommand): boolean {
    const { counts, writer } = this.#options;
    const settlement = this.#toSettlement(command);
    if (settlement === undefined) return true;

    for (const part of command.parts) counts.catchUp(part);
    if (!writer.tryAdd(settlement)) return false;

    for (const difference of settlement.parts) counts.applySettlement(difference);
    return true;
  }

  /** Ends the reservation of a take that got no answer, at no cost. Returns a function that withdraws this. */
  cancelLater(take: TakeCommand): () => void {
    // The take may still be on its way, so this leaves a tombstone. The store's last answer lacks the estimate.
    const command = { ...buildSettlement(take, { used: 0 }), mayOvertake: true };
    const parts = command.parts.map((part) => ({ ...part, cost: 0 }));
    const cancellation = this.#toSettlement({ ...command, parts });
    if (cancellation !== undefined) this.#options.writer.add(cancellation);
    return () => cancellation && this.#options.node.backlog.remove(cancellation);
  }

  /** Whether the backlog has an earlier step of a reservation, which a settlement must not overtake. */
  hasReservation({ parts, id }: HeldCommand): boolean {
    const { backlog } = this.#options.node;
    return Boolean(backlog.find("call", parts, id) ?? backlog.find("settlement", parts, id));
  }

  #correctEstimates({ parts }: CallCharge, settlement: HeldCommand): void {
    const { counts, clock } = this.#options;
    for (const owed of parts) {
      const settled = settlement.parts.find((part) => nameOfPart(part) === nameOfPart(owed));
      const cost = (settled?.used ?? owed.cost) - owed.cost;
      const difference = counts.measure({ policy: owed.policy, key: owed.key, cost });
      if (difference.isRefund) owed.setOff(difference, clock.now());
      else owed.add(difference, clock.now());
    }
  }

  /** Returns undefined if the backlog has a settlement of that reservation already. */
  #toSettlement(command: HeldCommand): Settlement | undefined {
    const { node, clock } = this.#options;
    if (node.backlog.find("settlement", command.parts, command.id) !== undefined) return undefined;

    const parts = command.parts.map((part) => ({ ...copyOf(part), used: part.used }));
    const differences = parts.map(({ policy, key, cost, used = cost }) =>
      OwedUnits.at({ policy, key, cost: used - cost }, clock.now()),
    );
    const copy = { ...command, parts, id: ownCopy(command.id) };
    return { kind: "settlement", ...this.#options.writer.begin(differences), command: copy };
  }
}
