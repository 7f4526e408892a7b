// The fallback of a limiter whose shared store is down. FailureAnswers decides by each policy's `onStoreFailure`. For
// the policies that count in memory, this file adds the steps before and after that:
//
//   the store's last answer ──► the count in memory ──► the backlog ──► the store, once it is back
//      continued-counts.ts       failure-answers.ts      ../backlog/
//
// A request that was sent to the store before its timeout may have been counted there. Unless it has an id, its
// units are *doubtful*: they count on this node, but are handed back only if the store turns out to lack them.

import type { Decision } from "../../../decisions/decision.ts";
import { ownCopy } from "../../../policy/counted-key.ts";
import type { SteadyClock } from "../../../ports/clock.ts";
import { hasOnlyPermits, mayBeRecorded, nameOfPart } from "../../../ports/parts.ts";
import type {
  GiveCommand,
  HeldCommand,
  Operation,
  Outcome,
  Part,
  ResetCommand,
  TakeCommand,
} from "../../../ports/store.ts";
import { MAX_QUEUE_MS } from "../../../ports/timer.ts";
import {
  type Change,
  type Charge,
  type Entry,
  isDoubtful,
  type Sender,
  type TakeWithId,
} from "../backlog/entries.ts";
import { OwedUnits } from "../backlog/owed-units.ts";
import type { ProcessNode } from "../nodes/process-node.ts";
import type { ContinuedCounts } from "./continued-counts.ts";
import type { FailureAnswers } from "./failure-answers.ts";
import { countsInMemory } from "./fallback-counts.ts";
import { buildSettlement } from "./settlement-retries.ts";

/** A request waits for this many entries of its keys at most. Each may take a round trip. */
const MAX_AWAITED_ENTRIES = 4;

export interface FallbackOptions {
  readonly answers: FailureAnswers;
  readonly counts: ContinuedCounts;
  readonly node: ProcessNode;
  readonly sender: Sender;
  readonly clock: SteadyClock;
}

/** Belongs to a call that the store may have run. The fallback adds its charges, for the call's late result. */
export type Doubt = Charge[];

export class Fallback {
  readonly #options: FallbackOptions;

  constructor(options: FallbackOptions) {
    this.#options = options;
  }

  // Requests

  /** See FailureAnswers.decide(). */
  decide(operation: Operation, part: Part, retryMs: number, doubt?: Doubt): Decision {
    this.#catchUp([part]);
    const decision = this.#options.answers.decide(operation, part, retryMs);

    // Beyond its limits, a shadow policy allows requests but charges nothing.
    if (operation === "check" && decision.allowed && !decision.shadow) this.owe(part, doubt);
    return decision;
  }

  /** See FailureAnswers.take(). */
  take(take: TakeCommand, retryMs: number, doubt?: Doubt): Outcome {
    const outcome = this.takeInMemory(take, retryMs);
    if (outcome.isReplay) return outcome;

    const served = take.parts.filter((_, index) => take.chargeDenied || outcome.receipts[index]);
    if (this.#keepsId(take)) {
      this.#oweUnderId(take, served, doubt);
    } else {
      for (const part of served) this.owe(part, doubt);
    }
    return outcome;
  }

  /** Like take(), for a caller that charges the store by itself. */
  takeInMemory(take: TakeCommand, retryMs: number): Outcome {
    this.#catchUp(take.parts);
    return this.#options.answers.take(take, retryMs);
  }

  /** Adds a cost to the backlog, just after it was charged in memory. */
  owe(part: Part, doubt?: Doubt): void {
    if (part.cost === 0 || !isHandedBack(part)) return;

    const { sender, clock } = this.#options;
    const doubtfulSince = doubt && clock.steady();
    this.#add({ kind: "charge", sender, parts: [this.#toOwed(part)], doubtfulSince }, doubt);
  }

