// The keys of one policy in memory. Each key has a slot, and each slot has the same count of numbers: the state of the
// key's limits. The numbers are in chunks of typed arrays, so a million keys cost the garbage collector nothing, and
// growth copies nothing.
//
// Some keys need more than numbers. That is kept in arrays by slot, which stay empty until the first key needs them:
// - entries: the log of a sliding log, or the permits of a concurrency limit;
// - metadata: a block, the limits that the last request chose, and the counts of limits that are no longer in force;
// - the key's own limits, if the policy has changed or requests choose among plans.

import { carryOver } from "../../algorithms/changed-limits.ts";
import { type ClockStep, followClock } from "../../algorithms/clock-step.ts";
import { sameLimits, sameRules } from "../../algorithms/compare-limits.ts";
import { longestReset, peek } from "../../algorithms/decide.ts";
import { type CompiledLimit, isLimited } from "../../algorithms/dispatch.ts";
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
import { type MemoryUsage, SharedValues } from "./shared-values.ts";
import { CHUNK_BITS, CHUNK_MASK, CHUNK_SLOTS, SlotFlags } from "./slot-flags.ts";

type Limits = readonly CompiledLimit[];

/** A key. If the store is full, new keys share counts, and the name of such a count is a number. */
export type CountName = string | number;

/** Slot 0 is never used, so that a cached slot can start as 0. */
export const NO_SLOT = 0;
export const FIRST_SLOT = 1;

/** The `now` of a state that is only copied or moved, so that its time does not matter. */
export const ANY_TIME = 0;

/** Size of a key in memory, in bytes, as measured: without its text, its numbers and its entries. */
const KEY_BYTES = 64;

/** Only this class writes its public fields. They have no getters, because every check reads them. */
export class KeyTable {
  /** Whether keys may have metadata or limits of their own. If so, call convert() before you decide on a slot. */
  isMixed = false;
  /** How often the table has shrunk, which moves keys to other slots. */
  shrinks = 0;
  /** The key in each slot; undefined if the slot is free. */
  readonly keys: (CountName | undefined)[] = [undefined];

  readonly #slots = new LargeMap<number, CountName>();
  readonly #freeSlots: number[] = [];
  /** The result of the last search. Requests for one key often come in a row. */
  #lastKey: CountName | undefined;
  #lastSlot = NO_SLOT;
  #lastSweptSlot = NO_SLOT;

  /** The count of numbers in a slot. */
  readonly #width: number;
  readonly #chunks: Float64Array[] = [];
  /** Marks the keys whose last request was denied. */
  #denied = new SlotFlags();
  /** The limits of all slots, unless the table is mixed. */
  #commonLimits: Limits;
  #limitsBySlot: Limits[] = [];
  #entries: (KeyEntries | undefined)[] | undefined;
  #metadata: (KeyMetadata | undefined)[] | undefined;

  readonly #usage: MemoryUsage;
  readonly #sharedValues: SharedValues;
  /** The size of each slot's entries and metadata, as last added to the usage. */
  readonly #extraBytes: number[] = [];

  constructor(limits: Limits, usage: MemoryUsage) {
    this.#commonLimits = limits;
    this.#width = widthOf(limits);
    this.#usage = usage;
    this.#sharedValues = new SharedValues(usage);
    this.#addChunk();
  }

  // Finding and reading keys

  get size(): number {
    return this.#slots.size;
  }

