// The steps from which the memory store builds its commands: peek at a key, charge it, give units back, and block it.
// They work under any policy. Lua twins: redis/lua/key-state.lua and redis/lua/return-units.lua.
//
// Each step takes a part: a policy, a key and a cost. Besides its counts, a key may have a ledger (key-ledgers.ts). It
// lists the key's holds: units that open reservations have taken, and that may come back when these are settled.

import { closeForRefundedReset } from "../../algorithms/calendar-window/periods/close.ts";
import {
  billLateUnits,
  type LateUnits,
  measureCounts,
} from "../../algorithms/calendar-window/periods/late-units.ts";
import { peek } from "../../algorithms/decide.ts";
import { consumed } from "../../algorithms/dispatch.ts";
import { periodStartOf, sumHeldUnits } from "../../algorithms/state/holds.ts";
import { chargeTo, freshEntries, freshState } from "../../algorithms/state/key-state.ts";
import { blockedFor } from "../../algorithms/state/metadata.ts";
import { giveBack, type Returned, TAKEN_LAST } from "../../algorithms/state/receipts.ts";
import { createState, mapLimits, type State } from "../../algorithms/state/state.ts";
import type { KeyLevels } from "../../policy/crossings.ts";
import { MAX_WIDTH, type Policy } from "../../policy/policy.ts";
import { hasOnlyPermits } from "../../ports/parts.ts";
import type { Outcome, Part } from "../../ports/store.ts";
import { buildUntakenOutcome } from "../build-outcome.ts";
import type { PartAnswer } from "../part-answer.ts";
import { KeyLedgers } from "./key-ledgers.ts";
import { OldestWaiters } from "./oldest-waiters.ts";
import type { RecordBounds } from "./records.ts";
import type { KeptKeys } from "./tables/eviction.ts";
import { isShared, type KeySpace } from "./tables/key-space.ts";
import { type KeyLocation, stateAt } from "./tables/policy-tables.ts";

/** The numbers of a new key, which its table copies. Do not write to them. */
const ZEROS = new Float64Array(MAX_WIDTH);
/** The records of jobs that wait in schedule() get this share of the memory, and the ledgers get the rest. */
const WAITERS_SHARE = 1 / 8;

/** Gossip, in which nodes share counts without a server, observes the charges to report them to the other nodes. */
export interface ChargeObserver {
  /** The units are negative if they were given back. */
  onCharge(policy: Policy, key: string, units: number): void;
  /** Returns the units that a key uses. Its change over a refund is the number of units that were given back. */
  usedOf(policy: Policy, keyState: State): number;
}

export class KeySteps {
  readonly space: KeySpace;
  readonly ledgers: KeyLedgers;
  readonly waiters: OldestWaiters;
  #observer: ChargeObserver | undefined;

  constructor(space: KeySpace, { maxBytes, sweeps }: RecordBounds) {
    this.space = space;
    this.ledgers = new KeyLedgers({ maxBytes: (1 - WAITERS_SHARE) * maxBytes, sweeps });
    this.waiters = new OldestWaiters({ maxBytes: WAITERS_SHARE * maxBytes, sweeps });
  }

  observeCharges(observer: ChargeObserver): void {
    this.#observer = observer;
  }

  /** Returns the answer that a request with this cost would get, and changes nothing. */
  peek(part: Part, cost: number, now: number): PartAnswer {
    const { policy, key } = part;
    const state = this.space.read(policy, key, now);

    const waits = new Array<number>(policy.limits.length);
    const blockedUs = blockedFor(state);
    const wait = Math.max(peek(policy.limits, state, cost, waits), blockedUs);
    const held = this.ledgers.heldFor(part, wait, now);
    return { state, wait, waits, blockedUs, receipt: undefined, holdsPermit: false, held };
  }

  /** Returns the outcome of a command that takes nothing: the state of its keys, as in a peek at a cost of 0. */
  describeKeys(parts: readonly Part[], { done }: { done: boolean }, now: number): Outcome {
    const answers = parts.map((part) => this.peek(part, 0, now));
    return buildUntakenOutcome(parts, answers, { done, at: now, source: "local" });
  }

  /** Returns the spent units of each limit, without the held ones, if the policy has thresholds. Twin: levels.lua. */
  levelsOf(part: Part, now: number): KeyLevels {
    if (part.policy.thresholds === undefined) return [];

    const holds = this.ledgers.holdsOf(part, now);
    const keyState = this.peek(part, 0, now).state;
    return mapLimits(part.policy.limits, keyState, (limit, state) => {
      const held = sumHeldUnits(holds, now, periodStartOf(limit, state));
      return Math.max(consumed(limit, state) - held, 0);
    });
  }

