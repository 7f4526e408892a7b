// All keys of a memory store, by policy. Finds a key's state or makes room for it, even if it was written under other
// limits. A key is in one table at most: the table for the width of its state.

import { carryOver, sameRules } from "../../algorithms/changed-limits.ts";
import type { ClockStep } from "../../algorithms/dispatch.ts";
import { freshState, viewOf } from "../../algorithms/state/key-state.ts";
import type { State } from "../../algorithms/state/state.ts";
import { fnv1a } from "../../platform/fnv1a.ts";
import { ownCopy } from "../../policy/counted-key.ts";
import type { Policy } from "../../policy/policy.ts";
import type { Random } from "../../ports/random.ts";
import { type CountName, KeyTable } from "./key-table.ts";
import { recordName } from "./records.ts";
import type { MemoryUsage } from "./shared-values.ts";

/** Tables of one policy name, by width: the count of numbers per key. */
type Tables = Map<number, KeyTable>;

/** A table, and the name of its policy. */
interface NamedTable {
  readonly name: string;
  readonly table: KeyTable;
}

/** Called when the store is full. */
export interface RoomListener {
  /** A key of the policy was removed. */
  evicted(policy: string): void;
  /** A new key of the policy found no room. */
  overflowed(policy: string): void;
}

/** Number of counts that keys without room share. */
const SHARED_COUNTS = 65_536;

/** Most keys to evict for one request. Several are needed if they are smaller than the new one. */
const MAX_EVICTIONS = 16;

/** Checks of existing keys per swept slot. It removes idle keys even if no new ones arrive. */
export const SWEEP_EVERY = 16;

/** Position of a key's state. */
export interface KeyLocation {
  readonly table: KeyTable;
  readonly slot: number;
}

export function stateAt({ table, slot }: KeyLocation, now: number): State {
  return table.wholeOf(slot, now);
}

/** Whether keys that found no room share this location. */
export function isShared({ table, slot }: KeyLocation): boolean {
  return table.isShared(slot);
}

/** Returns the name of a permit at a location. If keys share the location, the name includes the key. */
export function permitName(location: KeyLocation, key: string, permit: string): string {
  return isShared(location) ? recordName("", key, permit) : permit;
}

/** Locations that must not be evicted. */
export type KeptSlots = readonly { readonly location: KeyLocation }[];

export class KeySpace {
  readonly #maxBytes: number;
  readonly #random: Random;
  readonly #sweepSlots: number;
  readonly #listener: RoomListener;
  /** Gossip adds the bytes that it keeps beside the keys. */
  readonly usage: MemoryUsage = { bytes: 0 };
  readonly #byName = new Map<string, Tables>();
  /** Start of the hash that chooses a shared count, so that callers cannot choose one. */
  hashStart: number | undefined;
  /** Policy of the last call, and its table. Most checks use the same policy again. */
  lastPolicy: Policy | undefined;
  lastTable: KeyTable | undefined;
  /** Whether any policy has had tables of several widths. Until then, new keys need no search of the others. */
  hasWidths = false;
  /** How often a key has moved to a table of another width. */
  moves = 0;

  constructor(maxBytes: number, random: Random, sweepSlots: number, listener: RoomListener) {
    this.#maxBytes = maxBytes;
    this.#random = random;
    this.#sweepSlots = sweepSlots;
    this.#listener = listener;
  }

  /** Number of counts, over all policies. */
  get size(): number {
    let size = 0;
    for (const { table } of this.tables()) size += table.size;
    return size;
  }

  /** Below 0 if the store has outgrown its bound. */
  get freeBytes(): number {
    return this.#maxBytes - this.usage.bytes;
  }

  /** Adapts all states to a change of the wall clock. */
  followClock(step: ClockStep): void {
    for (const { table } of this.tables()) table.followClock(step);
  }

  *tables(): Iterable<NamedTable> {
    for (const [name, tables] of this.#byName) {
      for (const table of tables.values()) yield { name, table };
    }
  }

  /** Returns the table for a policy's keys. */
  tableOf(policy: Policy): KeyTable {
    return policy === this.lastPolicy ? this.lastTable! : this.#openTable(policy);
  }

