// Gossip keeps a record for each recent key, in the same memory budget as the store that holds the counts. This file
// has the sizes of the records, and decides how far they may grow.
//
// A record has registers, the running totals that the nodes exchange, which compaction removes in time. A key that gets
// requests on this node is "active", and has further data, which can be evicted at once.
//
// As memory runs out, each part of gossip reacts to its own measure:
//
//   isFull         active keys are evicted
//   roomForKeys    this node publishes fewer new registers
//   supply         compaction hurries
//   recordsFill    at 1, the new registers of peers must wait

import type { Cut } from "./cut.ts";

/** Measured sizes in memory, in bytes. KEY_BYTES does not include the key's name. */
const KEY_BYTES = 244;
export const ESTIMATES_BYTES = 300;
export const REGISTER_BYTES = 200;
/** Includes the state of thinning, which any active key may get. */
const ACTIVE_BYTES = 410;
/** Counted even for a window that registers share, because each needs its own when the window ends. */
export const WINDOW_BYTES = 72;
/** Estimates for the cut of a reset, and for each writer and each total in it. */
const CUT_BYTES = 200;
const CUT_ENTRY_BYTES = 120;

// A "fill" is a fraction of the budget.
/** The records may grow until they and the store together reach this fill. */
const MAX_TOTAL_FILL = 0.95;
/** Even if the store has taken all memory, the records may grow to this fill. */
const GUARANTEED_FILL = 0.5;
/** This fill is reserved for active keys, so that registers cannot crowd them out. */
const RESERVED_ACTIVE_FILL = 0.1;

/** Memory is short if the records reach this fill. */
const SHORT_FILL = 0.7;
/** If the records and the store together reach NEARLY_FULL, it is short at this lower fill of the records. */
const SHORT_FILL_IF_NEARLY_FULL = 0.25;
const NEARLY_FULL = 0.9;

/** If memory is "short", compaction does not wait for the peers. If it is "exhausted", all registers go at once. */
export type MemorySupply = "sufficient" | "short" | "exhausted";

export class MemoryBudget {
  readonly #maxBytes: number;
  readonly #totalUsage: { bytes: number };
  #bytes = 0;
  #activeKeyCount = 0;

  /** @param totalUsage the store's memory counter. The bytes of the records are added to it. */
  constructor(maxBytes: number, totalUsage: { bytes: number }) {
    this.#maxBytes = maxBytes;
    this.#totalUsage = totalUsage;
  }

  /** @param bytes below 0 to release memory. */
  add(bytes: number): void {
    this.#bytes += bytes;
    this.#totalUsage.bytes += bytes;
  }

  addActiveKey(): void {
    this.#activeKeyCount += 1;
    this.add(ACTIVE_BYTES);
  }

  removeActiveKey(): void {
    this.#activeKeyCount -= 1;
    this.add(-ACTIVE_BYTES);
  }

  /** The memory of the records. */
  get bytes(): number {
    return this.#bytes;
  }

  get recordsFill(): number {
    return this.#bytes / this.#maxBytes;
  }

  /** Whether an active key must be evicted before another one is added. */
  get isFull(): boolean {
    return this.#spareFill <= 0 && this.#activeFill > RESERVED_ACTIVE_FILL;
  }

  /** How many more keys with one register would fit, if active keys were evicted to make room. */
  get roomForKeys(): number {
    const fillAfterEvictions = this.#spareFill + this.#activeFill - RESERVED_ACTIVE_FILL;
    const bytesPerKey = KEY_BYTES + REGISTER_BYTES + WINDOW_BYTES;
    return (fillAfterEvictions * this.#maxBytes) / bytesPerKey;
  }

  get supply(): MemorySupply {
    if (this.recordsFill >= 1) return "exhausted";

    const shortFill = this.#totalFill >= NEARLY_FULL ? SHORT_FILL_IF_NEARLY_FULL : SHORT_FILL;
    return this.roomForKeys < 1 || this.recordsFill >= shortFill ? "short" : "sufficient";
  }

  /**
   * The fraction of the budget by which the records may still grow. If they take 20 % and the store 30 %, it is 45 %.
   * If the store takes 80 %, it is still 30 %, and the store must evict keys.
   */
  get #spareFill(): number {
    return Math.max(MAX_TOTAL_FILL - this.#totalFill, GUARANTEED_FILL - this.recordsFill);
  }

  get #totalFill(): number {
    return this.#totalUsage.bytes / this.#maxBytes;
  }

  get #activeFill(): number {
    return (this.#activeKeyCount * ACTIVE_BYTES) / this.#maxBytes;
  }
}

/** A string takes up to two bytes for each code unit. */
export function measureKey(name: string): number {
  return KEY_BYTES + 2 * name.length;
}

/** A cut lists, for each node, the totals that a reset has cleared. */
export function measureCut(cut: Cut | undefined): number {
  if (cut === undefined) return 0;

  let entries = cut.size;
  for (const { totals } of cut.values()) {
    entries += totals.length;
  }
  return CUT_BYTES + CUT_ENTRY_BYTES * entries;
}
