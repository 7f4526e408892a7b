// The keys of one policy in memory. Each key has a slot of plain numbers, in chunks: a million keys cost the garbage
// collector nothing, and growth copies nothing. A key that is being limited is never evicted.

import { carryOver, sameLimits, sameRules } from "../../algorithms/changed-limits.ts";
import { longestReset, peek } from "../../algorithms/decide.ts";
import {
  type ClockStep,
  type CompiledLimit,
  followClock,
  isLimited,
} from "../../algorithms/dispatch.ts";
import {
  advanceMetadata,
  bytesOfMetadata,
  followClockMetadata,
  isLimiting,
  type KeyMetadata,
  metadataOf,
  NO_METADATA,
} from "../../algorithms/state/metadata.ts";
import { type KeyEntries, mapLimits, type State, widthOf } from "../../algorithms/state/state.ts";
import { LargeMap } from "../../platform/large-map.ts";
import type { Random } from "../../ports/random.ts";
import { type MemoryUsage, SharedValues } from "./shared-values.ts";
import { CHUNK_BITS, CHUNK_MASK, CHUNK_SLOTS, SlotFlags } from "./slot-flags.ts";

/** Random slots compared for an eviction. The best of 16 is in the best 6 % on average. */
const EVICTION_SAMPLES = 16;

/** Number of no slot. */
const NO_SLOT = 0;

/** Size of a key in memory, in bytes, as measured: without its text, its numbers, its log and its permits. */
export const KEY_BYTES = 64;

/** The name of a count: a key, or a number if keys share the count for lack of room. */
export type CountName = string | number;

/** The keys of one policy with the same state width. A slot is a number. */
export class KeyTable {
  /** Whether keys have different limits, or metadata. Then call adopt() before deciding on a slot. */
  mixed = false;
  /** How often all keys have moved to the first chunk. */
  shrinks = 0;
  /** Limits of all slots, unless `mixed`. */
  #limits: readonly CompiledLimit[];
  /** Limits by slot, if `mixed`. */
  #definitions: (readonly CompiledLimit[])[] = [];
  /** Logs and permits by slot; undefined until there are any. */
  #entries: (KeyEntries | undefined)[] | undefined;
  /** Metadata by slot; undefined until there are any. */
  #metadata: (KeyMetadata | undefined)[] | undefined;
  readonly #shared: SharedValues;
  /** Size of the entries and metadata by slot, as counted in #usage. */
  readonly #entryBytes: number[] = [];
  readonly #usage: MemoryUsage;
  readonly #stride: number;
  readonly #slots = new LargeMap<number, CountName>();
  #lastKey: CountName | undefined;
  #lastSlot = NO_SLOT;
  /** By slot. Only this class changes it. */
  readonly keys: (CountName | undefined)[] = [undefined];
  readonly #chunks: Float64Array[] = [];
  /** Whether the key's last request was denied. */
  #denied = new SlotFlags();
  readonly #free: number[] = [];
  #hand = 0;

  constructor(limits: readonly CompiledLimit[], usage: MemoryUsage) {
    this.#limits = limits;
    this.#usage = usage;
    this.#shared = new SharedValues(usage);
    this.#stride = widthOf(limits);
    this.#grow();
  }

  get size(): number {
    return this.#slots.size;
  }

