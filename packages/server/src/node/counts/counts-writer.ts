// Decides which counts to save. A later row overrides an earlier one, so each save appends only the changed keys. Once
// these rows take more room than all keys would, a snapshot of all is appended, and the rows before it are deleted.

import type { SavedLines, SavedStore } from "tidegate/internal/service";
import { type AppenderOptions, PageAppender, type Pages } from "./page-appender.ts";
import { GOSSIP } from "./read-counts.ts";

/** Half of the second that a crash may lose. The other half is for the write. */
export const SAVE_EVERY_MS = 500;
/** If unsaved changes may be this old, saving is urgent, and its slices of time get longer by this factor. */
const LATE_MS = 700;
const LATE_FACTOR = 6;
/** Spares small stores a snapshot every few seconds. */
const MIN_GROWTH_BYTES = 8 * 2 ** 20;

export class CountsWriter {
  /** Only if the node gossips. Those counts are not in the store. */
  #gossip: SavedLines | undefined;
  readonly #store: SavedStore;
  readonly #options: AppenderOptions;
  readonly #appender: PageAppender;
  /** The remaining pages of the changes and of the snapshot that are being written. They outlast a failed write. */
  #changes: Pages | undefined;
  #snapshot: Pages | undefined;
  /** The snapshot that began last: the generation of its database, the id of the row before it, and its size so far. */
  #lastSnapshot: { readonly generation?: number; readonly afterId: number; bytes: number } = {
    afterId: 0,
    bytes: 0,
  };
  /** The size of the changes since that snapshot began. */
  #changedBytes = 0;
  /** All changes before this time are saved. */
  #savedMs = 0;

  constructor(store: SavedStore, options: AppenderOptions) {
    this.#store = store;
    this.#options = options;
    this.#appender = new PageAppender(options);
  }

  /** True at the start, and after the file was deleted or replaced. Either needs a snapshot. */
  get #isDatabaseNew(): boolean {
    return this.#lastSnapshot.generation !== this.#options.database.generation;
  }

  /** Continues after the last row that was loaded. Unreadable rows behind it must not override the new ones. */
  continueAfter(lastId: number, isDamaged: boolean): void {
    this.#appender.continueAfter(lastId);
    if (isDamaged) this.#appender.add(["DELETE FROM counts WHERE id > ?", lastId]);
  }

  addGossip(lines: SavedLines): void {
    this.#gossip = lines;
  }

  /** Saves the changes so far, and a snapshot if one is due. Calls must not overlap. */
  async write(): Promise<void> {
    const { timers } = this.#options;

    // If the last write has failed, repeat it before making new pages. Those would pile up while the disk is full.
    if (this.#appender.hasUnwritten) await this.#appender.flush();

    // A snapshot may take many seconds. The changes take turns with it, so a crash still loses only the last second.
    do {
      this.#beginSnapshotIfDue();
      await this.#writeChanges();

      const endMs = timers.now() + SAVE_EVERY_MS / 2;
      while (this.#snapshot && timers.now() < endMs) await this.#writeSnapshotSlice(this.#snapshot);
    } while (this.#snapshot || this.#isDatabaseNew);
  }

  #beginSnapshotIfDue(): void {
    const { generation } = this.#options.database;
    const hasDoubled = this.#changedBytes > this.#lastSnapshot.bytes + MIN_GROWTH_BYTES;
    const isDue = hasDoubled || this.#store.needsSnapshot || this.#gossip?.needsSnapshot;

    // A new database lacks the first pages of a running snapshot, so that one starts again.
    const mustBegin = this.#isDatabaseNew || (isDue && this.#snapshot === undefined);
    if (!mustBegin) return;

    this.#snapshot = this.#pages("snapshot");
    this.#lastSnapshot = { generation, afterId: this.#appender.lastId, bytes: 0 };
    this.#changedBytes = 0;
  }

  async #writeChanges(): Promise<void> {
    const { timers } = this.#options;
    const startMs = timers.now();
    this.#changes ??= this.#pages("changes");

    while (this.#changes) {
      const factor = timers.now() - this.#savedMs < LATE_MS ? 1 : LATE_FACTOR;
      const { isDone, bytes } = this.#appender.addSlice(this.#changes, factor);
      this.#changedBytes += bytes;
      if (isDone) this.#changes = undefined;
      await this.#appender.flush();
    }

    this.#savedMs = startMs;
  }

  async #writeSnapshotSlice(snapshot: Pages): Promise<void> {
    const { isDone, bytes } = this.#appender.addSlice(snapshot);
    this.#lastSnapshot.bytes += bytes;

    if (isDone) {
      // A snapshot leaves some changed keys to the changes. Save those before the older rows are deleted.
      await this.#writeChanges();
      this.#appender.add(["DELETE FROM counts WHERE id <= ?", this.#lastSnapshot.afterId]);
      this.#snapshot = undefined;
    }
    await this.#appender.flush();
  }

  *#pages(kind: "snapshot" | "changes"): Pages {
    yield* this.#store[kind]();
    for (const line of this.#gossip?.[kind]() ?? []) yield GOSSIP + line;
  }
}
