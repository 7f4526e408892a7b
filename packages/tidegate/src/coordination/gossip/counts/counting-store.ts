// A memory store that also counts the units that other nodes allowed, and takes over their states. All limits must be
// plain.

import { carryOver, sameRules } from "../../../algorithms/changed-limits.ts";
import { longestReset, peek } from "../../../algorithms/decide.ts";
import { type CompiledLimit, consumed } from "../../../algorithms/dispatch.ts";
import { type KeyMetadata, metadataOf } from "../../../algorithms/state/metadata.ts";
import {
  createState,
  mapLimits,
  type State,
  stateOfLimit,
} from "../../../algorithms/state/state.ts";
import { createHinted } from "../../../decisions/create-decision.ts";
import type { Decision } from "../../../decisions/decision.ts";
import { MAX_WIDTH, type Policy } from "../../../policy/policy.ts";
import { InMemory, type InMemoryOptions } from "../../../stores/memory/memory-store.ts";
import { storedPolicy } from "../../../stores/rows/limit-format.ts";
import {
  type Availability,
  addRemoteUnits,
  measureAvailability,
  type RemoteUnits,
} from "./remote-units.ts";

/**
 * A key with its cached slot in the store, which is usually still valid. With 20,000 keys, this saves 15 % of a round.
 */
export interface KeySlot {
  /** The store replaces it by its own copy, so that V8 can compare the two by their address. */
  name: string;
  /** Written by the store; 0 at first. */
  slot: number;
}

/** The state of a key, with the limits under which it was written. */
export interface KeyCount {
  readonly limits: readonly CompiledLimit[];
  /** The key's state begins at `numbers[at]`. */
  readonly numbers: Float64Array;
  readonly at: number;
  readonly metadata?: KeyMetadata | undefined;
}

export type CountingStore = ReturnType<typeof countingStore>;

const zeros = new Float64Array(MAX_WIDTH);
/** Returns the state of an unused key; valid until the next call. */
const unused = (now: number) => createState(zeros.fill(0), now);

export function countingStore(options: InMemoryOptions = {}) {
  const memory = new InMemory(options);
  const { keys } = memory;
  // Peers get a single count for all limits. Use the limit with the longest window, where an error would last longest.
  memory.commands.keys.usedOf = ({ limits }, key) => {
    const longest = limits.reduce((max, limit) => (limit.windowUs > max.windowUs ? limit : max));
    return consumed(longest, stateOfLimit(limits, key, limits.indexOf(longest)));
  };

  function find(policy: Policy, key: KeySlot, now: number): State | undefined {
    const table = keys.tableOf(policy);
    const slot = table.findAt(key.name, key.slot) ?? keys.find(policy, key.name, now)?.slot;
    if (slot === undefined) return undefined;
    key.slot = slot;
    key.name = table.keys[slot] as string;
    if (table.mixed) table.adopt(slot, policy.limits, now);
    return table.stateOf(slot, now);
  }

  function add(policy: Policy, key: KeySlot, now: number): State {
    key.slot = keys.add(policy, key.name, unused(now)).slot;
    return keys.tableOf(policy).stateOf(key.slot, now);
  }

  function findOrUnused(policy: Policy, key: KeySlot): State {
    const now = memory.now();
    return find(policy, key, now) ?? unused(now);
  }

  return Object.assign(memory, createTransferMethods(memory), {
    /** Returns a denial that lasts for `waitUs` microseconds, or for as long as the limits deny if that is longer. */
    deny(policy: Policy, key: KeySlot, cost: number, waitUs: number): Decision {
      const state = findOrUnused(policy, key);
      const wait = Math.max(peek(policy.limits, state, cost), waitUs);
      const held = memory.commands.keys.heldFor({ policy, key: key.name }, wait, state.now);
      return createHinted(policy, key.name, state, { cost, wait, source: "local" }, held);
    },
    /** Returns the current state of a key; undefined if it is unused. */
    stateOf(policy: Policy, key: KeySlot): State | undefined {
      const state = find(policy, key, memory.now());
      if (state !== undefined) peek(policy.limits, state, 0);
      return state;
    },
    measureAvailability(
      policy: Policy,
      key: KeySlot,
      spanUs: number,
      into: Availability,
      only?: number,
    ): void {
      measureAvailability(policy.limits, findOrUnused(policy, key), spanUs, into, only);
    },
    /** @param now the store's time, to read the clock once for many calls. */
    addRemoteUnits(policy: Policy, key: KeySlot, units: RemoteUnits, now = memory.now()): number {
      // Registers count against the store's memory too, so it may be over its bound.
      if (keys.freeBytes < 0) keys.trim(policy, [], now);
      const state = find(policy, key, now) ?? add(policy, key, now);
      return addRemoteUnits(policy.limits, state, units);
    },
  });
}

