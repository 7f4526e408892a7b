// The keys that have registers or get requests, by policy, and the memory that they take beside the store.

import { LargeMap } from "../../../platform/large-map.ts";
import { ownCopy } from "../../../policy/counted-key.ts";
import { type Cut, mergeCuts, type Reset } from "./cut.ts";
import {
  ActiveKey,
  CountedKey,
  type KeyEstimates,
  type NodeState,
  type Register,
  type WindowCount,
} from "./register.ts";

/** Measured sizes in memory, in bytes. KEY_BYTES does not include the key's name. */
const KEY_BYTES = 244;
const ESTIMATES_BYTES = 300;
const REGISTER_BYTES = 200;
const ACTIVE_BYTES = 380;
/**
 * Counted for each window of a register, even a shared one, because each register needs its own when the window ends.
 */
const WINDOW_BYTES = 72;
/** Estimates for a cut, and for each writer and each total in it. */
const CUT_BYTES = 200;
const CUT_ENTRY_BYTES = 120;

/**
 * Fractions of the store's memory. Keys can be added while the total use is below MAX_FILL, or while the counted keys
 * alone use less than OWN_FILL. ACTIVE_FILL is reserved for active keys.
 */
const MAX_FILL = 0.95;
const OWN_FILL = 0.5;
const ACTIVE_FILL = 0.1;

export class CountedKeys {
  size = 0;
  bytes = 0;
  /** The keys that get requests on this node, or did lately. */
  active: ActiveKey[] = [];
  readonly byPolicy = new Map<string, LargeMap<CountedKey>>();
  readonly #maxBytes: number;
  readonly #usage: { bytes: number };

  /** @param usage the store's memory counter. The bytes of these keys are added to it. */
  constructor(maxBytes = Number.POSITIVE_INFINITY, usage = { bytes: 0 }) {
    this.#maxBytes = maxBytes;
    this.#usage = usage;
  }

  /** The fraction of the store's memory that is in use, including the counted keys. */
  get totalFill(): number {
    return this.#usage.bytes / this.#maxBytes;
  }

  /** The part of the store's memory that the keys here take. */
  get fill(): number {
    return this.bytes / this.#maxBytes;
  }

  /** Whether an active key must be evicted before another one is added. */
  get isFull(): boolean {
    return this.#freeFill <= 0 && this.#activeFill > ACTIVE_FILL;
  }

  /** How many more keys with one register would fit, if active keys were evicted to make room. */
  get room(): number {
    const free = this.#freeFill + this.#activeFill - ACTIVE_FILL;
    return (free * this.#maxBytes) / (KEY_BYTES + REGISTER_BYTES + WINDOW_BYTES);
  }

  get #freeFill(): number {
    return Math.max(MAX_FILL - this.totalFill, OWN_FILL - this.fill);
  }