  find(key: CountName): number | undefined {
    if (key === this.#lastKey) return this.#lastSlot;

    const slot = this.#slots.get(key);
    if (slot !== undefined) {
      this.#lastKey = key;
      this.#lastSlot = slot;
    }
    return slot;
  }

  /** Like find(), but first tries a slot that the key had earlier. */
  findAt(key: CountName, slot: number): number | undefined {
    return slot !== NO_SLOT && this.keys[slot] === key ? slot : this.find(key);
  }

  /** Whether the slot has a count that several keys share. */
  isShared(slot: number): boolean {
    return typeof this.keys[slot] === "number";
  }

  limitsOf(slot: number): Limits {
    return this.isMixed ? this.#limitsBySlot[slot]! : this.#commonLimits;
  }

  /** Returns a view of the slot: a change of its numbers changes the key. */
  stateOf(slot: number, now: number): State {
    const numbers = this.#chunks[slot >> CHUNK_BITS]!;
    const at = (slot & CHUNK_MASK) * this.#width;
    return { numbers, at, now, entries: this.#entries?.[slot], index: 0 };
  }

  /** Like stateOf(), with the metadata. Plain checks need none, and are faster without. */
  stateWithMetadata(slot: number, now: number): State {
    const state = this.stateOf(slot, now);
    const metadata = this.#metadata?.[slot];
    return metadata === undefined ? state : { ...state, metadata };
  }

  /** Whether the key's last request was denied, or it is blocked, or a limit has no units left or holds permits. */
  isLimited(slot: number, now: number): boolean {
    if (this.#denied.has(slot)) return true;

    const metadata = this.#metadata?.[slot];
    if (metadata !== undefined && isLimiting(metadata, now)) return true;
    return mapLimits(this.limitsOf(slot), this.stateOf(slot, now), isLimited).includes(true);
  }

  /** Brings the key's state to the present. Returns the microseconds until it expires, and is like a new key again. */
  resetAfter(slot: number, now: number): number {
    const limits = this.limitsOf(slot);
    const state = this.stateOf(slot, now);
    peek(limits, state, 0);

    const { blockedUntil, inactiveUntil } = this.#metadataAt(slot);
    return Math.max(longestReset(limits, state), blockedUntil - now, inactiveUntil - now);
  }

  // Adding and removing keys

  /** Adds a key with a copy of its state. The caller has made room, and passes a string of its own: see ownCopy(). */
  insert(key: CountName, limits: Limits, state: State): number {
    const slot = this.#freeSlots.pop() ?? this.keys.length;
    if (slot >> CHUNK_BITS === this.#chunks.length) this.#addChunk();

    this.keys[slot] = key;
    this.#slots.set(key, slot);
    this.#usage.bytes += bytesOfKey(key, this.#width);

    if (this.isMixed) this.#setLimits(slot, limits);
    this.#writeState(slot, state);
    return slot;
  }

  remove(slot: number): void {
    const key = this.keys[slot];
    if (key === undefined) return;

    this.keys[slot] = undefined;
    this.#slots.delete(key);
    this.#lastKey = undefined;
    this.#usage.bytes -= bytesOfKey(key, this.#width);

    this.markDenied(slot, false);
    if (this.isMixed) this.#setLimits(slot, this.#commonLimits);
    this.#setEntries(slot, undefined);
    this.#setMetadata(slot, undefined);
    this.#freeSlots.push(slot);
  }

  /** Visits the next `count` slots, and removes the keys that have expired. This may move other keys to new slots. */
  sweep(count: number, now: number): void {
    for (let step = 0; step < count; step += 1) {
      const next = this.#lastSweptSlot + 1;
      const slot = next < this.keys.length ? next : FIRST_SLOT;
      this.#lastSweptSlot = slot;
      if (this.keys[slot] === undefined || this.resetAfter(slot, now) > 0) continue;

      this.remove(slot);
      // Half of the first chunk must stay free, or a table of steady size would shrink and grow in turn.
      if (this.#chunks.length > 1 && this.size < CHUNK_SLOTS / 2) this.#shrink();
    }
  }

  #addChunk(): void {
    this.#chunks.push(new Float64Array(CHUNK_SLOTS * this.#width));
  }

  /** Moves all keys to the first chunk, and releases the others. */
  #shrink(): void {
    const copies = [];
    for (const [key, slot] of [...this.#slots.entries()]) {
      const view = this.stateWithMetadata(slot, ANY_TIME);
      const state = { ...view, numbers: view.numbers.slice(view.at, view.at + this.#width), at: 0 };
      copies.push({ key, state, limits: this.limitsOf(slot), isDenied: this.#denied.has(slot) });
      this.remove(slot);
    }

    this.keys.length = FIRST_SLOT;
    this.#chunks.length = 1;
    this.#freeSlots.length = 0;
    this.#extraBytes.length = 0;
    this.#limitsBySlot.length = 0;
    this.#denied = new SlotFlags();
    this.#entries = undefined;
    this.#metadata = undefined;
    this.#lastSweptSlot = NO_SLOT;
    this.shrinks += 1;

    for (const { key, state, limits, isDenied } of copies) {
      const slot = this.insert(key, limits, state);
      this.markDenied(slot, isDenied);
    }
  }

  // Changes of limits, and of the clock

  /** Announces the limits of the next requests. If the present keys have other limits, the table becomes mixed. */
  expectLimits(limits: Limits): void {
    if (this.isMixed || limits === this.#commonLimits) return;

    if (this.size === 0 || sameLimits(limits, this.#commonLimits)) {
      this.#commonLimits = limits;
    } else {
      this.#becomeMixed();
    }
  }

  /**
   * Prepares a key of a mixed table for a decision: drops its expired metadata, and converts its state to `limits`.
   * Returns whether the key had another list of limits, so that its size may have changed.
   */
  convert(slot: number, limits: Limits, now: number): boolean {
    const metadata = this.#metadata?.[slot];
    if (metadata !== undefined) this.#setMetadata(slot, advanceMetadata(metadata, now));

    const previous = this.#limitsBySlot[slot]!;
    if (previous === limits) return false;

    this.#setLimits(slot, limits);
    if (!sameRules(previous, limits)) {
      this.#writeState(slot, carryOver(previous, this.stateWithMetadata(slot, now), limits));
    }
    return true;
  }

  /** Adapts all states to a change of the wall clock. */
  followClock(step: ClockStep): void {
    for (let slot = FIRST_SLOT; slot < this.keys.length; slot += 1) {
      if (this.keys[slot] === undefined) continue;

      const keyState = this.stateOf(slot, ANY_TIME);
      mapLimits(this.limitsOf(slot), keyState, (limit, state) => followClock(limit, state, step));

      const metadata = this.#metadata?.[slot];
      if (metadata !== undefined) this.#setMetadata(slot, followClockMetadata(metadata, step));
    }
  }

  #becomeMixed(): void {
    if (this.isMixed) return;
    this.#limitsBySlot = this.keys.map(() => this.#commonLimits);
    this.isMixed = true;
  }

  #setLimits(slot: number, limits: Limits): void {
    const previous = this.#limitsBySlot[slot] ?? this.#commonLimits;
    if (previous !== this.#commonLimits) this.#sharedValues.releaseLimits(previous);
    if (limits !== this.#commonLimits) this.#sharedValues.retainLimits(limits);
    this.#limitsBySlot[slot] = limits;
  }

  // Denials, blocks and other data beside the numbers

  /** Stores whether the key's last request was denied. A denied key is not evicted. */
  markDenied(slot: number, denied: boolean): void {
    // Most of the time no key is denied, and an allowed request need not touch the slot's flag.
    if (denied || this.#denied.count > 0) this.#denied.set(slot, denied);
  }

  /** Call convert() first, which drops a block that has ended. */
  isBlocked(slot: number): boolean {
    return (this.#metadata?.[slot]?.blockUs ?? 0) > 0;
  }

  /** Blocks a key for `us` microseconds, unless its block lasts longer. */
  block(slot: number, us: number, now: number): void {
    const metadata = this.#metadataAt(slot);
    if (now + us > metadata.blockedUntil) {
      this.#setMetadata(slot, { ...metadata, blockedUntil: now + us, blockUs: us });
    }
  }

  unblock(slot: number): void {
    this.#setMetadata(slot, { ...this.#metadataAt(slot), blockedUntil: 0, blockUs: 0 });
  }

  /** Stores which limits the key's last charge chose, so that `usage` can find them again. */
  setChoice(slot: number, choice: string): void {
    const metadata = this.#metadataAt(slot);
    if (choice !== metadata.choice && !this.isShared(slot)) {
      this.#setMetadata(slot, { ...metadata, choice });
    }
  }

  /** Updates the memory usage of a slot. Call it after its entries have changed. */
  recountBytes(slot: number): void {
    if (this.#entries === undefined && this.#metadata === undefined) return;

    const metadata = this.#metadata?.[slot];
    let bytes = metadata === undefined || isChoiceOnly(metadata) ? 0 : bytesOfMetadata(metadata);
    for (const entries of this.#entries?.[slot] ?? []) {
      bytes += entries?.bytes ?? 0;
    }

    this.#usage.bytes += bytes - (this.#extraBytes[slot] ?? 0);
    this.#extraBytes[slot] = bytes;
  }

  #writeState(slot: number, state: State): void {
    const target = this.stateOf(slot, state.now);
    copyNumbers(state, target, this.#width);
    this.#setEntries(slot, state.entries);
    this.#setMetadata(slot, metadataOf(state));
  }

  #setEntries(slot: number, entries: KeyEntries | undefined): void {
    if (entries === undefined && this.#entries === undefined) return;

    this.#entries ??= [];
    this.#entries[slot] = entries;
    this.recountBytes(slot);
  }

  #metadataAt(slot: number): KeyMetadata {
    return this.#metadata?.[slot] ?? NO_METADATA;
  }

  #setMetadata(slot: number, metadata: KeyMetadata | undefined): void {
    const previous = this.#metadata?.[slot];
    let next = metadata === undefined || isEmpty(metadata) ? undefined : metadata;
    if (next === previous) return;

    // Many keys have nothing but the same plan, so they share one object.
    if (previous !== undefined && isChoiceOnly(previous))
      this.#sharedValues.releaseChoice(previous);
    if (next !== undefined && isChoiceOnly(next)) next = this.#sharedValues.retainChoice(next);

    this.#becomeMixed();
    this.#metadata ??= [];
    this.#metadata[slot] = next;
    this.recountBytes(slot);
  }
}

/** Returns the size of a key without entries and metadata. A number takes 8 bytes, and a character up to 2. */
export function bytesOfKey(key: CountName, width: number): number {
  return KEY_BYTES + 8 * width + (typeof key === "string" ? 2 * key.length : 0);
}

/** Uses a loop, because subarray() would allocate a view for every key. */
export function copyNumbers(from: State, to: State, width: number): void {
  for (let index = 0; index < width; index += 1) {
    to.numbers[to.at + index] = from.numbers[from.at + index]!;
  }
}

function isChoiceOnly({ blockUs, inactiveUntil }: KeyMetadata): boolean {
  return blockUs === 0 && inactiveUntil === 0;
}

function isEmpty(metadata: KeyMetadata): boolean {
  return metadata.choice === "" && isChoiceOnly(metadata);
}
