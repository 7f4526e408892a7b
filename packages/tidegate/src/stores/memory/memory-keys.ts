// Operations on the keys of a memory store, under any policy: find, give back, charge, and change permits. Lua twin:
// redis/lua/key-state.lua.

import { sameRules } from "../../algorithms/changed-limits.ts";
import { peek } from "../../algorithms/decide.ts";
import { consumed } from "../../algorithms/dispatch.ts";
import {
  changeHolds,
  type HoldChange,
  heldOf,
  type KeyHold,
  startOf,
} from "../../algorithms/state/holds.ts";
import {
  chargeTo,
  findPermit,
  freshEntries,
  freshState,
  giveBack,
  type Returned,
  type releasePermit,
} from "../../algorithms/state/key-state.ts";
import { blockedFor, metadataOf } from "../../algorithms/state/metadata.ts";
import { type PermitHeld, Permits } from "../../algorithms/state/permits.ts";
import type { Refunds } from "../../algorithms/state/refunds.ts";
import { createState, mapLimits, type State } from "../../algorithms/state/state.ts";
import type { KeyLevels } from "../../policy/crossings.ts";
import { MAX_WIDTH, type Policy } from "../../policy/policy.ts";
import { hasOnlyPermits } from "../../ports/parts.ts";
import type { Part } from "../../ports/store.ts";
import type { PartAnswer } from "../part-answer.ts";
import { KeyLedgers } from "./key-ledgers.ts";
import { isShared, type KeyLocation, type KeySpace, permitName, stateAt } from "./key-space.ts";
import { OldestWaiters } from "./oldest-waiters.ts";

/** The numbers of a new key, which its table copies. Do not write to them. */
const ZEROS = new Float64Array(MAX_WIDTH);

/** The location of a part, found or created, and its answer. */
export interface Located extends PartAnswer {
  wait: number;
  /** Empty until a peek fills it. */
  readonly waits: number[];
  blockedUs: number;
  receipt: PartAnswer["receipt"];
  holdsPermit: boolean;
  held: number;
  isBehind?: boolean;
  readonly location: KeyLocation;
  /** Whether the key is new in the store. */
  readonly inserted: boolean;
}

export class MemoryKeys {
  readonly space: KeySpace;
  readonly ledgers: KeyLedgers;
  readonly waiters: OldestWaiters;
  /** Called with the net units that a key was charged; below 0 if units were given back. */
  onCharge: ((policy: Policy, key: string, units: number) => void) | undefined;
  /** Measures the units that were given back, for `onCharge`. */
  usedOf: ((policy: Policy, keyState: State) => number) | undefined;

  /** @param maxBytes maximum size of all ledgers and waiters. */
  constructor(keys: KeySpace, maxBytes: number, sweeps: boolean) {
    this.space = keys;
    this.ledgers = new KeyLedgers((7 * maxBytes) / 8, sweeps);
    this.waiters = new OldestWaiters(maxBytes / 8, sweeps);
  }

  /** Keeps the refunds of a key while a receipt may be used. Returns the refunds so far, if it has a token bucket. */
  keepRefunds(part: Part, us: number, now: number): readonly Refunds[] | undefined {
    if (!hasBucket(part.policy)) return undefined;
    const ledger = this.ledgers.open(part, now);
    this.ledgers.remember(ledger, us, now);
    return ledger.refunds;
  }

  holdsOf({ policy, key }: Pick<Part, "policy" | "key">, now: number): readonly KeyHold[] {
    return this.ledgers.find(policy, key, now)?.holds ?? [];
  }

  /** Returns the units of a key that are held, if a request for it has a wait. */
  heldFor(part: Pick<Part, "policy" | "key">, wait: number, now: number): number {
    return wait > 0 ? heldOf(this.holdsOf(part, now), now) : 0;
  }

  /** Changes the hold of a reservation, unless the key was reset after `takenAt`. */
  changeHold(part: Part, change: HoldChange, takenAt: number, now: number): void {
    const ledger = this.ledgers.open(part, now);
    const holds = takenAt > ledger.resetAt ? changeHolds(ledger.holds, change, now) : ledger.holds;
    this.ledgers.remember({ ...ledger, holds }, change.held > 0 ? change.ends - now : 0, now);
  }

  /** Lua twin: levels.lua. */
  levelsOf(part: Part, now: number): KeyLevels {
    if (part.policy.thresholds === undefined) return [];
    const holds = this.holdsOf(part, now);
    return mapLimits(part.policy.limits, this.peek(part, 0, now).state, (limit, state) => {
      return Math.max(consumed(limit, state) - heldOf(holds, now, startOf(limit, state)), 0);
    });
  }

  /** Gives back units of a part. Returns false if its key was reset after they were taken. */
  give(part: Part, returned: Returned, now: number): boolean {
    const { policy, key } = part;
    const ledger = this.ledgers.find(policy, key, now);
    const state = this.advance(part, now);
    if (ledger !== undefined && returned.takenAt <= ledger.resetAt) return false;
    const before = this.usedOf?.(policy, state);
    giveBack(policy.limits, state, returned, ledger?.refunds);
    this.onCharge?.(policy, key, this.usedOf!(policy, state) - before!);
    if (ledger !== undefined) this.ledgers.remember(ledger, 0, now);
    return true;
  }

