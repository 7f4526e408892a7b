// Runs all commands besides plain checks and leases, in memory. Twin of redis/lua/commands.lua: a differential test
// keeps the two equal, so change both sides.

import { peek } from "../../algorithms/decide.ts";
import { blockedFor, extrasOf } from "../../algorithms/extras.ts";
import {
  chargeTo,
  extendPermit,
  findPermit,
  freshState,
  giveBack,
  type Returned,
  releasePermit,
  takeFrom,
} from "../../algorithms/key-state.ts";
import { leftOf } from "../../algorithms/lease.ts";
import { MAX_LIMITS } from "../../algorithms/limits.ts";
import type { Refunds } from "../../algorithms/refunds.ts";
import type { State } from "../../algorithms/state.ts";
import {
  combineDecisions,
  createDecision,
  type Decision,
  type KeyWaits,
  withLimits,
} from "../../decision.ts";
import { ownCopy } from "../../policy/counted-key.ts";
import { MAX_RECORD_MS, type Policy } from "../../policy/policy.ts";
import type { Command, LeaseCommand, Look, Outcome, Part, TakeCommand } from "../../ports/store.ts";
import { askedOf, isEstimate, limitsOf, reusedId } from "../request-identity.ts";
import { KeyHistories } from "./key-histories.ts";
import { isShared, type KeyPlace, type KeySpace, keep, permitName, stateAt } from "./key-space.ts";
import type { KeyTable } from "./key-table.ts";
import { type Recorded, RecordedAnswers } from "./recorded-answers.ts";

/** A part with its state, found or created. */
interface Located {
  readonly part: Part;
  readonly state: State;
  readonly waits: Float64Array;
  readonly place: KeyPlace;
  /** Whether the key is new in the store. */
  readonly inserted: boolean;
}

/** `histories`, `give`, `charge` and `locate` are public for grant-lease.ts. */
export class MemoryCommands {
  readonly #keys: KeySpace;
  readonly #answers: RecordedAnswers;
  readonly histories: KeyHistories;
  readonly #waits = new Float64Array(MAX_LIMITS);
  /** Called with the net units that a key was charged; below 0 if units were given back. */
  onCharge: ((policy: Policy, key: string, units: number) => void) | undefined;

  /** @param maxBytes maximum size of all records. */
  constructor(keys: KeySpace, maxBytes: number, sweeps: boolean) {
    this.#keys = keys;
    this.#answers = new RecordedAnswers(maxBytes / 2, sweeps);
    this.histories = new KeyHistories(maxBytes / 2, sweeps);
  }

  /** Decides a check or a peek, under any policy. */
  decide(policy: Policy, key: string, cost: number, consume: boolean, now: number): Decision {
    const part = { policy, key, cost };
    if (!consume || cost === 0) return this.#peek(part, now, !consume);
    this.#keys.sweep(policy, now);
    return this.#take([part], now).decision;
  }

  /** Keeps recorded answers and receipts valid after the date was changed by `us`. */
  followDate(us: number): void {
    this.#answers.followDate(us);
    this.histories.followDate(us);
  }

