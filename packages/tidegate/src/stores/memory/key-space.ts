// All keys of a memory store, within its bound on memory.
//
// The state of a key is a few numbers, and their count, the width, depends on its limits. Each policy has a KeyTable
// for each width, which is usually just one. A key is in one table at most, and moves if new limits change its width.
//
// If the store is full, a new key evicts one that is not being limited. If there is no such key, the new one is not
// stored: it shares a count with other new keys, chosen by a hash. So a flood of keys can neither free a limited key
// nor lock out all newcomers.

import { carryOver } from "../../algorithms/changed-limits.ts";
import type { ClockStep } from "../../algorithms/clock-step.ts";
import { sameRules } from "../../algorithms/compare-limits.ts";
import { freshState, viewOf } from "../../algorithms/state/key-state.ts";
import type { State } from "../../algorithms/state/state.ts";
import { fnv1a } from "../../platform/fnv1a.ts";
import { ownCopy } from "../../policy/counted-key.ts";
import type { Policy } from "../../policy/policy.ts";
import type { Random } from "../../ports/random.ts";
import { chooseVictim } from "./eviction.ts";
import { type CountName, KeyTable } from "./key-table.ts";
import { recordName } from "./records.ts";
import type { MemoryUsage } from "./shared-values.ts";

export interface KeyLocation {
  readonly table: KeyTable;
  readonly slot: number;
}

/** The keys that the running command uses. They must not be evicted or moved. */
export type KeptKeys = readonly { readonly location: KeyLocation }[];

/** A table, and the name of its policy. */
interface NamedTable {
  readonly name: string;
  readonly table: KeyTable;
}

/** Receives the events of a full store. */
export interface RoomListener {
  /** A key of the policy was removed. */
  evicted(policy: string): void;
  /** A new key of the policy found no room. */
  overflowed(policy: string): void;
}

/** Number of counts that keys without room share. */
const SHARED_COUNTS = 65_536;

/** Maximum number of keys to evict for one request. Several are needed if they are smaller than the new one. */
const MAX_EVICTIONS = 16;

/** One in this many checks sweeps a slot, so that expired keys are removed even if no new ones arrive. */
export const SWEEP_EVERY = 16;

/** Apart from `usage`, only this class writes its public fields. They have no getters, because checks read them. */
export class KeySpace {
  /** Gossip adds the bytes that it keeps beside the keys. */
  readonly usage: MemoryUsage = { bytes: 0 };
  /** The policy of the last call, and its table. Most checks use the same policy again. */
  lastPolicy: Policy | undefined;
  lastTable: KeyTable | undefined;
  /** Whether any policy has had tables of several widths. Until then, a key can only be in its policy's table. */
  hasWidths = false;
  /** How often a key has moved to a table of another width. */
  moves = 0;

  readonly #maxBytes: number;
  readonly #random: Random;
  readonly #sweepSlots: number;
  readonly #listener: RoomListener;
  /** By the name of the policy, and then by width. */
  readonly #tables = new Map<string, Map<number, KeyTable>>();
  #hashSeed: number | undefined;

  constructor(maxBytes: number, random: Random, sweepSlots: number, listener: RoomListener) {
    this.#maxBytes = maxBytes;
    this.#random = random;
    this.#sweepSlots = sweepSlots;
    this.#listener = listener;
  }

  // Tables

  /** Number of counts, over all policies. */
  get size(): number {
    let size = 0;
    for (const { table } of this.tables()) {
      size += table.size;
    }
    return size;
  }

  *tables(): Iterable<NamedTable> {
    for (const [name, tablesByWidth] of this.#tables) {
      for (const table of tablesByWidth.values()) {
        yield { name, table };
      }
    }
  }

  /** Returns the table for a policy's keys, and creates it if necessary. */
  tableOf(policy: Policy): KeyTable {
    return policy === this.lastPolicy ? this.lastTable! : this.#openTable(policy);
  }

  #openTable(policy: Policy): KeyTable {
    let tablesByWidth = this.#tables.get(policy.name);
    if (tablesByWidth === undefined) {
      tablesByWidth = new Map();
      this.#tables.set(policy.name, tablesByWidth);
    }

    let table = tablesByWidth.get(policy.width);
    if (table === undefined) {
      table = new KeyTable(policy.limits, this.usage);
      tablesByWidth.set(policy.width, table);
      this.hasWidths ||= tablesByWidth.size > 1;
    }

