// Reads the states of keys for a page, and applies those of a received page. Sender and receiver may have different
// versions of a key's registers. So the receiver corrects each state by the differences, and then has exactly the
// units of its own registers, beside those that the sender has compacted.

import { shiftCalendarWindow } from "../../../algorithms/calendar-window/arithmetic.ts";
import {
  type CompiledLimit,
  followClock,
  windowEnd,
  windowStart,
} from "../../../algorithms/dispatch.ts";
import { MAX_LIMITS } from "../../../algorithms/limits.ts";
import { mapLimits, type State } from "../../../algorithms/state/state.ts";
import { moveCount, startOfCount } from "../../../algorithms/window-count.ts";
import { type KeyCount, raiseTo, stateOfCount } from "../counts/counting-store.ts";
import { unitsAfter } from "../counts/cut.ts";
import type { NodeContext } from "../counts/node-context.ts";
import { CountedKey, type Register, registersOf } from "../counts/register.ts";
import {
  addRemoteUnits,
  assignToWindows,
  type Charge,
  chargeOfPresent,
  createRemoteUnits,
  isWindow,
  type Moment,
} from "../counts/remote-units.ts";
import type { ReceivedMessage, Replica } from "../replication/replica.ts";
import { emptyCount, type KeyState } from "../wire/state-page.ts";

/** The keys of some policies at one moment. */
export type Listing = readonly { readonly policy: string; readonly keys: readonly string[] }[];

interface ApplyOptions {
  /** Whether the page replaces the states here. Otherwise each key gets the higher of the two counts. */
  readonly replaces: boolean;
  /** How far the wall clock here is ahead of the sender's, in microseconds. */
  readonly offsetUs: number;
}

export class KeyStates {
  /** Whether a page that replaced nothing had a higher count than this node, and whether one had a lower count. */
  readonly differed = { higher: false, lower: false };
  readonly #context: NodeContext;
  readonly #replica: Replica;
  readonly #units = createRemoteUnits(MAX_LIMITS);

  constructor(context: NodeContext, replica: Replica) {
    this.#context = context;
    this.#replica = replica;
  }

  /**
   * Lists the keys that have a state or registers. After a reset, a key has only registers.
   * @param isFar whether to leave out the policies that have a count for each region.
   */
  list(isFar = false): Listing {
    const { store, keys, basePolicyOf } = this.#context;
    const stored = Array.from(store.keys.tables(), ({ name, table }) => {
      return { policy: name, keys: table.keys.filter((key) => typeof key === "string") };
    });
    const others = Array.from(keys.byPolicy, ([policy, counted]) => {
      const names = Array.from(counted.values(), ({ name }) => name);
      return { policy, keys: names.filter((key) => !store.locationOf(policy, key)) };
    });
    return [...stored, ...others].filter(
      ({ policy }) => !(isFar && basePolicyOf(policy)?.isRegional),
    );
  }