  run(command: Exclude<Command, LeaseCommand>, now: number): Outcome {
    switch (command.kind) {
      case "take":
        for (const { policy } of command.parts) this.#keys.sweep(policy, now);
        if (command.chargeDenied) return this.#takeOrCharge(command, now);
        return this.#recorded(command, now, (parts) => this.#take(parts, now, command));
      case "give":
        if (command.undoes !== undefined) this.#answers.undo(command.undoes, now);
        return this.#recorded(command, now, ([part]) => {
          const { takenAt, receipt } = command;
          const done = this.give(part!, { units: part!.cost, takenAt, receipt }, now);
          return this.#standing(part!, done, now);
        });
      case "settle":
        return this.#settle(command.part, command.id, now);
      case "release":
      case "extend": {
        const { policy, key } = command.part;
        const change = command.kind === "release" ? releasePermit : extendPermit;
        const done = this.#holders(command.part, now).some((place) => {
          return change(policy.limits, stateAt(place, now), permitName(place, key, command.permit));
        });
        return this.#standing(command.part, done, now);
      }
      case "block":
        return this.#standing(command.part, this.#block(command.part, command.forUs, now), now);
      case "reset":
        this.#reset(command.part, now);
        return this.#standing(command.part, true, now);
    }
  }

  /** Blocks a key. Returns false if there is no room for it: a shared place belongs to many keys. */
  #block(part: Part, forUs: number, now: number): boolean {
    const { place } = this.locate([part], now)[0]!;
    if (!isShared(place)) place.table.block(place.slot, forUs, now);
    return !isShared(place);
  }

  /** Removes a key. Units taken before can no longer be given back. */
  #reset({ policy, key }: Part, now: number): void {
    this.#keys.remove(policy, key);
    const history = this.histories.of(policy, key, now);
    this.histories.remember(policy, key, { ...history, resetAt: now }, MAX_RECORD_US, now);
  }

  /** Gives back units of a part. Returns false if its key was reset after they were taken. */
  give(part: Part, returned: Returned, now: number): boolean {
    const { policy, key } = part;
    const history = this.histories.find(policy, key, now);
    const state = this.#stateOf(part, now);
    if (history !== undefined && returned.takenAt <= history.resetAt) return false;
    peek(policy.limits, state, 0);
    const before = leftOf(policy.limits, state);
    giveBack(policy.limits, state, returned, history?.refunds);
    this.onCharge?.(policy, key, before - leftOf(policy.limits, state));
    if (history !== undefined) this.histories.remember(policy, key, history, 0, now);
    return true;
  }

  #recorded(
    command: Extract<Command, { kind: "take" | "give" }>,
    now: number,
    work: (parts: readonly Part[]) => Outcome,
  ): Outcome {
    const { kind, record } = command;
    const parts = kind === "take" ? command.parts : [command.part];
    if (record === undefined) return work(parts);
    const known = this.#answers.find(parts[0]!, record.id, now);
    const asked = askedOf(kind, parts, kind === "take" ? command.whole : undefined);
    if (known === undefined) {
      // The outcome has the key, and is stored.
      const { decisions: _, ...outcome } = work(
        parts.map((part) => ({ ...part, key: ownCopy(part.key) })),
      );
      this.#answers.add(asked, parts, record, outcome, now);
      return outcome;
    }
    if (known.asked !== asked) throw reusedId(record.id);
    return known.limits === limitsOf(parts) && !known.undone
      ? known.outcome
      : this.#retell(parts, known, now);
  }

  /** Repeats a recorded answer with the current numbers. An undone one becomes a denial. */
  #retell(parts: readonly Part[], known: Recorded, now: number): Outcome {
    const { outcome: recorded, undone, expiresAt } = known;
    // A refund is made even if its key is blocked.
    const allowed =
      (known.asked.startsWith("-") ? recorded.done : recorded.decision.allowed) && !undone;
    const waits = parts.map(() => 0);
    const decisions = parts.map((part, index) => {
      const state = this.#keys.look(part.policy, part.key, now);
      const blockedUs = blockedFor(state);
      const wait = Math.max(peek(part.policy.limits, state, part.cost, this.#waits), blockedUs);
      // A denial stays a denial until its record ends, even if there is room by now.
      waits[index] = allowed ? 0 : Math.max(wait, expiresAt - now);
      return decisionOf(part, state, { wait: waits[index]!, waits: this.#waits, blockedUs });
    });
    return {
      decision: combineDecisions(decisions, waits),
      done: allowed,
      receipts: [],
      at: recorded.at,
    };
  }

  #take(parts: readonly Part[], now: number, command: Partial<TakeCommand> = {}): Outcome {
    const { receiptUs = 0, deniedUs = 0 } = command;
    const permit = ownCopy(command.permit ?? "");
    const located = this.locate(parts, now);
    const held = permit === "" ? undefined : this.#findHeld(located, permit, now);
    if (held !== undefined) {
      for (const { place, inserted } of located) if (inserted) place.table.remove(place.slot);
      return { ...this.#standing(parts[0]!, true, now), held };
    }
    const blocks: number[] = [];
    const waits = located.map(({ part, state, place, waits: own }, index) => {
      const wait = Math.max(peek(part.policy.limits, state, part.cost, own), deniedUs);
      blocks[index] = blockedFor(state) || startBlock(part.policy, place, wait, now);
      return Math.max(wait, blocks[index]);
    });
    const admitted = parts.every(({ policy }, index) => waits[index] === 0 || policy.shadow);
    const receipts = located.map(({ part, state, place }, index) => {
      if (!admitted || waits[index]! > 0) return undefined;
      const refunds = receiptUs > 0 ? this.#keepRefunds(part, receiptUs, now) : undefined;
      const name = permitName(place, part.key, permit);
      this.onCharge?.(part.policy, part.key, part.cost);
      if (part.cost > 0) place.table.choose(place.slot, part.policy.choice);
      return takeFrom(part.policy.limits, state, { cost: part.cost, permit: name }, refunds);
    });
    const decisions = located.map(({ part, state, place, inserted, waits: own }, index) => {
      const wait = waits[index]!;
      const taken = receipts[index] !== undefined;
      if (taken) place.table.weigh(place.slot);
      if (inserted && !(taken && part.cost > 0)) place.table.remove(place.slot);
      if (part.cost > 0 && wait !== Number.POSITIVE_INFINITY && !inserted) {
        place.table.markDenied(place.slot, wait > 0);
      }
      return decisionOf(part, state, { wait, taken, waits: own, blockedUs: blocks[index] });
    });
    this.#keys.trim(parts[0]!.policy, located, now);
    const done = receipts.every((receipt) => receipt !== undefined);
    return { decision: combineDecisions(decisions, waits), decisions, done, receipts, at: now };
  }

  #takeOrCharge(command: TakeCommand, now: number): Outcome {
    const outcome = this.#take(command.parts, now, command);
    if (outcome.decision.allowed) return outcome;
    const [part] = command.parts as [Part];
    this.charge(part, part.cost, now);
    const after = this.#peek(part, now);
    // With `deniedUs`, the limits themselves may still admit.
    const decision = after.allowed ? outcome.decision : after;
    return { ...outcome, decision, decisions: [decision] };
  }

  /**
   * Keeps the refunds of a key while a receipt may be used. Returns the refunds so far, or undefined if no limit needs
   * them.
   */
  #keepRefunds(
    { policy, key }: Part,
    receiptUs: number,
    now: number,
  ): readonly Refunds[] | undefined {
    if (!hasBucket(policy)) return undefined;
    const history = this.histories.of(policy, key, now);
    this.histories.remember(policy, key, history, receiptUs, now);
    return history.refunds;
  }

  #findHeld(located: readonly Located[], permit: string, now: number): Outcome["held"] {
    for (const { part, place: own } of located) {
      if (!part.policy.hasPermits) continue;
      const shared = this.#keys.findShared(part.policy, part.key, now);
      for (const place of shared === undefined ? [own] : [own, shared]) {
        const name = permitName(place, part.key, permit);
        const held = findPermit(part.policy.limits, stateAt(place, now), name);
        if (held) return { units: held.units, leftUs: held.expiresAt - now };
      }
    }
    return undefined;
  }

  #settle(part: Part, id: string, now: number): Outcome {
    const record = this.#answers.find(part, id, now);
    const outcome = record?.outcome;
    const receipt = isEstimate(record?.asked ?? "") ? outcome?.receipts[0] : undefined;
    if (receipt === undefined) return this.#standing(part, false, now);
    if (!record!.settled) {
      const excess = part.cost - receipt.cost;
      // Under other rules the marks have another meaning. Then the instant alone identifies the units.
      const own = record!.rules === part.policy.rules ? receipt : undefined;
      if (excess > 0) this.charge(part, excess, now);
      else if (excess < 0)
        this.give(part, { units: -excess, takenAt: outcome!.at, receipt: own }, now);
      record!.settled = true;
    }
    return this.#standing(part, true, now);
  }

  charge(part: Part, units: number, now: number): void {
    const located = this.locate([part], now);
    const { state, place } = located[0]!;
    chargeTo(part.policy.limits, state, units);
    place.table.weigh(place.slot);
    this.#keys.trim(part.policy, located, now);
    this.onCharge?.(part.policy, part.key, units);
  }

  /** Returns the state of a key, as a peek at a cost of 0 does. */
  #standing({ policy, key }: Part, done: boolean, now: number): Outcome {
    return { decision: this.#peek({ policy, key, cost: 0 }, now), done, receipts: [], at: now };
  }

  /** Changes nothing. */
  #peek(part: Part, now: number, isPeek = false): Look {
    const { policy, key, cost } = part;
    const state = this.#keys.look(policy, key, now);
    const blockedUs = blockedFor(state);
    const wait = Math.max(peek(policy.limits, state, cost, this.#waits), blockedUs);
    const decision = decisionOf(part, state, { wait, waits: this.#waits, blockedUs });
    return isPeek ? withLimits(decision, policy, state, extrasOf(state).choice) : decision;
  }

  /**
   * Returns a key's state, and evicts no other key for it. For a missing key, this is an empty state that is not
   * stored, or a shared one if there is no room.
   */
  #stateOf({ policy, key }: Part, now: number): State {
    const own = this.#keys.find(policy, key, now);
    const place =
      own ??
      (this.#keys.hasRoom(policy, now) ? undefined : this.#keys.findShared(policy, key, now));
    return place === undefined ? freshState(policy.limits, now) : stateAt(place, now);
  }

  /** Returns the places that may have a key's permits: its own, and the one that it shared if it found no room. */
  #holders({ policy, key }: Part, now: number): KeyPlace[] {
    const own = this.#keys.find(policy, key, now);
    const places = [own, this.#keys.findShared(policy, key, now)];
    return places.filter((place) => place !== undefined);
  }

  /** Finds or creates a place for every part, and never evicts one part for another. */
  locate(parts: readonly Part[], now: number): Located[] {
    const kept = new Map<KeyTable, Set<number>>();
    return parts.map((part) => {
      const { policy, key } = part;
      const known = this.#keys.find(policy, key, now);
      const place = known ?? this.#keys.add(policy, key, freshState(policy.limits, now), kept);
      keep(kept, place);
      return {
        part,
        place,
        state: stateAt(place, now),
        waits: new Float64Array(policy.limits.length),
        inserted: known === undefined && !isShared(place),
      };
    });
  }
}

const MAX_RECORD_US = 1_000 * MAX_RECORD_MS;

/**
 * Blocks a key after a denial, if its policy has `blockFor`, and returns the block's length. A cost above the limit
 * starts none, because no wait would admit it. A shared place belongs to many keys.
 */
function startBlock({ blockUs }: Policy, place: KeyPlace, wait: number, now: number): number {
  if (blockUs === 0 || wait === 0 || wait === Number.POSITIVE_INFINITY || isShared(place)) return 0;
  place.table.block(place.slot, blockUs, now);
  return blockUs;
}

/** Whether the policy has a token bucket: only there do refunds move the marks of receipts. */
export function hasBucket({ limits }: Policy): boolean {
  return limits.some(({ algorithm }) => algorithm === "token-bucket");
}

export function decisionOf(
  { policy, key, cost }: Part,
  state: State,
  { wait, taken = false, waits, blockedUs }: Omit<KeyWaits, "cost" | "source">,
): Decision {
  return createDecision(policy, key, state, {
    cost,
    wait,
    taken,
    waits,
    blockedUs,
    source: "local",
  });
}
