// The index of gossip's per-key records.
//
// A key has a record while it has registers (the running totals that the nodes exchange), or while it is active (it
// gets requests on this node). The records share one memory budget with the store that holds the counts. So all
// changes to their size go through this class, which also removes a record once it has no more use.

import { LargeMap } from "../../../platform/large-map.ts";
import { ownCopy } from "../../../policy/counted-key.ts";
import { ActiveKeyOf } from "./active-key.ts";
import { type ActiveKey, CountedKey, type KeyEstimates, type Register } from "./counted-key.ts";
import type { Reset } from "./cut.ts";
import {
  ESTIMATES_BYTES,
  MemoryBudget,
  measureCut,
  measureKey,
  REGISTER_BYTES,
  WINDOW_BYTES,
} from "./memory-budget.ts";
import type { NodeState } from "./node-state.ts";
import { ResetHistory } from "./reset-history.ts";
import type { WindowCount } from "./window-counts.ts";

export class CountedKeys {
  readonly byPolicy = new Map<string, LargeMap<CountedKey>>();
  readonly resets = new ResetHistory();
  readonly budget: MemoryBudget;
  #active: ActiveKey[] = [];
  #size = 0;

  /** @param totalUsage the store's memory counter. The bytes of the records are added to it. */
  constructor(maxBytes = Number.POSITIVE_INFINITY, totalUsage = { bytes: 0 }) {
    this.budget = new MemoryBudget(maxBytes, totalUsage);
  }

  get size(): number {
    return this.#size;
  }

  /** The keys that get requests on this node, or did lately. */
  get active(): readonly ActiveKey[] {
    return this.#active;
  }

  find(policy: string, name: string): CountedKey | undefined {
    return this.byPolicy.get(policy)?.get(name);
  }

  /** The caller must give a new key a register or activate it. Otherwise it is never removed. */
  findOrAdd(policy: string, name: string): CountedKey {
    const found = this.find(policy, name);
    if (found !== undefined) return found;

    const added = new CountedKey(policy, ownCopy(name));
    const keysOfPolicy = this.byPolicy.get(policy) ?? new LargeMap<CountedKey>();
    keysOfPolicy.set(added.name, added);
    this.byPolicy.set(policy, keysOfPolicy);
    this.#size += 1;
    this.budget.add(measureKey(name));
    return added;
  }

  /** Returns the estimates of a key for writing, and creates them if it has none. */
  ensureEstimates(key: CountedKey): KeyEstimates {
    if (key.estimates === undefined) {
      key.estimates = { twin: undefined, shares: undefined };
      this.budget.add(ESTIMATES_BYTES);
    }
    return key.estimates;
  }

  /** Makes a key active, even if the memory is full. */
  activate(policy: string, name: string): ActiveKey {
    const key = this.findOrAdd(policy, name);
    if (key.active === undefined) {
      key.active = new ActiveKeyOf(key, key.own);
      this.#active.push(key.active);
      this.budget.addActiveKey();
    }
    return key.active;
  }

  /** Deactivates the keys for which `isNeeded` returns false. */
  filterActive(isNeeded: (key: ActiveKey, index: number) => boolean): void {
    const needed: ActiveKey[] = [];
    this.#active.forEach((key, index) => {
      if (isNeeded(key, index)) {
        needed.push(key);
      } else {
        this.#deactivate(key);
      }
    });
    this.#active = needed;
  }

  /** Deactivates the key at an index of `active`. The last one takes its place. */
  evict(index: number): void {
    this.#deactivate(this.#active[index]!);
    this.#active[index] = this.#active.at(-1)!;
    this.#active.pop();
  }

  /** Adds a register of another node. */
  addRegister(node: NodeState, id: number, key: CountedKey, limitCount: number): Register {
    const register = node.addRegister(id, key, limitCount);
    this.budget.add(REGISTER_BYTES);
    // An array that grows by push() takes three times the memory.
    key.registers = key.registers.concat(register);
    return register;
  }

  /** Starts a new register of this node. The previous one stays until it is compacted, but reports no more demand. */
  addOwn(node: NodeState, key: CountedKey, limitCount: number): Register {
    const previous = key.own;
    if (previous !== undefined) {
      previous.demand = 0;
      key.registers = key.registers.concat(previous);
    }

    key.own = node.addRegister(node.version + 1, key, limitCount);
    this.budget.add(REGISTER_BYTES);
    return key.own;
  }

  setWindows(register: Register, windows: readonly WindowCount[]): void {
    this.budget.add(WINDOW_BYTES * (windows.length - register.windowCount));
    register.windows = windows;
  }

  /** Gives a register a new reset, and merges its cut (the totals that it clears) into that of the key. */
  setReset(register: Register, reset: Reset): void {
    const { key } = register;
    const bytesBefore = measureCut(register.reset?.cut) + measureCut(this.resets.cutOf(key));

    register.reset = reset;
    this.resets.addCut(key, reset.cut);
    this.budget.add(measureCut(reset.cut) + measureCut(this.resets.cutOf(key)) - bytesBefore);
  }

  /** Removes a node's registers that were last written at or before a version. All these writes must have arrived. */
  compact(node: NodeState, lowWatermark: number): void {
    node.compact(lowWatermark, (register) => this.detach(register));
  }

  /** Removes a register from its key. The caller must remove it from the log of its node. */
  detach(register: Register): void {
    const { key, windowCount, reset } = register;
    if (key.own === register) {
      key.own = undefined;
    } else {
      key.registers = key.registers.toSpliced(key.registers.indexOf(register), 1);
    }

    this.budget.add(-(REGISTER_BYTES + WINDOW_BYTES * windowCount + measureCut(reset?.cut)));
    this.#removeIfUnused(key);
  }

  #deactivate({ counted }: ActiveKey): void {
    counted.active = undefined;
    this.budget.removeActiveKey();
    this.#removeIfUnused(counted);
  }

  #removeIfUnused(key: CountedKey): void {
    const isUsed = key.own !== undefined || key.active !== undefined || key.registers.length > 0;
    if (isUsed) return;

    const keysOfPolicy = this.byPolicy.get(key.policyName)!;
    keysOfPolicy.delete(key.name);
    if (keysOfPolicy.size === 0) {
      this.byPolicy.delete(key.policyName);
    }

    const estimatesBytes = key.estimates === undefined ? 0 : ESTIMATES_BYTES;
    const cutBytes = measureCut(this.resets.cutOf(key));
    this.#size -= 1;
    this.budget.add(-(measureKey(key.name) + cutBytes + estimatesBytes));
  }
}