  /** Returns the states of a listing from an offset on. Use them at once, in a message with the present digest. */
  *read(listing: Listing, from = 0): Generator<KeyState> {
    const stateOf = this.#startPage();
    let skipped = from;
    for (const { policy, keys } of listing) {
      for (let index = skipped; index < keys.length; index += 1) {
        const key = keys[index]!;
        yield stateOf(this.#context.keys.find(policy, key) ?? new CountedKey(policy, key));
      }
      skipped = Math.max(skipped - keys.length, 0);
    }
  }

  /** Like read(), without a search for the keys. */
  readCounted(keys: readonly CountedKey[]): Iterator<KeyState> {
    return keys.map(this.#startPage()).values();
  }

  #startPage(): (key: CountedKey) => KeyState {
    const { store } = this.#context;
    const now = store.now();
    const nodes = this.#replica.listed();
    const included = ({ node, id, version, units, reset }: Register) => {
      return { node: nodes.indexOf(node), id, version, units, hasReset: reset !== undefined };
    };
    return (counted) => {
      const { policyName: policy, name: key, slot, active } = counted;
      const registers = registersOf(counted).map(included);
      const count = store.countOf(policy, key, now, slot);
      return { policy, key, count, unpublished: active?.unpublished ?? 0, registers };
    };
  }

  /** Applies the page of a message. */
  apply(received: ReceivedMessage, { replaces, offsetUs }: ApplyOptions): void {
    const { store, steady } = this.#context;
    const { states } = received.page!;
    const moment = { now: store.now(), steadyNow: steady() };
    const { now } = moment;
    for (const state of states) {
      const { policy, key } = state;
      if (state.count !== undefined && offsetUs !== 0) shiftTimes(state.count, offsetUs);
      const localCount = store.countOf(policy, key, now);
      const count = state.count ?? (localCount && emptyCount(localCount.limits));
      if (count === undefined) continue;
      const corrected = this.#correct(state, count, received, moment);
      if (replaces || localCount === undefined) {
        store.setCount(policy, key, corrected, now);
        continue;
      }
      const difference = raiseTo(localCount.limits, stateOfCount(localCount, now), corrected);
      if (difference !== 0) this.differed[difference > 0 ? "higher" : "lower"] = true;
    }
  }

  /** Changes a count from the registers of its sender to those of this node. */
  #correct(
    state: KeyState,
    count: KeyCount,
    { digest, versions }: ReceivedMessage,
    moment: Moment,
  ): KeyCount {
    const counted = this.#context.keys.find(state.policy, state.key);
    const cut = counted?.cleared;
    const pairs = registersOf(counted).map((register) => {
      const { instance } = register.node;
      const listed = state.registers.find(
        ({ id, node }) => id === register.id && digest[node]?.instance === instance,
      );
      // If the sender has compacted a register, its count includes all of it.
      const isCompacted = register.id <= (versions.get(instance) ?? 0);
      return { register, included: listed ?? (isCompacted ? register : undefined) };
    });
    // If the sender lacks a reset, its count is obsolete. The registers here have the units after the cut.
    const isObsolete = pairs.some(
      ({ register: { reset }, included }) =>
        reset !== undefined && reset.version > (included?.version ?? 0),
    );
    const charges = pairs.map(({ register, included }): Charge => {
      const { instance } = register.node;
      const before = included && !isObsolete ? unitsAfter(cut, instance, included) : 0;
      return { source: register, units: unitsAfter(cut, instance, register) - before };
    });
    // Units in the page that will reach this node later, in registers. They are subtracted, so that they count once.
    let surplus = state.unpublished;
    for (const included of state.registers) {
      const instance = digest[included.node]?.instance ?? "";
      if (included.id > (this.#replica.find(instance)?.version ?? 0))
        surplus += unitsAfter(cut, instance, included);
    }
    charges.push(chargeOfPresent((counted?.active?.unpublished ?? 0) - (isObsolete ? 0 : surplus)));
    const corrected = isObsolete ? emptyCount(count.limits) : count;
    // Refunds come last, because a count stops at 0.
    for (const { source, units } of charges.sort((first, second) => second.units - first.units)) {
      if (units === 0) continue;
      assignToWindows(count.limits, source, units, moment, this.#units);
      addRemoteUnits(count.limits, stateOfCount(corrected, moment.now), this.#units);
    }
    return corrected;
  }
}

/** Converts a count to a clock that is `us` ahead. A window becomes the one that began closest to the same moment. */
function shiftTimes(count: KeyCount, us: number): void {
  mapLimits(count.limits, stateOfCount(count, 0), (limit, state) => {
    if (!isWindow(limit)) followClock(limit, state, { us, from: 0, undoneTo: 0 });
    else if (Math.abs(us) > limit.windowUs / 2) moveWindow(limit, state, us);
  });
}

function moveWindow(limit: CompiledLimit, state: State, us: number): void {
  const middle = Math.floor((startOfCount(state) + windowEnd(limit, state)) / 2) + us;
  moveCount(state, windowStart(limit, middle));
  if (limit.algorithm === "calendar-window") shiftCalendarWindow(limit, state, us);
}