  get #activeFill(): number {
    return (this.active.length * ACTIVE_BYTES) / this.#maxBytes;
  }

  find(policy: string, key: string): CountedKey | undefined {
    return this.byPolicy.get(policy)?.get(key);
  }

  /** Finds or adds a key. The caller must give a new key a register or activate it, or it is never removed. */
  findOrAdd(policy: string, key: string): CountedKey {
    const found = this.find(policy, key);
    if (found !== undefined) return found;
    const keys = this.byPolicy.get(policy) ?? new LargeMap<CountedKey>();
    const added = new CountedKey(policy, ownCopy(key));
    this.byPolicy.set(policy, keys.set(added.name, added));
    this.size += 1;
    this.#count(KEY_BYTES + 2 * key.length);
    return added;
  }

  /** Makes a key active and returns it, even if the memory is full. */
  activate(policy: string, name: string): ActiveKey {
    const key = this.findOrAdd(policy, name);
    if (key.active !== undefined) return key.active;
    key.active = new ActiveKey(key);
    this.active.push(key.active);
    this.#count(ACTIVE_BYTES);
    return key.active;
  }

  /** Returns the estimates of a key, to change them. */
  estimatesOf(key: CountedKey): KeyEstimates {
    if (key.estimates === undefined) this.#count(ESTIMATES_BYTES);
    key.estimates ??= { uncapped: undefined, shares: undefined };
    return key.estimates;
  }

  /** Keeps only the active keys for which `isNeeded` returns true. */
  filterActive(isNeeded: (key: ActiveKey, index: number) => boolean): void {
    this.active = this.active.filter((key, index) => isNeeded(key, index) || this.#release(key));
  }

  /** Removes the active key at an index. The last one takes its place. */
  evict(index: number): void {
    this.#release(this.active[index]!);
    this.active[index] = this.active.at(-1)!;
    this.active.pop();
  }

  #release({ counted }: ActiveKey): void {
    counted.active = undefined;
    this.#count(-ACTIVE_BYTES);
    this.#removeIfUnused(counted);
  }

  /** Adds a register of another node. */
  addRegister(node: NodeState, id: number, key: CountedKey, limits: number): Register {
    const register = this.#createRegister(node, id, key, limits);
    // An array that grows by push() takes three times the memory.
    key.registers = key.registers.concat(register);
    return register;
  }

  /** Adds a new register for this node. The previous one stays until it is closed, with its demand set to 0. */
  addOwn(node: NodeState, key: CountedKey, limits: number): Register {
    if (key.own !== undefined)
      key.registers = key.registers.concat(Object.assign(key.own, { demand: 0 }));
    key.own = this.#createRegister(node, node.version + 1, key, limits);
    return key.own;
  }

  setWindows(register: Register, windows: readonly WindowCount[]): void {
    this.#count(WINDOW_BYTES * (windows.length - register.windowCount));
    register.windows = windows;
  }

  /** Gives a register a new reset, and adds its cut to that of the key. */
  setReset(register: Register, reset: Reset): void {
    const { key } = register;
    this.#count(-measureCut(register.reset?.cut) - measureCut(key.cleared));
    register.reset = reset;
    key.cleared = mergeCuts(key.cleared, reset.cut);
    this.#count(measureCut(reset.cut) + measureCut(key.cleared));
  }

  /**
   * Removes a node's registers that were last written at or before `lowWatermark`. All these writes must have arrived.
   */
  compact(node: NodeState, lowWatermark: number): void {
    if (lowWatermark <= node.lowWatermark) return;
    node.removeBetween(node.lowWatermark, lowWatermark, (register) => this.remove(register));
    node.lowWatermark = lowWatermark;
    node.loggedAfter = Math.max(lowWatermark, node.loggedAfter);
  }

  /** Removes a register from its key. Its node must remove it too. */
  remove(register: Register): true {
    const { key } = register;
    if (key.own === register) key.own = undefined;
    else key.registers = key.registers.toSpliced(key.registers.indexOf(register), 1);
    this.#count(
      -REGISTER_BYTES - WINDOW_BYTES * register.windowCount - measureCut(register.reset?.cut),
    );
    this.#removeIfUnused(key);
    return true;
  }

  #createRegister(node: NodeState, id: number, key: CountedKey, limits: number): Register {
    this.#count(REGISTER_BYTES);
    return node.addRegister(id, key, limits);
  }

  #removeIfUnused(key: CountedKey): void {
    const { policyName, name, own, registers, active, cleared, estimates } = key;
    if (own !== undefined || active !== undefined || registers.length > 0) return;
    const keys = this.byPolicy.get(policyName)!;
    keys.delete(name);
    if (keys.size === 0) this.byPolicy.delete(policyName);
    this.size -= 1;
    this.#count(-KEY_BYTES - 2 * name.length - measureCut(cleared));
    if (estimates) this.#count(-ESTIMATES_BYTES);
  }

  #count(bytes: number): void {
    this.bytes += bytes;
    this.#usage.bytes += bytes;
  }
}

function measureCut(cut: Cut | undefined): number {
  if (cut === undefined) return 0;
  let entries = cut.size;
  for (const { totals } of cut.values()) entries += totals.length;
  return CUT_BYTES + CUT_ENTRY_BYTES * entries;
}
