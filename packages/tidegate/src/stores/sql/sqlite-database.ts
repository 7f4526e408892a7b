// Transactions in SQLite. It has one writer at a time. Its own timeout would block the event loop, so a timer waits
// while the file is busy.

import { statSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { messageOf } from "../../platform/message-of.ts";
import type { Clock } from "../../ports/clock.ts";
import { systemTimer } from "../../runtime/system.ts";
import {
  READ_ROW,
  REMOVE_ROW,
  REPLACE_ROW,
  SQLITE_TABLE,
  SWEEP_ROWS,
  UPDATE_ROW,
} from "../rows/sqlite-statements.ts";
import type { RowDatabase, RowTransaction } from "./row-database.ts";
import { COUNTS_FILE, SqliteFiles } from "./sqlite-files.ts";

/** The write-ahead log begins anew at this size. Every 16th transaction that writes reads the size. */
const LOG_BYTES = 4_000_000;
const WRITES_PER_READING = 16;

/** With NORMAL, a commit outlasts a crash of the process. A loss of power may undo the last ones. */
const SET_UP = `
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = NORMAL;
  PRAGMA wal_autocheckpoint = 0;
  PRAGMA journal_size_limit = ${LOG_BYTES};
  ${SQLITE_TABLE}`;

/** Shortest time between two checks for deleted files. A new process needs longer to create them again. */
const INSPECT_US = 1_000;

const REMEDIES: readonly (readonly [RegExp, string])[] = [
  [/^ENOSPC|disk is full|disk I\/O/, "check that the disk is local and has free space"],
  [/not a database|malformed/, `delete ${COUNTS_FILE}* in the directory, which resets all counts`],
  [
    /^E[A-Z]+:|readonly|unable to open/,
    "let this process write to the directory and its files, or choose another directory",
  ],
];

export class SqliteDatabase implements RowDatabase {
  readonly name = "SQLite";
  readonly timeoutMs = 250;
  readonly #files: SqliteFiles | undefined;
  readonly #clock: Clock;
  #database: DatabaseSync | undefined;
  #statements: ReturnType<typeof prepare> | undefined;
  #writes = 0;
  #inspectedAt = 0;

  /** @param directory is created on first use. Tests pass ":memory:". */
  constructor(directory: string, clock: Clock) {
    this.#files = directory === ":memory:" ? undefined : new SqliteFiles(directory);
    this.#clock = clock;
  }

  /**
   * Returns a promise only if the file is busy. If other processes commit meanwhile, that is overload, and all rows are
   * skipped. If none does, the holder of the lock is stuck, and the wait ends as an outage.
   * @param version of the file when it was last found busy.
   */
  transact(transaction: RowTransaction, version?: unknown): Promise<void> | undefined {
    try {
      if (transaction.isOver) return undefined;
      const database = this.#connect();
      this.#statements ??= prepare(database);
      const sql = this.#statements;
      const { locked } = transaction;
      if (locked.length > 0 && tryToLock(sql)) return this.#run(transaction);
      if (locked.length > 0) {
        const latest = sql.version.get()!.data_version;
        if (latest === (version ?? latest)) return this.#retry(transaction, latest);
      }
      sql.beginReading.run();
      return this.#run(transaction, new Set(locked));
    } catch (error) {
      if (this.#database?.isTransaction) this.#database.exec("ROLLBACK");
      if (!isBusy(error)) {
        // A new connection creates a dropped table, and can write to a file that was read-only.
        if (this.#files !== undefined) this.close();
        throw withRemedy(error);
      }
      return this.#retry(transaction, version);
    }
  }

  async #retry(transaction: RowTransaction, version: unknown): Promise<void> {
    await new Promise<void>((resolve) => systemTimer.after(1, resolve));
    await this.transact(transaction, version);
  }

  /** Completes a transaction that has begun. */
  #run({ names, work }: RowTransaction, skipped?: ReadonlySet<string>): undefined {
    const sql = this.#statements!;
    const stored = new Map<string, string>();
    for (const name of names) {
      const row = sql.read.get(name);
      if (row !== undefined) stored.set(name, row.state as string);
    }
    const now = this.#clock.now();
    const { changes, sweep } = work(stored, now, skipped);
    for (const { name, text, expires } of changes) {
      if (text === "") sql.remove.run(name);
      else if (!stored.has(name) || sql.update.run(text, name, expires).changes === 0)
        sql.replace.run(name, text, expires);
    }
    if (sweep > 0) sql.sweep.run(now / 1_000_000, sweep);
    sql.commit.run();
    if (changes.length > 0 && this.#writes++ % WRITES_PER_READING === 0)
      restartLog(this.#database!);
  }

  #connect(): DatabaseSync {
    if (this.#database !== undefined && !this.#haveFilesMoved()) return this.#database;
    const database = this.#files?.open(SET_UP, this.#database) ?? new DatabaseSync(":memory:");
    if (this.#files === undefined) database.exec(SET_UP);
    this.close();
    this.#database = database;
    return database;
  }

  #haveFilesMoved(): boolean {
    const now = this.#clock.now();
    if (Math.abs(now - this.#inspectedAt) < INSPECT_US) return false;
    if (this.#files?.haveMoved()) return true;
    this.#inspectedAt = now;
    return false;
  }

  close(): void {
    this.#database?.close();
    this.#database = undefined;
    this.#statements = undefined;
  }
}

/**
 * SQLite's own checkpoints let other processes write meanwhile, and then cannot restart the log. With four busy
 * processes, it grew by 10 MB a second. This one keeps them out.
 */
function restartLog(database: DatabaseSync): void {
  try {
    if (statSync(`${database.location()}-wal`).size > LOG_BYTES)
      database.exec("PRAGMA wal_checkpoint(RESTART)");
  } catch {
    // The transaction is committed, so it must not fail. If the disk is full, a later one does.
  }
}

/** Begins a transaction that writes. Returns false if the file is busy. */
function tryToLock({ beginWriting }: ReturnType<typeof prepare>): boolean {
  try {
    beginWriting.run();
    return true;
  } catch (error) {
    if (isBusy(error)) return false;
    throw error;
  }
}

/** By SQLite's message for SQLITE_BUSY, because in Deno the errors of exec() have no `errcode`. */
function isBusy(error: unknown): boolean {
  return messageOf(error).includes("database is locked");
}

function withRemedy(cause: unknown): unknown {
  const reason = messageOf(cause);
  const remedy = REMEDIES.find(([pattern]) => pattern.test(reason))?.[1];
  return remedy === undefined ? cause : new Error(`${reason}; ${remedy}`, { cause });
}

function prepare(database: DatabaseSync) {
  return {
    beginWriting: database.prepare("BEGIN IMMEDIATE"),
    beginReading: database.prepare("BEGIN"),
    version: database.prepare("PRAGMA data_version"),
    commit: database.prepare("COMMIT"),
    read: database.prepare(READ_ROW),
    update: database.prepare(UPDATE_ROW),
    replace: database.prepare(REPLACE_ROW),
    remove: database.prepare(REMOVE_ROW),
    sweep: database.prepare(SWEEP_ROWS),
  };
}