  /** Receives the late result of a call. The store has not counted one that it has denied, or has never run. */
  resolve(doubt: Doubt | undefined, { isCounted }: { isCounted: boolean }): void {
    const { backlog } = this.#options.node;
    for (const charge of doubt?.filter((entry) => backlog.has(entry)) ?? []) {
      if (isCounted) {
        backlog.remove(charge);
      } else if (isDoubtful(charge)) {
        backlog.dissolve(charge);
      }
    }
  }

  // Changes

  /**
   * Makes a refund or a reset in memory, and adds it to the backlog. Returns undefined if the fallback cannot make it.
   * @param mayHaveRun whether the store may have run it. A refund must then have a record.
   */
  tryChange(command: GiveCommand | ResetCommand, mayHaveRun: boolean): Outcome | undefined {
    this.#catchUp([command.part]);
    const outcome = this.#options.answers.tryChangeInOutage(command);
    if (outcome === undefined) return undefined;

    if (command.kind === "reset") this.#addChange(command, [command.part]);
    else this.#refund(command, mayHaveRun);
    return outcome;
  }

  /** Takes units out of the backlog again, because another key of their list was denied. */
  rollBack({ part, undoes }: GiveCommand): void {
    const { backlog } = this.#options.node;
    const charge = backlog.findCharge([part], undoes?.id);

    if (charge !== undefined && isDoubtful(charge)) {
      // The store may lack these units, and a refund would then take away others.
      backlog.remove(charge);
    } else if (charge?.take?.record.holds && charge.take.isOnce && !isUnsent(charge)) {
      // The store may hold the reservation and its permits. One settlement ends them for all its parts.
      if (!charge.isSettled) this.settleLater(buildSettlement(charge.take, { used: 0 }));
      charge.isSettled = true;
    } else {
      if (charge?.take !== undefined && isUnsent(charge)) backlog.dissolve(charge);
      this.#refund({ kind: "give", part, takenAt: Number.POSITIVE_INFINITY }, false);
    }
  }

  /**
   * Corrects the backlog after a settlement in memory. Returns the settlement that the store needs; undefined if it
   * will never have the reservation.
   */
  settle(command: HeldCommand): HeldCommand | undefined {
    const { backlog } = this.#options.node;
    const charge = backlog.findCharge(command.parts, command.id);
    if (charge?.take === undefined || !isUnsent(charge)) return command;

    // The true cost then counts in the period of the work, and not when the store gets it.
    if (!charge.isSettled) backlog.update(charge, () => this.#correctEstimates(charge, command));
    charge.isSettled = true;

    // An id that the caller has chosen needs its record, because the caller may use it on another node too.
    if (mayBeRecorded(charge.take)) {
      return { ...command, parts: command.parts.map((part) => ({ ...part, used: undefined })) };
    }
    backlog.dissolve(charge);
    return undefined;
  }

  /** Adds the settlement of a reservation from memory to the backlog, behind its charge. */
  settleLater(command: HeldCommand): void {
    const handedBack = command.parts.filter(isHandedBack);
    const parts = command.parts.map((part) => ({ ...copyOf(part), used: part.used }));
    if (handedBack.length > 0) this.#addChange({ ...command, parts }, handedBack);
  }

  // The way back to the store

  /**
   * Call it before a request goes to the store, so that the backlog of its keys arrives first. Returns undefined if the
   * request may follow at once. Otherwise the promise says whether it may follow then, or the fallback must decide it.
   */
  sendAhead(parts: readonly Part[]): Promise<boolean> | undefined {
    const { node, sender } = this.#options;
    node.repayment.sendAhead(sender, parts);

    const unsent = node.repayment.countUnsent(parts);
    if (unsent === 0 && !parts.some((part) => node.backlog.hasRefundOrReset(part)))
      return undefined;

    // The count in memory has all that the store still lacks, so a long backlog need not delay the request.
    const canDecide = parts.every(({ policy }) => countsInMemory(policy));
    return canDecide && unsent > MAX_AWAITED_ENTRIES ? Promise.resolve(false) : this.flush(parts);
  }

  get hasBacklog(): boolean {
    return !this.#options.node.backlog.isEmpty;
  }

  /** See Repayment.flush(). */
  flush(parts: readonly Part[]): Promise<boolean> | undefined {
    const { node, sender } = this.#options;
    return node.repayment.flush(sender, parts);
  }

  // Building entries

  #catchUp(parts: readonly Part[]): void {
    for (const part of parts) {
      if (countsInMemory(part.policy)) this.#options.counts.catchUp(part);
    }
  }

