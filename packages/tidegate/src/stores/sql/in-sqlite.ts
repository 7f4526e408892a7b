// Transactions in SQLite. It has one writer at a time. Its own timeout would block the event loop, so a timer waits
// while the file is busy.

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

/** With NORMAL, a commit outlasts a crash of the process. A loss of power may undo the last ones. */
const SET_UP = `
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = NORMAL;
  ${SQLITE_TABLE}`;

const SQLITE_BUSY = 5;

export class InSqlite implements RowDatabase {
  readonly name = "SQLite";
  readonly deadlineMs = 250;
  readonly #file: string;
  readonly #clock: Clock;
  #database: DatabaseSync | undefined;
  #statements: ReturnType<typeof prepare> | undefined;

  constructor(file: string, clock: Clock) {
    this.#file = file;
    this.#clock = clock;
    this.#database = new DatabaseSync(file);
  }

  async transact(transaction: RowTransaction): Promise<void> {
    while (!transaction.isOver) {
      try {
        return this.#run(transaction);
      } catch (error) {
        if (this.#database?.isTransaction) this.#database.exec("ROLLBACK");
        if (((error as { errcode: number }).errcode & 255) !== SQLITE_BUSY) throw error;
      }
      await new Promise<void>((resolve) => systemTimer.after(1, resolve));
    }
  }

  #run({ names, locked, work }: RowTransaction): void {
    this.#database ??= new DatabaseSync(this.#file);
    this.#statements ??= prepare(this.#database);
    const sql = this.#statements;
    (locked.length > 0 ? sql.beginWriting : sql.beginReading).run();
    const texts = new Map<string, string>();
    for (const name of names) {
      const row = sql.read.get(name);
      if (row !== undefined) texts.set(name, row.state as string);
    }
    const now = this.#clock.now();
    const { changes, sweep } = work(texts, now);
    for (const { name, text, expires } of changes) {
      if (text === "") sql.remove.run(name);
      else if (!texts.has(name) || sql.update.run(text, name, expires).changes === 0)
        sql.replace.run(name, text, expires);
    }
    if (sweep > 0) sql.sweep.run(now / 1_000_000, sweep);
    sql.commit.run();
  }

  close(): void {
    this.#database?.close();
    [this.#database, this.#statements] = [undefined, undefined];
  }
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
