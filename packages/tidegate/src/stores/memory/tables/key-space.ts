// Keeps the keys of a memory store within its bound on memory. PolicyTables stores and finds them; this class removes
// the expired ones by sweeping, and decides whether a new one gets room.
//
// If the store is full, a new key evicts one that is not being limited. If there is no such key, the new one is not
// stored: it shares a count with other new keys, chosen by a hash. So a flood of keys can neither free a limited key
// nor lock out all newcomers.

import { carryOver } from "../../../algorithms/changed-limits.ts";
import { sameRules } from "../../../algorithms/compare-limits.ts";
import { freshState, viewOf } from "../../../algorithms/state/key-state.ts";
import type { State } from "../../../algorithms/state/state.ts";
import { fnv1a } from "../../../platform/fnv1a.ts";
import type { Policy } from "../../../policy/policy.ts";
import type { Random } from "../../../ports/random.ts";
import { recordName } from "../records.ts";
import { findVictim, type KeptKeys } from "./eviction.ts";
import { type KeyLocation, PolicyTables } from "./policy-tables.ts";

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

export class KeySpace extends PolicyTables {
  readonly #maxBytes: number;
  readonly #random: Random;
  /** How many slots each new key checks for expiry. 0 turns all sweeping off. */
  readonly #sweepSlots: number;
  readonly #listener: RoomListener;
  #hashSeed: number | undefined;

  constructor(maxBytes: number, random: Random, sweepSlots: number, listener: RoomListener) {
    super();
    this.#maxBytes = maxBytes;
    this.#random = random;
    this.#sweepSlots = sweepSlots;
    this.#listener = listener;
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
    const state = location.table.stateWithMetadata(location.slot, now);
    if (sameRules(storedLimits, policy.limits)) return viewOf(storedLimits, state);
    return carryOver(storedLimits, state, policy.limits, { isPeek: true });
  }

  /** Adds a key with a copy of its state. If there is no room, returns the location of its shared count instead. */
  add(policy: Policy, key: string, state: State, kept?: KeptKeys): KeyLocation {
    const hasRoom = this.makeRoom(policy, state.now, kept);
    return hasRoom ? this.insert(policy, key, state) : this.share(policy, key, state.now);
  }

  // Making room

  /** Below 0 if the store has outgrown its bound. */
  get freeBytes(): number {
    return this.#maxBytes - this.usage.bytes;
  }

  /** Whether there is room for a new key, or a key to evict for it. Evicts nothing. */
  hasRoom(policy: Policy, now: number): boolean {
    return this.freeBytes > 0 || findVictim(this, policy, this.#random, now) !== undefined;
  }

  /** Sweeps, and evicts keys if the store is still full. Returns whether a new key has room; if not, use share(). */
  makeRoom(policy: Policy, now: number, kept?: KeptKeys): boolean {
    const table = this.tableOf(policy);
    // A sweep may remove or move any key, so it must not run while a command holds locations.
    const hasKeptKeys = kept !== undefined && kept.length > 0;
    if (this.#sweepSlots > 0 && !hasKeptKeys) {
      table.sweep(this.#sweepSlots, now);
      if (this.hasSeveralWidths) this.sweepOtherWidths(policy, this.#sweepSlots, now);
    }

    // One free byte is enough for a key of any size, so the store may end up slightly above its bound.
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

  /** Evicts up to MAX_EVICTIONS keys. Returns true unless it needed a victim and found none. */
  #evictDownTo(maxBytes: number, policy: Policy, now: number, kept?: KeptKeys): boolean {
    for (let count = 0; this.usage.bytes > maxBytes && count < MAX_EVICTIONS; count += 1) {
      const victim = findVictim(this, policy, this.#random, now, kept);
      if (victim === undefined) return false;

      victim.table.remove(victim.slot);
      this.#listener.evicted(victim.name);
    }
    return true;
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
    // The lowest bits of this hash are poorly mixed.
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

/** Whether keys that found no room share this location. */
export function isShared({ table, slot }: KeyLocation): boolean {
  return table.isShared(slot);
}

/** Returns the name of a permit at a location. In a shared count it includes the key, as two keys may use one id. */
export function permitName(location: KeyLocation, key: string, permit: string): string {
  return isShared(location) ? recordName("", key, permit) : permit;
}