  /** Charges units whether or not the limits allow them. */
  charge(part: Part, units: number, now: number, storesChoice = false): void {
    const { policy, key } = part;
    const located = this.locate([part], now);
    const { state, location } = located[0]!;
    if (storesChoice && !hasOnlyPermits(policy))
      location.table.choose(location.slot, policy.choice);
    chargeTo(policy.limits, state, units);
    location.table.weigh(location.slot);
    this.space.trim(policy, located, now);
    this.onCharge?.(policy, key, units);
  }

  unblock({ policy, key }: Part, now: number): void {
    const location = this.space.find(policy, key, now);
    if (location === undefined) return;
    peek(policy.limits, stateAt(location, now), 0);
    location.table.unblock(location.slot);
  }

  /** Blocks a key. Returns false if there is no room for it: a shared location belongs to many keys. */
  block(part: Part, forUs: number, now: number): boolean {
    const { location, state } = this.locate([part], now)[0]!;
    peek(part.policy.limits, state, 0);
    if (!isShared(location)) location.table.block(location.slot, forUs, now);
    return !isShared(location);
  }

  /** Answers for a cost, and changes nothing. */
  peek(part: Part, cost: number, now: number): PartAnswer {
    const { policy, key } = part;
    const state = this.space.read(policy, key, now);
    const waits = new Array<number>(policy.limits.length);
    const blockedUs = blockedFor(state);
    const wait = Math.max(peek(policy.limits, state, cost, waits), blockedUs);
    const held = this.heldFor(part, wait, now);
    return { state, wait, waits, blockedUs, receipt: undefined, holdsPermit: false, held };
  }

  /**
   * Brings a key's state to now, and evicts no other key for it. For a missing key, this is an empty state that is not
   * stored, or a shared one if there is no room.
   */
  advance({ policy, key }: Part, now: number): State {
    const ownLocation = this.space.find(policy, key, now);
    const location =
      ownLocation ??
      (this.space.hasRoom(policy, now) ? undefined : this.space.findShared(policy, key, now));
    const state = location === undefined ? freshState(policy.limits, now) : stateAt(location, now);
    peek(policy.limits, state, 0);
    return state;
  }

  /**
   * Finds, releases or extends a permit. It is at the key's own location, or at the one that the key shared if it found
   * no room. Returns the result of `visit` there.
   */
  #visitPermit<Result extends boolean | PermitHeld | undefined>(
    { policy, key }: Part,
    permit: string,
    visit: (...args: Parameters<typeof releasePermit>) => Result,
    now: number,
  ): Result | undefined {
    const at = (location: KeyLocation | undefined) => {
      if (location === undefined) return undefined;
      const state = stateAt(location, now);
      peek(policy.limits, state, 0);
      return visit(policy.limits, state, permitName(location, key, permit));
    };
    return at(this.space.find(policy, key, now)) || at(this.space.findShared(policy, key, now));
  }

  findPermit(part: Part, permit: string, now: number): PermitHeld | undefined {
    return part.policy.hasPermits ? this.#visitPermit(part, permit, findPermit, now) : undefined;
  }

  /** Releases or extends a permit. If the key does not hold it, even under inactive limits, nothing changes. */
  changePermit(part: Part, permit: string, change: typeof releasePermit, now: number): boolean {
    const { policy, key } = part;
    const location = this.space.findAnywhere(policy, key);
    const isSame =
      location === undefined || sameRules(location.table.limitsOf(location.slot), policy.limits);
    // Under other limits, the permit must outlast the conversion.
    const state = isSame ? location && stateAt(location, now) : this.space.read(policy, key, now);
    const hasPermit = (stored: unknown) =>
      stored instanceof Permits && (stored.find(permit)?.expiresAt ?? 0) > now;
    const isHeld =
      state !== undefined &&
      (state.entries?.some(hasPermit) ||
        metadataOf(state).inactive.some(({ entries }) => hasPermit(entries?.[0])));
    const mayHold = isHeld || (policy.hasPermits && this.space.hasShared(policy, key));
    return mayHold && this.#visitPermit(part, permit, change, now) === true;
  }

  /** Finds or creates a location for every part, and never evicts one part for another. */
  locate(parts: readonly Part[], now: number): Located[] {
    const located: Located[] = [];
    for (const { policy, key } of parts) {
      const known = this.space.find(policy, key, now);
      const location =
        known ??
        this.space.add(policy, key, createState(ZEROS, now, freshEntries(policy.limits)), located);
      located.push({
        location,
        state: stateAt(location, now),
        wait: 0,
        waits: new Array(policy.limits.length),
        blockedUs: 0,
        receipt: undefined,
        holdsPermit: false,
        held: 0,
        inserted: known === undefined && !isShared(location),
      });
    }
    return located;
  }
}

/** Whether the policy has a token bucket: only there do refunds move the marks of receipts. */
export function hasBucket({ limits }: Policy): boolean {
  return limits.some(({ algorithm }) => algorithm === "token-bucket");
}
