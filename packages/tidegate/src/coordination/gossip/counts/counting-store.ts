// The memory store of a gossiping node. Besides deciding requests, it counts the units that other nodes have allowed,
// and lets a state transfer read and replace the states of its keys. It supports only token buckets and windows.

import { carryOver } from "../../../algorithms/changed-limits.ts";
import { sameRules } from "../../../algorithms/compare-limits.ts";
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
import { type Availability, measureAvailability } from "./availability.ts";
import { addRemoteUnits, type RemoteUnits } from "./remote-units.ts";

/**
 * A key with its last known slot in the store's table. The slot is usually still valid, which saves a search: 15 % of a
 * round of gossip with 20,000 keys. The store writes both fields.
 */
export interface KeySlot {
  /** Replaced by the store's own copy of the string, so that V8 can compare the two by their address. */
  name: string;
  /** 0 at first. */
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

export function countingStore(options: InMemoryOptions = {}) {
  const memory = new InMemory(options);
  return Object.assign(memory, createTransferMethods(memory), createCountingMethods(memory));
}

/** Peers get a single count for all limits. Use the one with the longest window, where an error would last longest. */
export function usedOfLongestLimit({ limits }: Policy, state: State): number {
  const longest = limits.reduce((max, limit) => (limit.windowUs > max.windowUs ? limit : max));
  return consumed(longest, stateOfLimit(limits, state, limits.indexOf(longest)));
}

/** The methods for checks and for the reports of peers. They run very often, so their arguments are positional. */
function createCountingMethods(memory: InMemory) {
  const { keys } = memory;

  function find(policy: Policy, key: KeySlot, now: number): State | undefined {
    const table = keys.tableOf(policy);
    const slot =
      table.findAt(key.name, key.slot) ?? keys.findAndConvert(policy, key.name, now)?.slot;
    if (slot === undefined) return undefined;

    key.slot = slot;
    key.name = table.keys[slot] as string;
    // The state may have been written under other limits. If so, convert it.
    if (table.isMixed) table.convert(slot, policy.limits, now);
    return table.stateOf(slot, now);
  }

  function add(policy: Policy, key: KeySlot, now: number): State {
    key.slot = keys.add(policy, key.name, unusedState(now)).slot;
    return keys.tableOf(policy).stateOf(key.slot, now);
  }

  function findOrUnused(policy: Policy, key: KeySlot): State {
    const now = memory.now();
    return find(policy, key, now) ?? unusedState(now);
  }

  return {
    /** Returns a denial that lasts for `waitUs` microseconds, or for as long as the limits deny if that is longer. */
    deny(policy: Policy, key: KeySlot, cost: number, waitUs: number): Decision {
      const state = findOrUnused(policy, key);
      const wait = Math.max(peek(policy.limits, state, cost), waitUs);
      const held = memory.commands.steps.ledgers.heldFor(
        { policy, key: key.name },
        wait,
        state.now,
      );
      return createHinted(policy, key.name, state, { cost, waitUs: wait, source: "local" }, held);
    },

    /** Returns the state of a key, advanced to the present; undefined if the key is unused. */
    stateOf(policy: Policy, key: KeySlot): State | undefined {
      const state = find(policy, key, memory.now());
      if (state !== undefined) {
        advanceAll(policy.limits, state);
      }
      return state;
    },

    /** Writes the units that a key has left to `into`. See availability.ts. */
    measureAvailability(
      policy: Policy,
      key: KeySlot,
      spanUs: number,
      into: Availability,
      onlyIndex?: number,
    ): void {
      measureAvailability(policy.limits, findOrUnused(policy, key), spanUs, into, onlyIndex);
    },

    /**
     * Charges units of other nodes, and returns how many of them exceeded the largest debt.
     * @param now the store's time. Pass it to read the clock once for many calls.
     */
    addRemoteUnits(policy: Policy, key: KeySlot, units: RemoteUnits, now = memory.now()): number {
      // Gossip's own records count against the store's memory too, so it may be over its bound.
      if (keys.freeBytes < 0) keys.trim(policy, [], now);

      const state = find(policy, key, now) ?? add(policy, key, now);
      return addRemoteUnits(policy.limits, state, units);
    },
  };
}

/** The methods for state transfer. They need only a policy's name, because a `KeyCount` carries its own limits. */
function createTransferMethods(memory: InMemory) {
  const { keys } = memory;

  // The store takes a `Policy`, so we make a stand-in. Keys arrive in runs of one policy, so the last one is reused.
  let standIn = storedPolicy("", []);
  function standInFor(name: string, limits = standIn.limits) {
    if (name !== standIn.name || limits !== standIn.limits) {
      standIn = storedPolicy(name, limits);
    }
    return standIn;
  }

  /** @param slot the key's last known slot, which saves a search if it is still valid. */
  function locationOf(policy: string, key: string, slot = 0) {
    const table = keys.lastPolicy?.name === policy ? keys.lastTable : undefined;
    if (table?.keys[slot] === key) return { table, slot };
    return keys.findAsStored(standInFor(policy), key);
  }

  return {
    locationOf,

    /** Returns the state of a key, or undefined if it is unused or has expired. Its `numbers` are not a copy. */
    countOf(policy: string, key: string, now: number, knownSlot?: number): KeyCount | undefined {
      const location = locationOf(policy, key, knownSlot);
      if (location === undefined) return undefined;

      const { table, slot } = location;
      if (table.resetAfter(slot, now) <= 0) return undefined;

      const limits = table.limitsOf(slot);
      const state = table.stateWithMetadata(slot, now);
      return { limits, numbers: state.numbers, at: state.at, metadata: metadataOf(state) };
    },

    /** Replaces the state of a key. If there is no room for it, raises the count that it shares with other keys. */
    setCount(policy: string, key: string, count: KeyCount, now: number): void {
      keys.remove(standInFor(policy), key);

      const state = stateOfCount(count, now);
      advanceAll(count.limits, state);
      const hasExpired =
        longestReset(count.limits, state) === 0 && metadataOf(state).inactiveUntil <= now;
      if (hasExpired) return;

      const { table, slot } = keys.add(standInFor(policy, count.limits), key, state);
      if (table.isShared(slot)) {
        raiseTo(count.limits, table.stateOf(slot, now), count);
      }
    },
  };
}

/** Returns a view of a count. Writes to it change the count. */
export function stateOfCount({ numbers, at, metadata }: KeyCount, now: number): State {
  return { numbers, at, now, entries: undefined, index: 0, metadata };
}

/**
 * Raises each limit of a key to its value in `count`, if that is higher.
 * @returns the difference for the first limit that differs: positive if `count` was higher, negative if it was lower.
 */
export function raiseTo(
  limits: readonly CompiledLimit[],
  keyState: State,
  count: KeyCount,
): number {
  let other = stateOfCount(count, keyState.now);
  if (!sameRules(count.limits, limits)) {
    other = carryOver(count.limits, other, limits, { isPeek: true });
  }
  advanceAll(limits, keyState);
  advanceAll(limits, other);

  const differences = mapLimits(limits, keyState, (limit, state) => {
    const { numbers, at } = stateOfLimit(limits, other, state.index);
    const difference = consumed(limit, { ...state, numbers, at }) - consumed(limit, state);
    if (difference > 0) {
      state.numbers.set(numbers.subarray(at, at + limit.width), state.at);
    }
    return difference;
  });
  return differences.find((difference) => difference !== 0) ?? 0;
}

/** Brings all limits to `state.now`: buckets refill, and windows move on. A peek at no cost does just that. */
function advanceAll(limits: readonly CompiledLimit[], state: State): void {
  peek(limits, state, 0);
}

const zeros = new Float64Array(MAX_WIDTH);

/** Returns the state of an unused key. It is valid until the next call. */
function unusedState(now: number): State {
  return createState(zeros.fill(0), now);
}
