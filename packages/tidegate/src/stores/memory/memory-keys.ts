// Operations on the keys of a memory store, under any policy: take, give back, charge, and change permits. Lua twin:
// redis/lua/key-state.lua.

import { sameRules } from "../../algorithms/changed-limits.ts";
import { peek } from "../../algorithms/decide.ts";
import { blockedFor, extrasOf } from "../../algorithms/extras.ts";
import { waitFairShare } from "../../algorithms/fair-share/arithmetic.ts";
import {
  chargeTo,
  findPermit,
  freshEntries,
  freshState,
  giveBack,
  type Returned,
  type releasePermit,
  takeFrom,
} from "../../algorithms/key-state.ts";
import { leftOf } from "../../algorithms/lease.ts";
import { MAX_LIMITS } from "../../algorithms/limits.ts";
import { type PermitHeld, Permits } from "../../algorithms/permits.ts";
import { type Refunds, totalOf } from "../../algorithms/refunds.ts";
import { createState, type State } from "../../algorithms/state.ts";
import { ownCopy } from "../../policy/counted-key.ts";
import { MAX_RECORD_MS, type Policy } from "../../policy/policy.ts";
import { hasOnlyPermits, nameOfKey } from "../../ports/parts.ts";
import type { Part, TakeCommand } from "../../ports/store.ts";
import type { PartAnswer } from "../part-answer.ts";
import { CommonBuckets } from "./common-buckets.ts";
import { KeyHistories, type KeyHistory, refundsOf } from "./key-histories.ts";
import { isShared, type KeyPlace, type KeySpace, permitName, stateAt } from "./key-space.ts";

/** The numbers of a new key, which its table copies. Do not write to them. */
const ZEROS = new Float64Array(4 * MAX_LIMITS);

/** The place of a part, found or created, and its answer. */
interface Located extends PartAnswer {
  wait: number;
  /** Empty until a peek fills it. */
  readonly waits: number[];
  blockedUs: number;
  receipt: PartAnswer["receipt"];
  holdsPermit: boolean;
  readonly place: KeyPlace;
  /** Whether the key is new in the store. */
  readonly inserted: boolean;
}

export class MemoryKeys {
  readonly #keys: KeySpace;
  readonly histories: KeyHistories;
  readonly commons = new CommonBuckets();
  /** Called with the net units that a key was charged; below 0 if units were given back. */
  onCharge: ((policy: Policy, key: string, units: number) => void) | undefined;

  /** @param maxBytes maximum size of all histories. */
  constructor(keys: KeySpace, maxBytes: number, sweeps: boolean) {
    this.#keys = keys;
    this.histories = new KeyHistories(maxBytes, sweeps);
  }

  /** Takes the costs of all parts, or none. The states in the answers are valid until the next operation. */
  take(command: Omit<TakeCommand, "kind">, now: number): Located[] {
    const { parts, receiptUs = 0, deniedUs } = command;
    const permit = command.freshPermit ? (command.permit ?? "") : ownCopy(command.permit ?? "");
    const located = this.locate(parts, now);
    let admitted = true;
    let isJoined = false;
    for (let index = 0; index < parts.length; index += 1) {
      const { policy, cost } = parts[index]!;
      const one = located[index]!;
      const { state, waits } = one;
      const own = policy.fairShare
        ? this.#peekShare(parts, index, one)
        : peek(policy.limits, state, cost, waits);
      const wait = Math.max(own, deniedUs?.[index] ?? 0);
      one.blockedUs = blockedFor(state);
      one.wait = Math.max(wait, one.blockedUs);
      if (one.wait > 0 && !policy.shadow) admitted = false;
      if (one.wait > 0 && (policy.shadow || policy.blockUs > 0)) isJoined = true;
    }
    if (isJoined) joinUnits(parts, located, now);
    for (let index = 0; index < parts.length; index += 1) {
      const part = parts[index]!;
      const { policy, key, cost } = part;
      const one = located[index]!;
      const { place, wait } = one;
      const isTaken = admitted && wait === 0;
      // Without a permit, concurrency limits give nothing.
      const isCharged = isTaken && cost > 0 && (permit !== "" || !hasOnlyPermits(policy));
      if (isTaken) {
        const refunds =
          receiptUs > 0
            ? this.keepRefunds(part, receiptUs, now, isCharged ? place : undefined)
            : undefined;
        one.holdsPermit = permit !== "" && policy.hasPermits && cost > 0;
        const name = one.holdsPermit ? permitName(place, key, permit) : "";
        this.onCharge?.(policy, key, cost);
        if (isCharged) place.table.choose(place.slot, policy.choice);
        // An earlier part may have taken from the same fair share.
        if (cost > 0) this.commons.join(policy, one.state);
        one.receipt = takeFrom(policy.limits, one.state, { cost, permit: name }, refunds);
        if (cost > 0) this.commons.publish(policy, one.state);
        place.table.weigh(place.slot);
      }
      if (one.inserted) {
        if (one.blockedUs === 0 && !isCharged) place.table.remove(place.slot);
      } else if (cost > 0 && wait !== Number.POSITIVE_INFINITY) {
        place.table.markDenied(place.slot, wait > 0);
      }
    }
    this.#keys.trim(parts[0]!.policy, located, now);
    return located;
  }