  #openTable(policy: Policy): KeyTable {
    let tables = this.#byName.get(policy.name);
    if (tables === undefined) {
      tables = new Map();
      this.#byName.set(policy.name, tables);
    }
    let table = tables.get(policy.width);
    if (table === undefined) {
      table = new KeyTable(policy.limits, this.usage);
      tables.set(policy.width, table);
      this.hasWidths ||= tables.size > 1;
    }
    table.use(policy.limits);
    this.lastPolicy = policy;
    this.lastTable = table;
    return table;
  }

  /** Frees the next slot of the policy's table if its state is as if never used; several slots for a new key. */
  sweep(policy: Policy, now: number, isNew = false): void {
    if (this.#sweepSlots > 0) this.tableOf(policy).sweep(isNew ? this.#sweepSlots : 1, now);
  }

  /**
   * Finds a key, and converts its state to the policy's limits, even if that moves it from another table. It never
   * loses its location by that: call trim() afterwards.
   */
  find(policy: Policy, key: CountName, now: number): KeyLocation | undefined {
    const table = this.tableOf(policy);
    const slot = table.find(key);
    if (slot !== undefined) {
      if (table.mixed) table.adopt(slot, policy.limits, now);
      return { table, slot };
    }
    const other = this.hasWidths && this.findAnywhere(policy, key);
    if (!other) return undefined;
    const state = carryOver(other.table.limitsOf(other.slot), stateAt(other, now), policy.limits);
    other.table.remove(other.slot);
    this.moves += 1;
    return this.insert(policy, key, state);
  }

  /**
   * Returns a copy of a key's state under the policy's limits, and changes nothing. For a missing key, this is an empty
   * state, or the shared one if there is no room.
   */
  read(policy: Policy, key: string, now: number): State {
    const location =
      this.findAnywhere(policy, key) ??
      (this.hasRoom(policy, now) ? undefined : this.findAnywhere(policy, this.sharedName(key)));
    if (location === undefined) return freshState(policy.limits, now);
    const before = location.table.limitsOf(location.slot);
    const state = stateAt(location, now);
    if (sameRules(before, policy.limits)) return viewOf(before, state);
    return carryOver(before, state, policy.limits, { isPeek: true });
  }

  /** Finds a key under whichever limits it has, and changes nothing. */
  findAnywhere(policy: Policy, key: CountName): KeyLocation | undefined {
    const ownSlot = policy === this.lastPolicy ? this.lastTable!.find(key) : undefined;
    if (ownSlot !== undefined) return { table: this.lastTable!, slot: ownSlot };
    for (const table of this.#byName.get(policy.name)?.values() ?? []) {
      const slot = table.find(key);
      if (slot !== undefined) return { table, slot };
    }
    return undefined;
  }

  /**
   * Makes room for one more key of a policy. If the store is full, it evicts keys that are not being limited, but none
   * of the `kept` ones.
   * @returns false if there are none; then use share().
   */
  makeRoom(policy: Policy, now: number, kept?: KeptSlots): boolean {
    const ownTable = this.tableOf(policy);
    if (this.#sweepSlots > 0 && !kept?.length) {
      ownTable.sweep(this.#sweepSlots, now);
      if (this.hasWidths) this.#sweepOthers(policy, now);
    }
    if (this.#evict(policy, this.#maxBytes - 1, now, kept)) return true;
    this.#listener.overflowed(policy.name);
    return false;
  }

  #sweepOthers({ name, width: ownWidth }: Policy, now: number): void {
    const tables = this.#byName.get(name)!;
    for (const [width, table] of tables) {
      if (width !== ownWidth) table.sweep(this.#sweepSlots, now);
      if (width !== ownWidth && table.size === 0) tables.delete(width);
    }
  }

  /** Evicts other keys than the `located` ones, if their logs, permits or limits have outgrown the store. */
  trim(policy: Policy, located: KeptSlots, now: number): void {
    this.#evict(policy, this.#maxBytes, now, located);
  }

  /** Whether makeRoom() would succeed. Evicts nothing. */
  hasRoom(policy: Policy, now: number): boolean {
    return this.freeBytes > 0 || this.#victim(policy, now) !== undefined;
  }

  /** Evicts keys until the store has at most `maxBytes`. Returns false if it found none that may be evicted. */
  #evict(policy: Policy, maxBytes: number, now: number, kept?: KeptSlots): boolean {
    for (let count = 0; this.usage.bytes > maxBytes && count < MAX_EVICTIONS; count += 1) {
      const victim = this.#victim(policy, now, kept);
      if (victim === undefined) return false;
      victim.table.remove(victim.slot);
      this.#listener.evicted(victim.name);
    }
    return true;
  }

  /** Chooses a key to evict, of the largest table or else of the policy's own. */
  #victim(policy: Policy, now: number, kept?: KeptSlots): (NamedTable & KeyLocation) | undefined {
    const ownTable = { name: policy.name, table: this.tableOf(policy) };
    // A flood of keys fills the largest table, so it evicts itself.
    let largest = ownTable;
    for (const candidate of this.tables())
      if (candidate.table.size > largest.table.size) largest = candidate;
    for (const { name, table } of [largest, ownTable]) {
      const isKept = (candidate: number) =>
        kept?.some(({ location }) => location.slot === candidate && location.table === table);
      const slot = table.victim(this.#random, now, isKept);
      if (slot !== undefined) return { name, table, slot };
    }
    return undefined;
  }

  /** Adds a key with a copy of its state. If there is no room, returns a shared location instead. */
  add(policy: Policy, key: string, state: State, kept?: KeptSlots): KeyLocation {
    if (!this.makeRoom(policy, state.now, kept)) return this.share(policy, key, state.now);
    return this.insert(policy, key, state);
  }

  /** Adds a count. Call makeRoom() before. */
  insert(policy: Policy, key: CountName, state: State): KeyLocation {
    const table = this.tableOf(policy);
    const keyCopy = typeof key === "string" ? ownCopy(key) : key;
    return { table, slot: table.insert(keyCopy, policy.limits, state) };
  }

  /** Returns the location that a key without room shares with others. */
  share(policy: Policy, key: string, now: number): KeyLocation {
    const known = this.findShared(policy, key, now);
    return known ?? this.insert(policy, this.sharedName(key), freshState(policy.limits, now));
  }

  /** Like share(), but returns undefined if the location is unused. */
  findShared(policy: Policy, key: string, now: number): KeyLocation | undefined {
    return this.find(policy, this.sharedName(key), now);
  }

  /** Whether the count that a key would share is in use. */
  hasShared(policy: Policy, key: string): boolean {
    return this.hashStart !== undefined && !!this.findAnywhere(policy, this.sharedName(key));
  }

  /** Chooses one of the shared counts by a hash of the key. */
  sharedName(key: string): number {
    this.hashStart ??= Math.floor(this.#random.next() * 2 ** 32);
    return (fnv1a(key, this.hashStart) >>> 8) % SHARED_COUNTS;
  }

  /** Removes a key, with its metadata. */
  remove(policy: Policy, key: string): void {
    const location = this.findAnywhere(policy, key);
    location?.table.remove(location.slot);
  }
}
