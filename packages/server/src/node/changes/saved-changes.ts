// Keeps the log of run-time changes, such as overrides and grants, in the node's SQLite database.
//
// Each row of the table `changes` holds a page of changes, as JSON Lines. A head record in `meta` names the range of
// rows that is valid. We write the pages first and commit them by replacing the head, so a large save can yield to the
// event loop between pages and still be atomic.

import { crc32 } from "node:zlib";
import { messageOf } from "tidegate/internal/platform";
import {
  type Change,
  ChangeLog,
  DAMAGED,
  Delivery,
  HeapBudget,
  PAGE_BYTES,
  parseChange,
  toJson,
} from "tidegate-control";
import { type Database, remedyFor, type Statement, setMeta } from "../database/database.ts";
import {
  requireRoomToApply,
  requireRoomToRead,
  type SavedSize,
  SELECT_SIZE,
} from "./saved-size.ts";

const FORMAT = 2;
const HEAD_ID = 0;

/** A replica may be writing while we read. A single statement sees the head and the pages in one snapshot. */
const SELECT_HEAD_AND_PAGES = `SELECT ${HEAD_ID} AS id, value AS page FROM meta WHERE name = 'changes'
  UNION ALL SELECT id, page FROM changes ORDER BY id`;

interface Row {
  readonly id: number;
  readonly page: string;
}

/** The rows from the id `first` to `last` inclusive, and the CRC-32 of their pages. */
interface RowRange {
  readonly first: number;
  readonly last: number;
  readonly checksum: number;
}

interface StoredLog {
  readonly log: ChangeLog;
  readonly range: RowRange;
}

/** What the database held after the last read or save. The next save compares the log with it. */
interface Checkpoint {
  readonly range: RowRange;
  readonly metadataJson: string;
  /** The log's own array, and no copy. See hasOnlyGrown(). */
  readonly changes: readonly Change[];
  readonly savedCount: number;
}

export class SavedChanges {
  readonly #database: Database;
  readonly #keepsSecret: boolean;
  #checkpoint: Checkpoint | undefined;
  /**
   * The generation of the database that has our rows. If its file is deleted, replaced or damaged, the database starts
   * again empty with a higher generation, and we must write the whole log again.
   */
  #savedGeneration = 0;

  /** @param options.keepsSecret whether to save a log without changes too, because no Redis has its secret. */
  constructor(database: Database, { keepsSecret = false } = {}) {
    this.#database = database;
    this.#keepsSecret = keepsSecret;
  }

  /**
   * Returns this node's log, merged with those of the replicas in the same folder. Undefined if none has a log.
   * @throws TidegateError INVALID_OPTION if this node's own log cannot be read, or the heap is too small.
   */
  async read(heap = new HeapBudget()): Promise<ChangeLog | undefined> {
    const database = this.#database;

    // If a file is damaged, its size is unknown. Reading it then finds the damage.
    const [ownSize] = await database.read<SavedSize>(SELECT_SIZE).catch(() => []);
    requireRoomToRead(heap, { path: database.path, size: ownSize, heldBytes: 0 });
    const own = await this.#readOwn();
    if (own !== undefined) {
      this.#checkpoint = createCheckpoint(own.log, own.range, own.log.changes.length);
    }

    // Each replica has its own copy of most changes. Merging them one by one frees those copies.
    let merged = own?.log;
    for (const path of database.others) {
      const [size] = await database.peek<SavedSize>(path, SELECT_SIZE).catch(() => []);
      requireRoomToRead(heap, { path, size, heldBytes: merged?.entryBytes ?? 0 });
      const replica = await this.#readReplica(path);
      if (replica !== undefined) merged = mergeLogs(merged, replica.log);
    }

    if (merged !== undefined) requireRoomToApply(heap, database.path, merged.heapBytes);
    return merged;
  }