  /** Returns the wait of a part with a fair share. The earlier parts may take from the same bucket. */
  #peekShare(parts: readonly Part[], index: number, { state, waits }: Located): number {
    const { policy, cost } = parts[index]!;
    let ahead = 0;
    for (const part of parts.slice(0, index))
      if (part.policy.name === policy.name) ahead += part.cost;
    // Also for a denial: it may begin the reserve, or follow a step of the clock.
    this.commons.publish(policy, this.commons.join(policy, state));
    waits[0] = waitFairShare(policy.fairShare!, state, cost, ahead);
    return waits[0];
  }

  /**
   * Keeps the refunds of a key while a receipt may be used. Returns the refunds so far, or undefined if there are none.
   * Most keys never get one, so their `place` only notes the time: a history would take three times the key's memory.
   */
  keepRefunds(
    part: Part,
    us: number,
    now: number,
    place?: KeyPlace,
  ): readonly Refunds[] | undefined {
    if (!hasBucket(part.policy)) return undefined;
    const { noRefundsUs } = this.histories;
    // A history that has ended must be replaced, or a step back of the clock would revive it.
    if (place && !isShared(place) && !this.histories.find(part.policy, part.key, 0)) {
      const { table, slot } = place;
      table.setReceiptsUntil(slot, Math.max(table.receiptsUntil(slot), now + us));
      return noRefundsUs === 0 ? undefined : refundsOf(part.policy, noRefundsUs);
    }
    const history = this.historyOf(part, now);
    this.histories.remember(history, us, now);
    return history.refunds;
  }

  /** Finds a key's history, or creates one that takes over the time of the key's receipts. Remember it afterwards. */
  historyOf(part: Part, now: number): KeyHistory {
    const { policy, key } = part;
    const history =
      this.histories.find(policy, key, now) ??
      this.histories.create(policy, key, this.#receiptsUntil(part));
    const place = this.#keys.findAnywhere(policy, key);
    place?.table.setReceiptsUntil(place.slot, 0);
    return history;
  }

  #receiptsUntil({ policy, key }: Part): number {
    const place = this.#keys.findAnywhere(policy, key);
    return place?.table.receiptsUntil(place.slot) ?? 0;
  }

  /** Gives back units of a part. Returns false if its key was reset after they were taken. */
  give(part: Part, returned: Returned, now: number): boolean {
    const { policy, key } = part;
    const history = this.histories.find(policy, key, now);
    const state = this.advance(part, now);
    if (history !== undefined && returned.takenAt <= history.resetAt) return false;
    const { noRefundsUs } = this.histories;
    const refunds =
      history?.refunds ??
      (now < this.#receiptsUntil(part) ? refundsOf(policy, noRefundsUs) : undefined);
    const before = this.onCharge === undefined ? 0 : leftOf(policy.limits, state);
    giveBack(policy.limits, this.commons.join(policy, state), returned, refunds);
    this.commons.publish(policy, state);
    this.onCharge?.(policy, key, before - leftOf(policy.limits, state));
    if (history !== undefined) this.histories.remember(history, 0, now);
    else if (refunds?.some((one) => totalOf(one) !== noRefundsUs))
      this.histories.remember({ ...this.historyOf(part, now), refunds }, 0, now);
    return true;
  }

  charge(part: Part, units: number, now: number, storesChoice = false): void {
    const located = this.locate([part], now);
    const { state, place } = located[0]!;
    if (storesChoice && !hasOnlyPermits(part.policy))
      place.table.choose(place.slot, part.policy.choice);
    chargeTo(part.policy.limits, this.commons.join(part.policy, state), units);
    this.commons.publish(part.policy, state);
    place.table.weigh(place.slot);
    this.#keys.trim(part.policy, located, now);
    this.onCharge?.(part.policy, part.key, units);
  }

  /** Removes a key. Units taken before can no longer be given back. */
  reset(part: Part, now: number): void {
    const history = this.historyOf(part, now);
    this.#keys.remove(part.policy, part.key);
    this.histories.remember({ ...history, resetAt: now }, 1_000 * MAX_RECORD_MS, now);
  }

  /** Blocks a key. Returns false if there is no room for it: a shared place belongs to many keys. */
  block(part: Part, forUs: number, now: number): boolean {
    const { place, state } = this.locate([part], now)[0]!;
    peek(part.policy.limits, state, 0);
    if (!isShared(place)) place.table.block(place.slot, forUs, now);
    return !isShared(place);
  }

  /** Answers for a cost, and changes nothing. */
  look({ policy, key }: Part, cost: number, now: number): PartAnswer {
    const state = this.commons.join(policy, this.#keys.look(policy, key, now));
    const waits = new Array<number>(policy.limits.length);
    const blockedUs = blockedFor(state);
    const wait = Math.max(peek(policy.limits, state, cost, waits), blockedUs);
    return { state, wait, waits, blockedUs, receipt: undefined, holdsPermit: false };
  }

  /**
   * Brings a key's state to now, and evicts no other key for it. For a missing key, this is an empty state that is not
   * stored, or a shared one if there is no room.
   */
  advance({ policy, key }: Part, now: number): State {
    const own = this.#keys.find(policy, key, now);
    const place =
      own ??
      (this.#keys.hasRoom(policy, now) ? undefined : this.#keys.findShared(policy, key, now));
    const state = place === undefined ? freshState(policy.limits, now) : stateAt(place, now);
    peek(policy.limits, state, 0);
    return state;
  }

  /**
   * Finds, releases or extends a permit. It is at the key's own place, or at the one that the key shared if it found no
   * room. Returns the result of `visit` there.
   */
  #visitPermit<Result extends boolean | PermitHeld | undefined>(
    { policy, key }: Part,
    permit: string,
    visit: (...args: Parameters<typeof releasePermit>) => Result,
    now: number,
  ): Result | undefined {
    const at = (place: KeyPlace | undefined) => {
      if (place === undefined) return undefined;
      const state = stateAt(place, now);
      peek(policy.limits, state, 0);
      return visit(policy.limits, state, permitName(place, key, permit));
    };
    return at(this.#keys.find(policy, key, now)) || at(this.#keys.findShared(policy, key, now));
  }

  findPermit(part: Part, permit: string, now: number): PermitHeld | undefined {
    return part.policy.hasPermits ? this.#visitPermit(part, permit, findPermit, now) : undefined;
  }

  /** Releases or extends a permit. If the key does not hold it, even under absent limits, nothing changes. */
  changePermit(part: Part, permit: string, change: typeof releasePermit, now: number): boolean {
    const { policy, key } = part;
    const place = this.#keys.findAnywhere(policy, key);
    const isSame =
      place === undefined || sameRules(place.table.limitsOf(place.slot), policy.limits);
    // Under other limits, the permit must outlast the conversion.
    const state = isSame ? place && stateAt(place, now) : this.#keys.look(policy, key, now);
    const holds = (one: unknown) =>
      one instanceof Permits && (one.find(permit)?.expiresAt ?? 0) > now;
    const isHeld =
      state !== undefined &&
      (state.entries?.some(holds) ||
        extrasOf(state).absent.some(({ entries }) => holds(entries?.[0])));
    const mayHold = isHeld || (policy.hasPermits && this.#keys.hasShared(policy, key));
    return mayHold && this.#visitPermit(part, permit, change, now) === true;
  }

  /** Finds or creates a place for every part, and never evicts one part for another. */
  locate(parts: readonly Part[], now: number): Located[] {
    const located: Located[] = [];
    for (const { policy, key } of parts) {
      const known = this.#keys.find(policy, key, now);
      const place =
        known ??
        this.#keys.add(policy, key, createState(ZEROS, now, freshEntries(policy.limits)), located);
      located.push({
        place,
        state: stateAt(place, now),
        wait: 0,
        waits: new Array(policy.limits.length),
        blockedUs: 0,
        receipt: undefined,
        holdsPermit: false,
        inserted: known === undefined && !isShared(place),
      });
    }
    return located;
  }
}

/**
 * Lets the units of a key share a denial. In shadow mode, none of them is taken then. With `blockFor`, all are blocked,
 * unless the cost is above a limit: no wait would admit it. A shared place belongs to many keys.
 */
function joinUnits(parts: readonly Part[], located: readonly Located[], now: number): void {
  for (const indexes of Map.groupBy(parts.keys(), (index) => nameOfKey(parts[index]!)).values()) {
    const wait = Math.max(...indexes.map((index) => located[index]!.wait));
    const blockedUs = Math.max(...indexes.map((index) => located[index]!.blockedUs));
    for (const index of indexes) {
      const { shadow, blockUs } = parts[index]!.policy;
      if (wait === 0 || (!shadow && blockUs === 0)) continue;
      const one = located[index]!;
      const starts = blockedUs === 0 && wait < Number.POSITIVE_INFINITY && !isShared(one.place);
      one.blockedUs = starts ? blockUs : blockedUs;
      if (one.blockedUs > blockedUs) one.place.table.block(one.place.slot, blockUs, now);
      one.wait = Math.max(shadow ? wait : one.wait, one.blockedUs);
    }
  }
}

/** Whether the policy has a token bucket: only there do refunds move the marks of receipts. */
export function hasBucket({ limits }: Policy): boolean {
  return limits.some(({ algorithm }) => algorithm === "token-bucket");
}
