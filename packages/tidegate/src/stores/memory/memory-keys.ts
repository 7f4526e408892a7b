// The steps from which the memory store builds its commands: peek at a key, charge it, give units back, and block it.
// They work under any policy. Lua twin: redis/lua/key-state.lua.
//
// Each step takes a part: a policy, a key and a cost. Besides its counts, a key may have a ledger (key-ledgers.ts). It
// lists the key's holds: units that open reservations have taken, and that may come back when these are settled.

import { peek } from "../../algorithms/decide.ts";
import { consumed } from "../../algorithms/dispatch.ts";
import {
  changeHolds,
  type HoldChange,
  type KeyHold,
  periodStartOf,
  sumHeldUnits,
} from "../../algorithms/state/holds.ts";
import { chargeTo, freshEntries, freshState } from "../../algorithms/state/key-state.ts";
import { blockedFor } from "../../algorithms/state/metadata.ts";
import { giveBack, type Returned } from "../../algorithms/state/receipts.ts";
import type { Refunds } from "../../algorithms/state/refunds.ts";
import { createState, mapLimits, type State } from "../../algorithms/state/state.ts";
import type { KeyLevels } from "../../policy/crossings.ts";
import { MAX_WIDTH, type Policy } from "../../policy/policy.ts";
import { hasOnlyPermits } from "../../ports/parts.ts";
import type { Part } from "../../ports/store.ts";
import type { PartAnswer } from "../part-answer.ts";
import { KeyLedgers } from "./key-ledgers.ts";
import { isShared, type KeptKeys, type KeyLocation, type KeySpace, stateAt } from "./key-space.ts";
import { OldestWaiters } from "./oldest-waiters.ts";
import type { RecordBounds } from "./records.ts";

type PolicyKey = Pick<Part, "policy" | "key">;

/** The numbers of a new key, which its table copies. Do not write to them. */
const ZEROS = new Float64Array(MAX_WIDTH);
/** The waiters get this share of the memory, and the ledgers get the rest. */
const WAITERS_SHARE = 1 / 8;

export class MemoryKeys {
  readonly space: KeySpace;
  readonly ledgers: KeyLedgers;
  readonly waiters: OldestWaiters;
  /** Gossip sets this hook to receive each charge. The units are negative if they were given back. */
  onCharge: ((policy: Policy, key: string, units: number) => void) | undefined;
  /** Measures the units that a key uses, to find how many were given back. It is required with `onCharge`. */
  usedOf: ((policy: Policy, keyState: State) => number) | undefined;

  constructor(space: KeySpace, { maxBytes, sweeps }: RecordBounds) {
    this.space = space;
    this.ledgers = new KeyLedgers({ maxBytes: (1 - WAITERS_SHARE) * maxBytes, sweeps });
    this.waiters = new OldestWaiters({ maxBytes: WAITERS_SHARE * maxBytes, sweeps });
  }

  /** Returns the answer that a request with this cost would get, and changes nothing. */
  peek(part: Part, cost: number, now: number): PartAnswer {
    const { policy, key } = part;
    const state = this.space.read(policy, key, now);

    const waits = new Array<number>(policy.limits.length);
    const blockedUs = blockedFor(state);
    const wait = Math.max(peek(policy.limits, state, cost, waits), blockedUs);
    const held = this.heldFor(part, wait, now);
    return { state, wait, waits, blockedUs, receipt: undefined, holdsPermit: false, held };
  }

  /** Returns the spent units of each limit, without the held ones, if the policy has thresholds. Twin: levels.lua. */
  levelsOf(part: Part, now: number): KeyLevels {
    if (part.policy.thresholds === undefined) return [];

    const holds = this.holdsOf(part, now);
    const keyState = this.peek(part, 0, now).state;
    return mapLimits(part.policy.limits, keyState, (limit, state) => {
      const held = sumHeldUnits(holds, now, periodStartOf(limit, state));
      return Math.max(consumed(limit, state) - held, 0);
    });
  }

