// Decides which counts to save. A later row overrides an earlier one, so each save appends only the changed keys. Once
// these rows take more room than all keys would, a snapshot of all is appended, and the rows before it are deleted.

import type { SavedLines, SavedStore } from "tidegate/internal/service";
import { type AppenderOptions, PageAppender, type Pages } from "./page-appender.ts";
import { GOSSIP } from "./read-counts.ts";

/** Half of the second that a crash may lose. The other half is for the write. */
export const SAVE_EVERY_MS = 500;
/** Changes that may be this old are saved with a multiple of the usual share of a tick. */
const LATE_MS = 700;
const LATE_SHARES = 6;
/** Spares small stores a snapshot every few seconds. */
const MIN_GROWTH_BYTES = 8 * 2 ** 20;

export class CountsWriter {
  /** Only if the node gossips. Those counts are not in the store. */
  gossip: SavedLines | undefined;
  readonly #store: SavedStore;
  readonly #options: AppenderOptions;
  readonly #rows: PageAppender;
  /** The remaining pages of the changes and of the snapshot that are being written. They outlast a failed write. */
  #changes: Pages | undefined;
  #snapshot: Pages | undefined;
  /** The database that has it, the row before it, and its size. */
  #lastSnapshot = { generation: -1, afterId: 0, bytes: 0 };
  /** The size of the changes since that snapshot began. */
  #changedBytes = 0;
  /** All changes before this time are saved. */
  #savedMs = 0;

  constructor(store: SavedStore, options: AppenderOptions) {
    this.#store = store;
    this.#options = options;
    this.#rows = new PageAppender(options);
  }

  /** True at the start, and after the file was deleted or replaced. Either needs a snapshot. */
  get #isDatabaseNew(): boolean {
    return this.#lastSnapshot.generation !== this.#options.database.generation;
  }

  /** Continues after the last row that was loaded. Unreadable rows behind it must not override the new ones. */
  continueAfter(lastId: number, isDamaged: boolean): void {
    this.#rows.lastId = lastId;
    if (isDamaged) this.#rows.unwritten.push(["DELETE FROM counts WHERE id > ?", lastId]);
  }

  /** Saves the changes so far, and a snapshot if one is due. Calls must not overlap. */
  async write(): Promise<void> {
    const { timers } = this.#options;
    // If the last write has failed, repeat it before making new pages. Those would pile up while the disk is full.
    if (this.#rows.unwritten.length > 0) await this.#rows.flush();
    // A snapshot may take many seconds. The changes take turns with it, so a crash still loses only the last second.
    do {
      this.#beginSnapshotIfDue();
      await this.#writeChanges();
      const endMs = timers.now() + SAVE_EVERY_MS / 2;
      while (this.#snapshot && timers.now() < endMs) await this.#writeSnapshot();
    } while (this.#snapshot || this.#isDatabaseNew);
  }

  #beginSnapshotIfDue(): void {
    const { generation } = this.#options.database;
    const hasDoubled = this.#changedBytes > this.#lastSnapshot.bytes + MIN_GROWTH_BYTES;
    const isDue = hasDoubled || this.#store.needsSnapshot || this.gossip?.needsSnapshot;
    if (!this.#isDatabaseNew && (this.#snapshot || !isDue)) return;
    this.#snapshot = this.#pages("snapshot");
    this.#lastSnapshot = { generation, afterId: this.#rows.lastId, bytes: 0 };
    this.#changedBytes = 0;
  }

  async #writeChanges(): Promise<void> {
    const { timers } = this.#options;
    const startMs = timers.now();
    this.#changes ??= this.#pages("changes");
    while (this.#changes) {
      const shares = timers.now() - this.#savedMs < LATE_MS ? 1 : LATE_SHARES;
      const { isDone, bytes } = this.#rows.addSlice(this.#changes, shares);
      this.#changedBytes += bytes;
      if (isDone) this.#changes = undefined;
      await this.#rows.flush();
    }
    this.#savedMs = startMs;
  }

  async #writeSnapshot(): Promise<void> {
    const { isDone, bytes } = this.#rows.addSlice(this.#snapshot!);
    this.#lastSnapshot.bytes += bytes;
    if (isDone) {
      // A snapshot leaves some changed keys to the changes. Save those before the older rows are deleted.
      await this.#writeChanges();
      this.#rows.unwritten.push(["DELETE FROM counts WHERE id <= ?", this.#lastSnapshot.afterId]);
      this.#snapshot = undefined;
    }
    await this.#rows.flush();
  }

  *#pages(kind: "snapshot" | "changes"): Pages {
    yield* this.#store[kind]();
    for (const line of this.gossip?.[kind]() ?? []) yield GOSSIP + line;
  }
}