  /**
   * Saves the log durably. Calls must not overlap.
   * @param pending changes to write ahead. The caller must add them to the log once they are saved.
   * @throws Error whose message includes a remedy.
   */
  async save(log: ChangeLog, pending: readonly Change[] = []): Promise<void> {
    const isEmpty = log.changes.length === 0 && pending.length === 0;
    if (isEmpty && this.#checkpoint === undefined) {
      // The ids of denials are encrypted with the secret. A disk that fails loses no change here, and is tried again.
      if (this.#keepsSecret) await this.#write(log, pending).catch(() => undefined);
      return;
    }

    try {
      // An attempt during which the file is lost leaves #savedGeneration behind, so another one follows.
      do {
        await this.#write(log, pending);
      } while (this.#wasFileLostSince(this.#savedGeneration));
    } catch (cause) {
      const message = `${this.#database.path} cannot be written (${messageOf(cause)}); ${remedyFor(cause)}`;
      throw new Error(message, { cause });
    }
  }

  async #readOwn(): Promise<StoredLog | undefined> {
    try {
      return parseRows(await this.#database.read<Row>(SELECT_HEAD_AND_PAGES));
    } catch (cause) {
      throw this.#database.unreadable(cause);
    }
  }

  async #readReplica(path: string): Promise<StoredLog | undefined> {
    try {
      return parseRows(await this.#database.peek<Row>(path, SELECT_HEAD_AND_PAGES));
    } catch {
      // Another replica's damaged file must not keep this node from starting.
      return undefined;
    }
  }

  /** Makes one attempt to save. It appends if it can, and otherwise rewrites the log. */
  async #write(log: ChangeLog, pending: readonly Change[]): Promise<void> {
    const generationAtStart = this.#database.generation;
    const checkpoint = this.#checkpoint;
    const canAppend =
      hasOnlyGrown(log, checkpoint) && !this.#wasFileLostSince(this.#savedGeneration);
    const savedCount = canAppend ? checkpoint.savedCount : 0;
    const unsaved = [...log.changes.slice(savedCount), ...pending];

    const isUpToDate =
      canAppend &&
      unsaved.length === 0 &&
      checkpoint.metadataJson === JSON.stringify(metadataOf(log));
    if (isUpToDate) {
      // The file may have been lost since the last save. An empty write makes the database check.
      await this.#database.write();
      return;
    }

    // The old rows must stay valid until the commit, so a rewrite starts after them.
    const start = canAppend ? checkpoint.range : emptyRangeAfter(checkpoint?.range.last ?? HEAD_ID);
    const range = await this.#appendPages(start, unsaved);
    if (this.#wasFileLostSince(generationAtStart)) {
      // Some pages may have gone with the old file. Commit nothing, and let save() try again.
      return;
    }

    await this.#commit(log, range);
    this.#savedGeneration = generationAtStart;
    this.#checkpoint = createCheckpoint(log, range, log.changes.length + pending.length);
  }

  /** Returns the range, extended by the new rows. */
  async #appendPages(range: RowRange, changes: readonly Change[]): Promise<RowRange> {
    let { last, checksum } = range;
    for (const page of toPages(changes)) {
      last += 1;
      checksum = crc32(page, checksum);
      await this.#database.write(["REPLACE INTO changes VALUES (?, ?)", last, page]);
    }
    return { first: range.first, last, checksum };
  }

  #commit(log: ChangeLog, range: RowRange): Promise<void> {
    const replaceHead = setMeta("changes", { format: FORMAT, ...metadataOf(log), ...range });
    const deleteOtherRows: Statement = [
      "DELETE FROM changes WHERE id < ? OR id > ?",
      range.first,
      range.last,
    ];
    return this.#database.writeDurably(replaceHead, deleteOtherRows);
  }

  #wasFileLostSince(generation: number): boolean {
    return this.#database.generation !== generation;
  }
}

/** A log that has dropped changes has a new array, so the same array means that it has only appended. */
function hasOnlyGrown(
  log: ChangeLog,
  checkpoint: Checkpoint | undefined,
): checkpoint is Checkpoint {
  return checkpoint?.changes === log.changes;
}

function metadataOf({ secret, compactedAt, home, delivery }: ChangeLog) {
  return { secret, compactedAt, home, delivery };
}

function createCheckpoint(log: ChangeLog, range: RowRange, savedCount: number): Checkpoint {
  return { range, metadataJson: JSON.stringify(metadataOf(log)), changes: log.changes, savedCount };
}

function emptyRangeAfter(id: number): RowRange {
  return { first: id + 1, last: id, checksum: 0 };
}

/** Serialises one page at a time, so that a long log does not block the event loop. */
function* toPages(changes: readonly Change[]): Generator<string> {
  let page = "";
  for (const change of changes) {
    page += `${toJson(change)}\n`;
    if (page.length >= PAGE_BYTES) {
      yield page;
      page = "";
    }
  }

  if (page !== "") {
    yield page;
  }
}

/** A stale log may hold changes that another has compacted away. The most recently compacted log rejects those. */
function mergeLogs(first: ChangeLog | undefined, second: ChangeLog): ChangeLog {
  if (first === undefined) {
    return second;
  }

  const [latest, other] =
    second.compactedAt > first.compactedAt ? [second, first] : [first, second];
  addMissing(latest, other.changes);
  return latest;
}

function addMissing(log: ChangeLog, changes: readonly Change[]): void {
  for (const change of changes) {
    if (log.lacks(change)) {
      log.add(change);
    }
  }
}

/**
 * Returns undefined if no log was ever committed.
 * @throws Error if the log is damaged, or in another format.
 */
function parseRows([head, ...rows]: readonly Row[]): StoredLog | undefined {
  if (head?.id !== HEAD_ID) {
    return undefined;
  }

  try {
    return parseLog(head.page, rows);
  } catch {
    // A JSON error may quote its input, and the head contains the log's secret. So the cause is left out.
    throw new Error(DAMAGED);
  }
}

function parseLog(headJson: string, rows: readonly Row[]): StoredLog {
  const head = JSON.parse(headJson);
  const { first, last } = head;
  const pages = rows.filter(({ id }) => id >= first && id <= last).map(({ page }) => page);
  const checksum = pages.reduce((sum, page) => crc32(page, sum), 0);

  const hasAllPages = pages.length === last - first + 1;
  if (head.format !== FORMAT || !hasAllPages || checksum !== head.checksum) {
    throw new Error(DAMAGED);
  }

  const log = new ChangeLog(head.secret);
  const lines = pages.flatMap((page) => page.trimEnd().split("\n"));
  addMissing(log, lines.map(parseChange));

  // A log rejects changes older than its compaction, even those that are still in force. So the cutoff is set last.
  log.compactedAt = head.compactedAt;
  log.home = head.home;
  // Version 0.1 does not save this field. Its changes count as delivered, so that no deleted one returns.
  log.delivery = new Delivery(head.delivery ?? { sharedAt: log.lastAt });
  return { log, range: { first, last, checksum } };
}