  /** Charges the whole cost of a denied request as a debt. Like any take, it stores which limits the request chose. */
  chargeDenied(part: Part, now: number): void {
    const location = this.#findOrAdd(part, now);
    if (!hasOnlyPermits(part.policy)) location.table.choose(location.slot, part.policy.choice);
    this.#chargeAt(location, part, part.cost, now);
  }

  /** Charges the units that a reservation has used beyond its estimate, whether or not the limits allow them. */
  chargeExcess(part: Part, units: number, now: number): void {
    this.#chargeAt(this.#findOrAdd(part, now), part, units, now);
  }

  #chargeAt(location: KeyLocation, { policy, key }: Part, units: number, now: number): void {
    chargeTo(policy.limits, stateAt(location, now), units);
    location.table.weigh(location.slot);
    this.space.trim(policy, [{ location }], now);
    this.onCharge?.(policy, key, units);
  }

  /** Gives back units of a part. Returns false if its key was reset after they were taken. */
  give(part: Part, returned: Returned, now: number): boolean {
    const { policy, key } = part;
    const ledger = this.ledgers.find(policy, key, now);
    const state = this.advance(part, now);
    if (ledger !== undefined && returned.takenAt <= ledger.resetAt) return false;

    const usedBefore = this.#measureUsed(policy, state);
    giveBack(policy.limits, state, returned, ledger?.refunds);
    this.onCharge?.(policy, key, this.#measureUsed(policy, state) - usedBefore);

    if (ledger !== undefined) this.ledgers.update(ledger, now);
    return true;
  }

  #measureUsed(policy: Policy, state: State): number {
    return this.usedOf?.(policy, state) ?? 0;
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
    const location = this.space.find(policy, key, now);
    if (location === undefined) return;

    advanceState(policy, stateAt(location, now));
    location.table.unblock(location.slot);
  }

  /**
   * Brings a key's state to the present, and returns it. It adds no key: a missing one gets an empty state that is not
   * stored, or its shared count if the store is full.
   */
  advance({ policy, key }: Part, now: number): State {
    let location = this.space.find(policy, key, now);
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
    return this.space.find(part.policy, part.key, now) ?? this.add(part, now);
  }

  holdsOf({ policy, key }: PolicyKey, now: number): readonly KeyHold[] {
    return this.ledgers.find(policy, key, now)?.holds ?? [];
  }

  /** Returns the held units of a key. Only a denial needs them, so without a wait it skips the search and returns 0. */
  heldFor(part: PolicyKey, wait: number, now: number): number {
    return wait > 0 ? sumHeldUnits(this.holdsOf(part, now), now) : 0;
  }

  /** Changes the hold of a reservation, unless the key was reset after `takenAt`. */
  changeHold(part: Part, change: HoldChange, takenAt: number, now: number): void {
    const ledger = this.ledgers.open(part, now);
    const holds = takenAt > ledger.resetAt ? changeHolds(ledger.holds, change, now) : ledger.holds;
    const neededUs = change.held > 0 ? change.ends - now : 0;
    this.ledgers.keep({ ...ledger, holds }, neededUs, now);
  }

  /**
   * Tracks a key's refunds for as long as taken units may be given back, and returns those so far. Only token buckets
   * need that: algorithms/state/refunds.ts has the reason.
   */
  keepRefunds(part: Part, forUs: number, now: number): readonly Refunds[] | undefined {
    if (!hasTokenBucket(part.policy)) return undefined;

    const ledger = this.ledgers.open(part, now);
    this.ledgers.keep(ledger, forUs, now);
    return ledger.refunds;
  }
}

/** Brings the numbers of a state to its `now`, as a peek at a cost of 0 does. */
export function advanceState({ limits }: Policy, keyState: State): void {
  peek(limits, keyState, 0);
}

export function hasTokenBucket({ limits }: Policy): boolean {
  return limits.some(({ algorithm }) => algorithm === "token-bucket");
}