/** The methods for state transfer. They need no policy: a state keeps the limits under which it was written. */
function createTransferMethods(memory: InMemory) {
  const { keys } = memory;
  let last = storedPolicy("", []);
  const policyOf = (name: string, limits = last.limits) => {
    if (name !== last.name || limits !== last.limits) last = storedPolicy(name, limits);
    return last;
  };
  const locationOf = (policy: string, key: string, slot = 0) => {
    const table = keys.lastPolicy?.name === policy ? keys.lastTable : undefined;
    return table?.keys[slot] === key ? { table, slot } : keys.findAnywhere(policyOf(policy), key);
  };
  return {
    locationOf,
    /**
     * Returns the state of a key, or undefined if it is unused. Its `numbers` are not a copy.
     *
     * @param slot the key's last known slot, which saves a search if it is still valid.
     */
    countOf(policy: string, key: string, now: number, slot?: number): KeyCount | undefined {
      const location = locationOf(policy, key, slot);
      if (location === undefined || location.table.resetAfter(location.slot, now) <= 0)
        return undefined;
      const limits = location.table.limitsOf(location.slot);
      const state = location.table.wholeOf(location.slot, now);
      return { limits, numbers: state.numbers, at: state.at, metadata: metadataOf(state) };
    },
    /** Replaces the state of a key. If there is no room for it, raises the count that it shares with other keys. */
    setCount(policy: string, key: string, count: KeyCount, now: number): void {
      keys.remove(policyOf(policy), key);
      const state = stateOfCount(count, now);
      peek(count.limits, state, 0);
      if (longestReset(count.limits, state) === 0 && metadataOf(state).inactiveUntil <= now) return;
      const { table, slot } = keys.add(policyOf(policy, count.limits), key, state);
      if (table.isShared(slot)) raiseTo(count.limits, table.stateOf(slot, now), count);
    },
  };
}

export function stateOfCount({ numbers, at, metadata }: KeyCount, now: number): State {
  return { numbers, at, now, entries: undefined, index: 0, metadata };
}

/**
 * Raises each limit of a key to its value in `count`, if that is higher. Returns the difference for the first limit
 * that differs: positive if `count` was higher, negative if it was lower.
 */
export function raiseTo(
  limits: readonly CompiledLimit[],
  keyState: State,
  count: KeyCount,
): number {
  const copy = stateOfCount(count, keyState.now);
  const other = sameRules(count.limits, limits)
    ? copy
    : carryOver(count.limits, copy, limits, { isPeek: true });
  peek(limits, keyState, 0);
  peek(limits, other, 0);
  const differences = mapLimits(limits, keyState, (limit, state) => {
    const { numbers, at } = stateOfLimit(limits, other, state.index);
    const difference = consumed(limit, { ...state, numbers, at }) - consumed(limit, state);
    if (difference > 0) state.numbers.set(numbers.subarray(at, at + limit.width), state.at);
    return difference;
  });
  return differences.find((difference) => difference !== 0) ?? 0;
}
