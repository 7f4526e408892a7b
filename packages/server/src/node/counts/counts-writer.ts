// Decides which counts to save. A later row overrides an earlier one, so each save appends only the changed keys. Once
// these rows take more room than all keys would, a snapshot of all is appended, and the rows before it are deleted.
//
// A snapshot may take many seconds. The changes take turns with it, so that a crash still loses only the last second:
//
//   changes, 250 ms of the snapshot, changes, 250 ms of the snapshot, ..., its end, changes, delete the older rows
//
// Rows are called pages. They are made in short slices of time, and requests run while each slice is written.

import type { SavedLines, SavedStore } from "tidegate/internal/service";
import { type AppenderOptions, PageAppender, type Pages, type Slice } from "./page-appender.ts";
import { GOSSIP } from "./read-counts.ts";

/** Half of the second that a crash may lose. The other half is for the write. */
export const SAVE_EVERY_MS = 500;
/** A snapshot gives way to the changes after this time. */
const SNAPSHOT_TURN_MS = SAVE_EVERY_MS / 2;
/** Saving is late once the oldest unsaved change may be this old. */
const LATE_MS = 700;
/** A late save catches up with slices that are this many times longer. */
const LATE_FACTOR = 6;
/** Spares small stores a snapshot every few seconds. */
const MIN_GROWTH_BYTES = 8 * 2 ** 20;

interface Snapshot {
  /** The generation of the database. It rises when the file is deleted or replaced, and all rows are gone. */
  readonly generation: number;
  /** The rows up to this id are older than the snapshot. */
  readonly afterId: number;
  /** The pages that remain to be written. */
  readonly pages: Pages;
  bytes: number;
  isComplete: boolean;
}

export class CountsWriter {
  /** Only if the node gossips. Those counts are not in the store. */
  #gossip: SavedLines | undefined;
  readonly #store: SavedStore;
  readonly #options: AppenderOptions;
  readonly #appender: PageAppender;
  /** The remaining pages of the changes, if a write has failed midway. */
  #unfinishedChanges: Pages | undefined;
  /** The snapshot that began last. */
  #snapshot: Snapshot | undefined;
  /** The size of the changes since that snapshot began. */
  #bytesSinceSnapshot = 0;
  /** All changes before this time are saved. */
  #savedUntilMs = 0;
  /** The store's `changeCount` when the latest pages of changes began, and when the last saved ones did. */
  #begunCount = 0;
  #savedCount = 0;

  constructor(store: SavedStore, options: AppenderOptions) {
    this.#store = store;
    this.#options = options;
    this.#appender = new PageAppender(options);
  }

  /** Continues after the last row that was loaded. Unreadable rows behind it must not override the new ones. */
  continueAfter(lastId: number, isDamaged: boolean): void {
    this.#appender.continueAfter(lastId);
    if (isDamaged) this.#appender.add(["DELETE FROM counts WHERE id > ?", lastId]);
  }

  /** The number of allowed requests and other changes that may not be saved. Undefined if the node gossips. */
  get unsavedChanges(): number | undefined {
    return this.#gossip === undefined ? this.#store.changeCount - this.#savedCount : undefined;
  }

  addGossip(lines: SavedLines): void {
    this.#gossip = lines;
  }

  /** Saves the changes so far, and a snapshot if one is due. Calls must not overlap. */
  async write(): Promise<void> {
    // If the last write has failed, repeat it before making new pages. Those would pile up while the disk is full.
    if (this.#appender.hasUnwritten) await this.#appender.flush();

    let snapshot: Snapshot;
    do {
      snapshot = this.#beginSnapshotIfDue();
      await this.#writeChanges();
      await this.#continueSnapshot(snapshot);
    } while (!snapshot.isComplete || this.#isLost(snapshot));
  }

  /** Returns the latest snapshot, which is usually an old and complete one. */
  #beginSnapshotIfDue(): Snapshot {
    const last = this.#snapshot;
    if (last !== undefined && !this.#isLost(last) && !this.#isOutdated(last)) return last;

    this.#bytesSinceSnapshot = 0;
    this.#snapshot = {
      generation: this.#options.database.generation,
      afterId: this.#appender.lastId,
      pages: this.#pages("snapshot"),
      bytes: 0,
      isComplete: false,
    };
    return this.#snapshot;
  }

  /** Whether the database was deleted or replaced since the snapshot began. */
  #isLost({ generation }: Snapshot): boolean {
    return generation !== this.#options.database.generation;
  }

  #isOutdated({ isComplete, bytes }: Snapshot): boolean {
    if (!isComplete) return false;

    const hasDoubled = this.#bytesSinceSnapshot > bytes + MIN_GROWTH_BYTES;
    return hasDoubled || this.#store.needsSnapshot || this.#gossip?.needsSnapshot === true;
  }

  /** Writes the keys that have changed since the last call. If that call failed, it only finishes its pages. */
  async #writeChanges(): Promise<void> {
    const { timers } = this.#options;
    const startMs = timers.now();
    if (this.#unfinishedChanges === undefined) this.#begunCount = this.#store.changeCount;
    const pages = this.#unfinishedChanges ?? this.#pages("changes");

    let slice: Slice;
    do {
      const isLate = timers.now() - this.#savedUntilMs >= LATE_MS;
      slice = this.#appender.addSlice(pages, isLate ? LATE_FACTOR : 1);
      this.#bytesSinceSnapshot += slice.bytes;
      this.#unfinishedChanges = slice.isDone ? undefined : pages;
      await this.#appender.flush();
    } while (!slice.isDone);

    this.#savedUntilMs = startMs;
    this.#savedCount = this.#begunCount;
  }

  /** Writes the snapshot for one turn, or until it is complete. */
  async #continueSnapshot(snapshot: Snapshot): Promise<void> {
    const { timers } = this.#options;
    const endMs = timers.now() + SNAPSHOT_TURN_MS;

    while (!snapshot.isComplete && timers.now() < endMs) {
      const { isDone, bytes } = this.#appender.addSlice(snapshot.pages);
      snapshot.bytes += bytes;

      if (isDone) {
        // The snapshot may have skipped keys that were due to be saved as changes. Their only rows are still the older
        // ones, so save them before those are deleted.
        await this.#writeChanges();
        this.#appender.add(["DELETE FROM counts WHERE id <= ?", snapshot.afterId]);
        snapshot.isComplete = true;
      }
      await this.#appender.flush();
    }
  }

  *#pages(kind: "snapshot" | "changes"): Pages {
    yield* this.#store[kind]();
    for (const line of this.#gossip?.[kind]() ?? []) yield GOSSIP + line;
  }
}