  /** Each id takes an entry of its own. When room gets scarce, the units matter more than the id of a check. */
  #keepsId(take: TakeCommand): take is TakeCommand & TakeWithId {
    if (take.record === undefined) return false;
    return take.record.holds === true || !this.#options.node.backlog.isHalfFull;
  }

  #oweUnderId(take: TakeCommand & TakeWithId, served: readonly Part[], doubt?: Doubt): void {
    const parts = served.filter(isHandedBack).map((part) => this.#toOwed(part));
    if (parts.length === 0) return;

    const { sender } = this.#options;
    const record = { ...take.record, id: ownCopy(take.record.id) };
    const whole = take.whole && { whole: take.whole.map(copyOf) };
    const saved = { parts: take.parts.map(copyOf), ...whole, record, isOnce: take.isOnce };
    const charge: Charge = { kind: "charge", sender, parts, take: saved, record };

    if (doubt) charge.resendUntil = this.#lastResendOf(record.ttlUs);
    this.#add(charge, doubt);
  }

  #correctEstimates({ parts }: Charge, settlement: HeldCommand): void {
    const now = this.#options.clock.now();
    for (const owed of parts) {
      const settled = settlement.parts.find((part) => nameOfPart(part) === nameOfPart(owed));
      const excess = (settled?.used ?? owed.cost) - owed.cost;
      if (excess > 0) owed.add(this.#toOwed({ ...copyOf(owed), cost: excess }), now);
      else owed.subtract(-excess, now);
    }
  }

  #refund({ part, takenAt, record }: GiveCommand, mayHaveRun: boolean): void {
    const { node, sender } = this.#options;
    if (part.cost === 0 || !isHandedBack(part)) return;

    const keepsId = mayHaveRun || mayBeRecorded({ record });
    if (!keepsId && node.backlog.trySubtract(sender, part)) return;

    this.#addChange({ kind: "give", part: copyOf(part), takenAt }, [part], {
      ends: this.#options.counts.findEndsOfRefund(part),
      record: keepsId ? record : undefined,
      resendUntil: mayHaveRun ? this.#lastResendOf(record!.ttlUs) : undefined,
    });
  }

  #addChange(command: Change["command"], parts: readonly Part[], fields?: Partial<Change>): void {
    const { sender } = this.#options;
    this.#add({ kind: "change", sender, parts: parts.map(copyOf), command, ...fields });
  }

  #add(entry: Entry, doubt?: Doubt): void {
    const { node, sender } = this.#options;
    node.backlog.add(entry);
    node.repayment.wake(sender);
    if (entry.kind === "charge") doubt?.push(entry);
  }

  #toOwed(part: Part): OwedUnits {
    return new OwedUnits(copyOf(part), this.#options.counts.findEndsOfCharge(part));
  }

  /** For a call that has just timed out. Its record began when it was sent, which may be a while ago. */
  #lastResendOf(ttlUs: number): number {
    return this.#options.clock.steady() + ttlUs - 1_000 * MAX_QUEUE_MS;
  }
}

/** Permits are released in memory, so the store needs nothing of a policy that has only those. */
function isHandedBack({ policy }: Part): boolean {
  return countsInMemory(policy) && !hasOnlyPermits(policy);
}

/** Whether the store certainly lacks a charge that has an id. */
function isUnsent({ resendUntil }: Charge): boolean {
  return resendUntil === undefined;
}

/** The limiter reuses its parts, and their key may be cut out of a long string, which it would keep in memory. */
function copyOf({ policy, key, cost }: Part): Part {
  return { policy, key: ownCopy(key), cost };
}
