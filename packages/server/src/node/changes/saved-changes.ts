// The log of changes in the database. A row has a page of changes, a line of JSON each. The head names the rows that
// count, so a large write can take many ticks of the event loop, and still be atomic.

import { crc32 } from "node:zlib";
import { messageOf } from "tidegate/internal/platform";
import { type Change, ChangeLog, DAMAGED, PAGE_BYTES, parseChange } from "tidegate-control";
import { type Database, remedyFor, setMeta } from "../database/database.ts";

const FORMAT = 2;
const SELECT = `SELECT 0 AS id, value AS page FROM meta WHERE name = 'changes'
  UNION ALL SELECT id, page FROM changes ORDER BY id`;

interface Row {
  readonly id: number;
  readonly page: string;
}

/** The ids of the rows that count, and the CRC-32 of their pages. */
interface Rows {
  first: number;
  last: number;
  checksum: number;
}

export class SavedChanges {
  readonly #database: Database;
  #rows: Rows = { first: 1, last: 0, checksum: 0 };
  /** The log's list at the last save. The rows have its first `#count` changes. */
  #changes: readonly Change[] = [];
  #count = 0;
  #head = "";
  #generation = 0;

  constructor(database: Database) {
    this.#database = database;
  }

  /**
   * Returns the log, with the changes of replicas in the same folder; undefined if there is none.
   * @throws TidegateError INVALID_OPTION if it cannot be read.
   */
  async read(): Promise<ChangeLog | undefined> {
    const database = this.#database;
    const own = await database
      .read<Row>(SELECT)
      .then(parseRows)
      .catch((cause) => Promise.reject(database.unreadable(cause)));
    const logs = own ? [own.log] : [];
    if (own) this.#saved(own.log, own.rows, own.log.changes.length);
    for (const path of database.others) {
      const other = await database
        .peek<Row>(path, SELECT)
        .then(parseRows)
        .catch(() => undefined);
      if (other) logs.push(other.log);
    }
    // The latest compaction goes first, so that an older log cannot bring dropped changes back.
    const [log, ...rest] = logs.sort((a, b) => b.compactedAt.localeCompare(a.compactedAt));
    for (const change of rest.flatMap(({ changes }) => changes))
      if (log!.lacks(change)) log!.add(change);
    return log;
  }

  /**
   * Writes the log, and the changes that it is about to get. Call it once at a time.
   * @throws Error with a remedy.
   */
  async save(log: ChangeLog, coming: readonly Change[] = []): Promise<void> {
    if (this.#head === "" && log.changes.length + coming.length === 0) return;
    try {
      do await this.#write(log, coming);
      while (this.#generation !== this.#database.generation);
    } catch (cause) {
      const remedy = remedyFor(cause);
      throw new Error(`${this.#database.path} cannot be written (${messageOf(cause)}); ${remedy}`, {
        cause,
      });
    }
  }

  async #write(log: ChangeLog, coming: readonly Change[]): Promise<void> {
    const database = this.#database;
    const { generation } = database;
    const appends = log.changes === this.#changes && generation === this.#generation;
    const added = [...log.changes.slice(appends ? this.#count : 0), ...coming];
    if (appends && added.length === 0 && JSON.stringify(headOf(log)) === this.#head)
      return database.write();
    const { last } = this.#rows;
    const rows = appends ? { ...this.#rows } : { first: last + 1, last, checksum: 0 };
    let page = "";
    for (const [index, change] of added.entries()) {
      page += `${JSON.stringify(change)}\n`;
      if (page.length < PAGE_BYTES && index < added.length - 1) continue;
      rows.last += 1;
      rows.checksum = crc32(page, rows.checksum);
      await database.write(["REPLACE INTO changes VALUES (?, ?)", rows.last, page]);
      page = "";
    }
    if (generation !== database.generation) return;
    await database.writeDurably(setMeta("changes", { format: FORMAT, ...headOf(log), ...rows }), [
      "DELETE FROM changes WHERE id < ? OR id > ?",
      rows.first,
      rows.last,
    ]);
    this.#generation = generation;
    this.#saved(log, rows, log.changes.length + coming.length);
  }

  #saved(log: ChangeLog, rows: Rows, count: number): void {
    this.#rows = rows;
    this.#head = JSON.stringify(headOf(log));
    this.#changes = log.changes;
    this.#count = count;
  }
}

const headOf = ({ secret, compactedAt, home }: ChangeLog) => ({ secret, compactedAt, home });

function parseRows([head, ...rows]: readonly Row[]) {
  if (head?.id !== 0) return undefined;
  try {
    const stated = JSON.parse(head.page);
    const { format, secret, compactedAt, home, first, last } = stated;
    const pages = rows.filter(({ id }) => id >= first && id <= last);
    const checksum = pages.reduce((sum, { page }) => crc32(page, sum), 0);
    // The first versions of this format wrote no checksum.
    const isIntact =
      pages.length === last - first + 1 && checksum === (stated.checksum ?? checksum);
    if (format === FORMAT && isIntact) {
      const log = new ChangeLog(secret);
      for (const line of pages.flatMap(({ page }) => page.trimEnd().split("\n"))) {
        const change = parseChange(line);
        if (log.lacks(change)) log.add(change);
      }
      return { log: Object.assign(log, { compactedAt, home }), rows: { first, last, checksum } };
    }
  } catch {
    // Its message could show the secret.
  }
  throw new Error(DAMAGED);
}
