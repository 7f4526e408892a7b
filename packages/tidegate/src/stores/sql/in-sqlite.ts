// Transactions in SQLite. It has one writer at a time. Its own timeout would block the event loop, so a timer waits
// while the file is busy.

import { statSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import type { Clock } from "../../ports/clock.ts";
import { systemTimer } from "../../runtime/system.ts";
import type { RowDatabase, RowTransaction } from "./sql-store.ts";
import {
  READ_ROW,
  REMOVE_ROW,
  REPLACE_ROW,
  SQLITE_TABLE,
  SWEEP_ROWS,
  UPDATE_ROW,
} from "./sqlite-statements.ts";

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

const SQLITE_BUSY = 5;
/** SQLITE_READONLY, SQLITE_CANTOPEN and SQLITE_NOTADB. Unlike a busy file or a full disk, they do not pass. */
const WRONG_FILE = [8, 14, 26];

export class InSqlite implements RowDatabase {
  readonly name = "SQLite";
  readonly timeoutMs = 250;
  readonly #file: string;
  readonly #clock: Clock;
  #database: DatabaseSync | undefined;
  #statements: ReturnType<typeof prepare> | undefined;
  #writes = 0;

  /** @throws if the file is no database, or this process cannot write to it. */
  constructor(file: string, clock: Clock) {
    this.#file = file;
    this.#clock = clock;
    const database = new DatabaseSync(file);
    try {
      database.exec(`${SET_UP}; DELETE FROM tidegate_counts WHERE false`);
    } catch (error) {
      if (WRONG_FILE.includes(codeOf(error))) throw error;
    } finally {
      database.close();
    }
  }

  /** Returns a promise only if the file is busy. */
  transact(transaction: RowTransaction): Promise<void> | undefined {
    try {
      if (!transaction.isOver) this.#run(transaction);
      return undefined;
    } catch (error) {
      if (this.#database?.isTransaction) this.#database.exec("ROLLBACK");
      if (codeOf(error) !== SQLITE_BUSY) throw error;
      const pause = new Promise<void>((resolve) => systemTimer.after(1, resolve));
      return pause.then(() => this.transact(transaction));
    }
  }

  #run({ names, locked, work }: RowTransaction): void {
    this.#database ??= new DatabaseSync(this.#file);
    this.#statements ??= prepare(this.#database);
    const sql = this.#statements;
    (locked.length > 0 ? sql.beginWriting : sql.beginReading).run();
    const stored = new Map<string, string>();
    for (const name of names) {
      const row = sql.read.get(name);
      if (row !== undefined) stored.set(name, row.state as string);
    }
    const now = this.#clock.now();
    const { changes, sweep } = work(stored, now);
    for (const { name, text, expires } of changes) {
      if (text === "") sql.remove.run(name);
      else if (!stored.has(name) || sql.update.run(text, name, expires).changes === 0)
        sql.replace.run(name, text, expires);
    }
    if (sweep > 0) sql.sweep.run(now / 1_000_000, sweep);
    sql.commit.run();
    if (changes.length > 0 && this.#writes++ % WRITES_PER_READING === 0) restartLog(this.#database);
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

/** Returns SQLite's primary result code. */
function codeOf(error: unknown): number {
  return (error as { errcode: number }).errcode & 255;
}

function prepare(database: DatabaseSync) {
  database.exec(SET_UP);
  return {
    beginWriting: database.prepare("BEGIN IMMEDIATE"),
    beginReading: database.prepare("BEGIN"),
    commit: database.prepare("COMMIT"),
    read: database.prepare(READ_ROW),
    update: database.prepare(UPDATE_ROW),
    replace: database.prepare(REPLACE_ROW),
    remove: database.prepare(REMOVE_ROW),
    sweep: database.prepare(SWEEP_ROWS),
  };
}