    table.expectLimits(policy.limits);
    this.lastPolicy = policy;
    this.lastTable = table;
    return table;
  }

  /** Adapts all states to a change of the wall clock. */
  followClock(step: ClockStep): void {
    for (const { table } of this.tables()) {
      table.followClock(step);
    }
  }

  // Finding, adding and removing keys

  /**
   * Finds a key, and converts its state to the policy's limits. That may make the key larger. It is kept even if the
   * store outgrows its bound, so call trim() afterwards.
   */
  findAndConvert(policy: Policy, key: CountName, now: number): KeyLocation | undefined {
    const table = this.tableOf(policy);
    const slot = table.find(key);
    if (slot !== undefined) {
      if (table.isMixed) table.convert(slot, policy.limits, now);
      return { table, slot };
    }

    const old = this.hasWidths ? this.findAsStored(policy, key) : undefined;
    if (old === undefined) return undefined;

    const state = carryOver(old.table.limitsOf(old.slot), stateAt(old, now), policy.limits);
    old.table.remove(old.slot);
    this.moves += 1;
    return this.insert(policy, key, state);
  }

  /** Finds a key under whichever limits it has, and changes nothing. */
  findAsStored(policy: Policy, key: CountName): KeyLocation | undefined {
    if (policy === this.lastPolicy) {
      const table = this.lastTable!;
      const slot = table.find(key);
      if (slot !== undefined) return { table, slot };
    }

    for (const table of this.#tables.get(policy.name)?.values() ?? []) {
      const slot = table.find(key);
      if (slot !== undefined) return { table, slot };
    }
    return undefined;
  }

  /**
   * Returns a copy of a key's state under the policy's limits, and changes nothing. A missing key has an empty state,
   * or that of its shared count if the store is full.
   */
  read(policy: Policy, key: string, now: number): State {
    let location = this.findAsStored(policy, key);
    if (location === undefined && !this.hasRoom(policy, now)) {
      location = this.findAsStored(policy, this.sharedName(key));
    }
    if (location === undefined) return freshState(policy.limits, now);

    const storedLimits = location.table.limitsOf(location.slot);
    const state = stateAt(location, now);
    if (sameRules(storedLimits, policy.limits)) return viewOf(storedLimits, state);
    return carryOver(storedLimits, state, policy.limits, { isPeek: true });
  }

  /** Adds a key with a copy of its state. If there is no room, returns the location of its shared count instead. */
  add(policy: Policy, key: string, state: State, kept?: KeptKeys): KeyLocation {
    const hasRoom = this.makeRoom(policy, state.now, kept);
    return hasRoom ? this.insert(policy, key, state) : this.share(policy, key, state.now);
  }

  /** Like add(), without a check of the bound. */
  insert(policy: Policy, key: CountName, state: State): KeyLocation {
    const table = this.tableOf(policy);
    // A key that is a slice of a request would keep the whole request in memory.
    const keyCopy = typeof key === "string" ? ownCopy(key) : key;
    return { table, slot: table.insert(keyCopy, policy.limits, state) };
  }

  /** Removes a key, with its metadata. */
  remove(policy: Policy, key: string): void {
    const location = this.findAsStored(policy, key);
    location?.table.remove(location.slot);
  }

  // Making room

  /** Below 0 if the store has outgrown its bound. */
  get freeBytes(): number {
    return this.#maxBytes - this.usage.bytes;
  }

  /** Whether there is room for a new key, or a key to evict for it. Evicts nothing. */
  hasRoom(policy: Policy, now: number): boolean {
    return this.freeBytes > 0 || this.#findVictim(policy, now) !== undefined;
  }

  /** Sweeps, and evicts keys if the store is still full. Returns whether a new key has room; if not, use share(). */
  makeRoom(policy: Policy, now: number, kept?: KeptKeys): boolean {
    const table = this.tableOf(policy);
    // A sweep may remove or move any key, so it must not run while a command holds locations.
    const hasKeptKeys = kept !== undefined && kept.length > 0;
    if (this.#sweepSlots > 0 && !hasKeptKeys) {
      table.sweep(this.#sweepSlots, now);
      if (this.hasWidths) this.#sweepOtherWidths(policy, now);
    }

    const hasRoom = this.#evictDownTo(this.#maxBytes - 1, policy, now, kept);
    if (!hasRoom) this.#listener.overflowed(policy.name);
    return hasRoom;
  }

  /** Evicts keys if the store has outgrown its bound, as it may when logs, permits or lists of limits grow. */
  trim(policy: Policy, kept: KeptKeys, now: number): void {
    this.#evictDownTo(this.#maxBytes, policy, now, kept);
  }

  sweepOneSlot(policy: Policy, now: number): void {
    if (this.#sweepSlots > 0) this.tableOf(policy).sweep(1, now);
  }

  /** A new key sweeps several slots, so that expired keys go faster than new ones come. */
  sweepForNewKey(policy: Policy, now: number): void {
    if (this.#sweepSlots > 0) this.tableOf(policy).sweep(this.#sweepSlots, now);
  }

  /** The tables of earlier limits get no checks that would sweep them. */
  #sweepOtherWidths(policy: Policy, now: number): void {
    const tablesByWidth = this.#tables.get(policy.name)!;
    for (const [width, table] of tablesByWidth) {
      if (width === policy.width) continue;

      table.sweep(this.#sweepSlots, now);
      if (table.size === 0) tablesByWidth.delete(width);
    }
  }

  /** Returns false if it had to evict a key, but found none that may go. */
  #evictDownTo(maxBytes: number, policy: Policy, now: number, kept?: KeptKeys): boolean {
    for (let count = 0; this.usage.bytes > maxBytes && count < MAX_EVICTIONS; count += 1) {
      const victim = this.#findVictim(policy, now, kept);
      if (victim === undefined) return false;

      victim.table.remove(victim.slot);
      this.#listener.evicted(victim.name);
    }
    return true;
  }

  /** Tries the largest table first, so that a flood of keys evicts itself, and then the policy's own table. */
  #findVictim(
    policy: Policy,
    now: number,
    kept?: KeptKeys,
  ): (NamedTable & KeyLocation) | undefined {
    const own = { name: policy.name, table: this.tableOf(policy) };
    let largest = own;
    for (const candidate of this.tables()) {
      if (candidate.table.size > largest.table.size) largest = candidate;
    }

    for (const { name, table } of [largest, own]) {
      const isKept = (slot: number) =>
        kept?.some(({ location }) => location.slot === slot && location.table === table) ?? false;
      const slot = chooseVictim(table, this.#random, now, isKept);
      if (slot !== undefined) return { name, table, slot };
    }
    return undefined;
  }

  // Shared counts

  /** Returns the count that a key without room shares with others, and creates it if necessary. */
  share(policy: Policy, key: string, now: number): KeyLocation {
    const known = this.findShared(policy, key, now);
    return known ?? this.insert(policy, this.sharedName(key), freshState(policy.limits, now));
  }

  findShared(policy: Policy, key: string, now: number): KeyLocation | undefined {
    return this.findAndConvert(policy, this.sharedName(key), now);
  }

  /** Whether the count that a key would share is in use. */
  hasShared(policy: Policy, key: string): boolean {
    if (this.#hashSeed === undefined) return false;
    return this.findAsStored(policy, this.sharedName(key)) !== undefined;
  }

  /** Chooses a shared count by a hash of the key. Its seed is random, so that no caller can aim at another's count. */
  sharedName(key: string): number {
    this.#hashSeed ??= Math.floor(this.#random.next() * 2 ** 32);
    return (fnv1a(key, this.#hashSeed) >>> 8) % SHARED_COUNTS;
  }

  /** Undefined as long as no shared count was looked up. It must be saved with the counts. */
  get hashSeed(): number | undefined {
    return this.#hashSeed;
  }

  restoreHashSeed(seed: number | undefined): void {
    this.#hashSeed = seed;
  }
}

export function stateAt({ table, slot }: KeyLocation, now: number): State {
  return table.stateWithMetadata(slot, now);
}

/** Whether keys that found no room share this location. */
export function isShared({ table, slot }: KeyLocation): boolean {
  return table.isShared(slot);
}

/** Returns the name of a permit at a location. In a shared count it includes the key, as two keys may use one id. */
export function permitName(location: KeyLocation, key: string, permit: string): string {
  return isShared(location) ? recordName("", key, permit) : permit;
}