  find(key: CountName): number | undefined {
    // Requests for one key often come in a row.
    if (key === this.#lastKey) return this.#lastSlot;
    const slot = this.#slots.get(key);
    if (slot !== undefined) {
      this.#lastKey = key;
      this.#lastSlot = slot;
    }
    return slot;
  }

  /** Like `find`, but tries an earlier slot of the key first. */
  findAt(key: CountName, slot: number): number | undefined {
    return slot !== NO_SLOT && this.keys[slot] === key ? slot : this.find(key);
  }

  /** Whether keys without room share the slot. */
  isShared(slot: number): boolean {
    return typeof this.keys[slot] === "number";
  }

  limitsOf(slot: number): readonly CompiledLimit[] {
    return this.mixed ? this.#definitions[slot]! : this.#limits;
  }

  stateOf(slot: number, now: number): State {
    const numbers = this.#chunks[slot >> CHUNK_BITS]!;
    const at = (slot & CHUNK_MASK) * this.#stride;
    return { numbers, at, now, entries: this.#entries?.[slot], index: 0 };
  }

  /** Like stateOf(), with the metadata. Plain checks need none, and are faster without. */
  wholeOf(slot: number, now: number): State {
    const state = this.stateOf(slot, now);
    const metadata = this.#metadata?.[slot];
    return metadata === undefined ? state : { ...state, metadata };
  }

  /** Sets the limits for the next decisions. Keys with other limits make the table `mixed`. */
  use(limits: readonly CompiledLimit[]): void {
    if (this.mixed || limits === this.#limits) return;
    if (this.#slots.size === 0 || sameLimits(limits, this.#limits)) this.#limits = limits;
    else this.#mix();
  }

  #mix(): void {
    if (!this.mixed) this.#definitions = this.keys.map(() => this.#limits);
    this.mixed = true;
  }

  /** Advances the metadata of a slot, and converts its state to `limits`. Returns whether the list has changed. */
  adopt(slot: number, limits: readonly CompiledLimit[], now: number): boolean {
    const metadata = this.#metadata?.[slot];
    if (metadata !== undefined) this.#setMetadata(slot, advanceMetadata(metadata, now));
    const before = this.#definitions[slot]!;
    if (before === limits) return false;
    this.#define(slot, limits);
    if (!sameRules(before, limits))
      this.#write(slot, carryOver(before, this.wholeOf(slot, now), limits));
    return true;
  }

  /** Whether a slot has a block. Call adopt() before. */
  isBlocked(slot: number): boolean {
    return (this.#metadata?.[slot]?.blockUs ?? 0) > 0;
  }

  /** Blocks a key for `us` microseconds, unless its block lasts longer. */
  block(slot: number, us: number, now: number): void {
    const metadata = this.#metadata?.[slot] ?? NO_METADATA;
    if (now + us > metadata.blockedUntil)
      this.#setMetadata(slot, { ...metadata, blockedUntil: now + us, blockUs: us });
  }

  unblock(slot: number): void {
    this.#setMetadata(slot, {
      ...(this.#metadata?.[slot] ?? NO_METADATA),
      blockedUntil: 0,
      blockUs: 0,
    });
  }

  /** Stores the choice of a charge. */
  choose(slot: number, choice: string): void {
    const metadata = this.#metadata?.[slot] ?? NO_METADATA;
    if (choice !== metadata.choice && !this.isShared(slot))
      this.#setMetadata(slot, { ...metadata, choice });
  }

  #setMetadata(slot: number, metadata: KeyMetadata | undefined): void {
    const isAny =
      metadata !== undefined && (metadata.choice || metadata.blockUs || metadata.inactiveUntil);
    const before = this.#metadata?.[slot];
    let stored = isAny ? metadata : undefined;
    if (stored === before) return;
    if (before !== undefined && isChoiceOnly(before)) this.#shared.countChoice(before, -1);
    if (stored !== undefined && isChoiceOnly(stored)) stored = this.#shared.countChoice(stored, 1);
    this.#mix();
    this.#metadata ??= [];
    this.#metadata[slot] = stored;
    this.weigh(slot);
  }

  #define(slot: number, limits: readonly CompiledLimit[]): void {
    const before = this.#definitions[slot] ?? this.#limits;
    if (before !== this.#limits) this.#shared.countLimits(before, -1);
    if (limits !== this.#limits) this.#shared.countLimits(limits, 1);
    this.#definitions[slot] = limits;
  }

  /** Copies a state to a slot. */
  #write(slot: number, state: State): void {
    const { numbers, at } = this.stateOf(slot, state.now);
    for (let index = 0; index < this.#stride; index += 1)
      numbers[at + index] = state.numbers[state.at + index]!;
    this.#setEntries(slot, state.entries);
    this.#setMetadata(slot, state.metadata && metadataOf(state));
  }

  /** Stores whether the key's last request was denied. A denied key is not evicted. */
  markDenied(slot: number, denied: boolean): void {
    // Most of the time no key is denied, and an allowed request need not touch the slot's flag.
    if (denied || this.#denied.count > 0) this.#denied.set(slot, denied);
  }

  /** Adds a key with a copy of its state. The caller has made room, and passes a string of its own: see ownCopy(). */
  insert(key: CountName, limits: readonly CompiledLimit[], state: State): number {
    let slot = this.#free.pop();
    if (slot === undefined) {
      slot = this.keys.length;
      if (slot >> CHUNK_BITS === this.#chunks.length) this.#grow();
      this.keys.push(key);
    } else {
      this.keys[slot] = key;
    }
    this.#slots.set(key, slot);
    this.#usage.bytes += this.#bytesOf(key);
    if (this.mixed) this.#define(slot, limits);
    this.#write(slot, state);
    return slot;
  }

  remove(slot: number): void {
    const key = this.keys[slot];
    if (key === undefined) return;
    this.markDenied(slot, false);
    this.#lastKey = undefined;
    this.#slots.delete(key);
    this.#usage.bytes -= this.#bytesOf(key);
    this.keys[slot] = undefined;
    if (this.mixed) this.#define(slot, this.#limits);
    this.#setEntries(slot, undefined);
    this.#setMetadata(slot, undefined);
    this.#free.push(slot);
  }

  /** Counts the size of a slot's log and permits again, after units were taken. */
  weigh(slot: number): void {
    if (this.#entries === undefined && this.#metadata === undefined) return;
    const metadata = this.#metadata?.[slot];
    let bytes = metadata === undefined || isChoiceOnly(metadata) ? 0 : bytesOfMetadata(metadata);
    for (const entries of this.#entries?.[slot] ?? []) bytes += entries?.bytes ?? 0;
    this.#usage.bytes += bytes - (this.#entryBytes[slot] ?? 0);
    this.#entryBytes[slot] = bytes;
  }

  /** Adapts all states after the wall clock was changed by `us`. */
  followClock(step: ClockStep): void {
    for (let slot = 1; slot < this.keys.length; slot += 1) {
      if (this.keys[slot] === undefined) continue;
      const key = this.wholeOf(slot, 0);
      mapLimits(this.limitsOf(slot), key, (limit, state) => followClock(limit, state, step));
      this.#setMetadata(slot, key.metadata && followClockMetadata(metadataOf(key), step));
    }
  }

  /**
   * Checks the next `count` slots, and frees those with a state that is as if never used. This may move keys to other
   * slots.
   */
  sweep(count: number, now: number): void {
    for (let step = 0; step < count; step += 1) {
      this.#hand += 1;
      if (this.#hand >= this.keys.length) this.#hand = 1;
      const slot = this.#hand;
      if (this.keys[slot] === undefined || this.resetAfter(slot, now) > 0) continue;
      this.remove(slot);
      // Only if half of it stays free, so that a table of steady size does not shrink and grow in turn.
      if (this.#chunks.length > 1 && this.size < CHUNK_SLOTS / 2) this.#shrink();
    }
  }

  /** Moves all keys to the first chunk, and releases the others. */
  #shrink(): void {
    const copies = [...this.#slots.entries()].map(([name, slot]) => {
      const { numbers, at, ...rest } = this.wholeOf(slot, 0);
      const denied = this.#denied.has(slot);
      const state = { ...rest, numbers: numbers.slice(at, at + this.#stride), at: 0 };
      const limits = this.limitsOf(slot);
      this.remove(slot);
      return { name, limits, state, denied };
    });
    for (const list of [this.keys, this.#chunks]) list.length = 1;
    this.#denied = new SlotFlags();
    for (const list of [this.#free, this.#entryBytes, this.#definitions]) list.length = 0;
    this.#entries = undefined;
    this.#metadata = undefined;
    this.#hand = 0;
    this.shrinks += 1;
    for (const { name, limits, state, denied } of copies) {
      this.markDenied(this.insert(name, limits, state), denied);
    }
  }

  /**
   * Chooses a key to evict: of a few random ones that are not being limited, the one that resets first, since it loses
   * least. Undefined if all of them are being limited, shared or kept.
   */
  victim(random: Random, now: number, isKept: (slot: number) => unknown): number | undefined {
    let victim: number | undefined;
    let min = Number.POSITIVE_INFINITY;
    // Most slots are free after large keys have replaced small ones.
    const draws = EVICTION_SAMPLES * Math.min(this.keys.length / (this.size + 1), 16);
    for (let sample = 0; sample < draws; sample += 1) {
      const slot = 1 + Math.floor(random.next() * (this.keys.length - 1));
      if (this.keys[slot] === undefined) continue;
      const resetAfter = this.resetAfter(slot, now);
      // Reading the keys of all samples would take a third of the time of a new key.
      if (resetAfter >= min || this.isShared(slot) || isKept(slot)) continue;
      if (resetAfter === 0 || !this.isLimited(slot, now)) {
        victim = slot;
        min = resetAfter;
      }
    }
    return victim;
  }

  /** Whether the key's last request was denied, or it is blocked, or any limit has no units left or holds permits. */
  isLimited(slot: number, now: number): boolean {
    if (this.#denied.has(slot)) return true;
    const metadata = this.#metadata?.[slot];
    if (metadata !== undefined && isLimiting(metadata, now)) return true;
    return mapLimits(this.limitsOf(slot), this.stateOf(slot, now), isLimited).includes(true);
  }

  /** Microseconds until the slot is as if never used. */
  resetAfter(slot: number, now: number): number {
    const limits = this.limitsOf(slot);
    const state = this.stateOf(slot, now);
    peek(limits, state, 0);
    const { blockedUntil, inactiveUntil } = this.#metadata?.[slot] ?? NO_METADATA;
    return Math.max(longestReset(limits, state), blockedUntil - now, inactiveUntil - now);
  }

  #setEntries(slot: number, entries: KeyEntries | undefined): void {
    if (entries === undefined && this.#entries === undefined) return;
    this.#entries ??= [];
    this.#entries[slot] = entries;
    this.weigh(slot);
  }

  #bytesOf(name: CountName): number {
    // A character takes 1 or 2 bytes.
    return KEY_BYTES + 8 * this.#stride + (typeof name === "string" ? 2 * name.length : 0);
  }

  #grow(): void {
    this.#chunks.push(new Float64Array(CHUNK_SLOTS * this.#stride));
  }
}

function isChoiceOnly({ blockUs, inactiveUntil }: KeyMetadata): boolean {
  return blockUs === 0 && inactiveUntil === 0;
}
