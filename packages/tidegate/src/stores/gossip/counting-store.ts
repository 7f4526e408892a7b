// A memory store that also counts the units that other nodes admitted. All limits must be plain.

import { peek } from "../../algorithms/decide.ts";
import { createState, type State } from "../../algorithms/state.ts";
import { createDecision, type Decision } from "../../decision.ts";
import { MAX_WIDTH, type Policy } from "../../policy/policy.ts";
import { InMemory, type MemoryStoreOptions } from "../memory/memory-store.ts";
import {
  type Availability,
  addRemoteUnits,
  measureAvailability,
  type RemoteUnits,
  raiseUsage,
  type SeenUsage,
} from "./remote-units.ts";

/** A key with its last slot in the store, usually still right. With 20,000 keys, it saves 15 % of a round. */
export interface KeySlot {
  readonly name: string;
  /** Written by the store; 0 at first. */
  slot: number;
}

export type CountingStore = ReturnType<typeof countingStore>;

const zeros = new Float64Array(MAX_WIDTH);
/** Returns the state of an unused key; valid until the next call. */
const unused = (now: number) => createState(zeros.fill(0), now);

export function countingStore(options: MemoryStoreOptions = {}) {
  const memory = new InMemory(options);
  const { keys } = memory;

  function find(policy: Policy, key: KeySlot, now: number): State | undefined {
    const table = keys.tableOf(policy);
    const slot = table.findAt(key.name, key.slot) ?? keys.find(policy, key.name, now)?.slot;
    if (slot === undefined) return undefined;
    key.slot = slot;
    if (table.mixed) table.adopt(slot, policy.limits, now);
    return table.stateOf(slot, now);
  }

  function findOrAdd(policy: Policy, key: KeySlot, now = memory.now()): State {
    const found = find(policy, key, now);
    if (found !== undefined) return found;
    key.slot = keys.add(policy, key.name, unused(now)).slot;
    return keys.tableOf(policy).stateOf(key.slot, now);
  }

  function findOrUnused(policy: Policy, key: KeySlot, now = memory.now()): State {
    return find(policy, key, now) ?? unused(now);
  }

  return Object.assign(memory, {
    /** Returns a denial that lasts for `waitUs` microseconds, or for as long as the limits deny if that is longer. */
    deny(policy: Policy, key: KeySlot, cost: number, waitUs: number): Decision {
      const state = findOrUnused(policy, key);
      const wait = Math.max(peek(policy.limits, state, cost), waitUs);
      return createDecision(policy, key.name, state, { cost, wait, taken: false, source: "local" });
    },
    /** Returns the current state of a key; undefined if it is unused. */
    stateOf(policy: Policy, key: KeySlot): State | undefined {
      const state = find(policy, key, memory.now());
      if (state !== undefined) peek(policy.limits, state, 0);
      return state;
    },
    measureAvailability(policy: Policy, key: KeySlot, spanUs: number, into: Availability): void {
      measureAvailability(policy.limits, findOrUnused(policy, key), spanUs, into);
    },
    /** @param now the store's time, to read the clock once for many calls. */
    addRemoteUnits(policy: Policy, key: KeySlot, units: RemoteUnits, now?: number): number {
      return addRemoteUnits(policy.limits, findOrAdd(policy, key, now), units);
    },
    raiseUsage(policy: Policy, key: KeySlot, usage: SeenUsage): void {
      raiseUsage(policy.limits, findOrAdd(policy, key), usage);
    },
  });
}