  /** Charges the whole cost of a denied request as a debt. Like any take, it stores which limits the request chose. */
  chargeDenied(part: Part, now: number): void {
    const location = this.#findOrAdd(part, now);
    if (!hasOnlyPermits(part.policy))
      location.table.setChoice(location.slot, part.policy.choice, now);
    this.#chargeAt(location, part, part.cost, now);
  }

  /** Charges the units that a reservation has used beyond its estimate, whether or not the limits allow them. */
  chargeExcess(part: Part, units: number, now: number): void {
    this.#chargeAt(this.#findOrAdd(part, now), part, units, now);
  }

  #chargeAt(location: KeyLocation, { policy, key }: Part, units: number, now: number): void {
    chargeTo(policy.limits, stateAt(location, now), units);
    location.table.chargeInactive(location.slot, units, now);
    location.table.recountBytes(location.slot);
    this.space.trim(policy, [{ location }], now);
    this.reportCharge(policy, key, units);
  }

  reportCharge(policy: Policy, key: string, units: number): void {
    this.#observer?.onCharge(policy, key, units);
  }

  /**
   * Gives back units of a part. Returns false if its key was reset after they were taken. They then lower only
   * a bill.
   */
  give(part: Part, returned: Returned, now: number): boolean {
    const { policy, key } = part;
    const state = this.advance(part, now);
    const before = measureCounts(policy.limits, state);
    const isGiven = this.#giveToCounts(part, returned, state);
    if (before === undefined) return isGiven;

    const location = this.space.findAsStored(policy, key);
    location?.table.changePeriods(location.slot, now, (limits, keyState) => {
      if (returned.isReset) return closeForRefundedReset(limits, keyState, before);

      const unitsOf = ({ index }: State) => [dateRefund(returned, index)];
      return billLateUnits(limits, keyState, { unitsOf, before });
    });
    return isGiven;
  }

  #giveToCounts({ policy, key }: Part, returned: Returned, state: State): boolean {
    const { now } = state;
    const ledger = this.ledgers.find(policy, key, now);
    const wasResetSince = ledger !== undefined && returned.takenAt <= ledger.resetAt;
    if (wasResetSince) return false;

    const observer = this.#observer;
    const usedBefore = observer?.usedOf(policy, state) ?? 0;
    giveBack(policy.limits, state, returned, ledger?.refunds);
    observer?.onCharge(policy, key, observer.usedOf(policy, state) - usedBefore);

    const location = this.space.findAsStored(policy, key);
    location?.table.chargeInactive(location.slot, -returned.units, now);

    // giveBack() may have added to the ledger's refunds, and so changed its size.
    if (ledger !== undefined) this.ledgers.update(ledger, now);
    return true;
  }

  /** Blocks a key. Returns false if the store is full: the key then shares a count, and others must not be blocked. */
  block(part: Part, forUs: number, now: number): boolean {
    const location = this.#findOrAdd(part, now);
    advanceState(part.policy, stateAt(location, now));
    if (isShared(location)) return false;

    location.table.block(location.slot, forUs, now);
    return true;
  }

  unblock({ policy, key }: Part, now: number): void {
    const location = this.space.findAndConvert(policy, key, now);
    if (location === undefined) return;

    advanceState(policy, stateAt(location, now));
    location.table.unblock(location.slot);
  }

  /**
   * Brings a key's state to the present, and returns it. It adds no key: a missing one gets an empty state that is not
   * stored, or its shared count if the store is full.
   */
  advance({ policy, key }: Part, now: number): State {
    let location = this.space.findAndConvert(policy, key, now);
    if (location === undefined && !this.space.hasRoom(policy, now)) {
      location = this.space.findShared(policy, key, now);
    }

    const state = location === undefined ? freshState(policy.limits, now) : stateAt(location, now);
    advanceState(policy, state);
    return state;
  }

  /** Adds a key with an unused state. If there is no room, returns the count that it shares with other keys. */
  add({ policy, key }: Part, now: number, kept?: KeptKeys): KeyLocation {
    const state = createState(ZEROS, now, freshEntries(policy.limits));
    return this.space.add(policy, key, state, kept);
  }

  #findOrAdd(part: Part, now: number): KeyLocation {
    return this.space.findAndConvert(part.policy, part.key, now) ?? this.add(part, now);
  }
}

/** A node's refund has no instant, but a mark for each limit that keeps its periods. */
function dateRefund({ units, takenAt, receipt }: Returned, index: number): LateUnits {
  if (takenAt !== TAKEN_LAST || receipt === undefined) return { units: -units, at: takenAt };
  return { units: -receipt.units[index]!, at: receipt.marks[index]! };
}

/** Brings the numbers of a state to its `now`, as a peek at a cost of 0 does. */
export function advanceState({ limits }: Policy, keyState: State): void {
  peek(limits, keyState, 0);
}
