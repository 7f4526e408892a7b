// Reads and writes the SQLite file of a node, in the database's thread.
//
// The connection is opened for reading first, so that a full or read-only disk can still be read. The first write
// reopens it and creates the tables. If the file is then deleted, replaced or damaged, we continue with an empty one
// and raise `generation`. That tells the users of the database to write everything again from memory.

import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { dirname } from "node:path";
import type { DatabaseSync } from "node:sqlite";
import { type LockedFile, lockNew, tryLock } from "./database-files.ts";
import { pathsIn } from "./database-paths.ts";
import { FileWatch } from "./file-watch.ts";
import {
  createPrivateFile,
  FORMAT,
  isDamage,
  openFile,
  openToRead,
  readPragma,
  removeLog,
  setUpForWriting,
} from "./sqlite-file.ts";

export type Statement = readonly [sql: string, ...parameters: (string | number)[]];

/** The state of the file at the start. */
export interface Inspection {
  /** The other databases in its folder. */
  readonly others: readonly string[];
  /** Whether another process has locked it. */
  readonly isInUse: boolean;
  readonly isNew: boolean;
  /** Why its data is incomplete; undefined if there is no sign of that. */
  readonly loss: string | undefined;
}

/**
 * The first read leads from "closed" to "reading", and the first write from either to "writing". Only close(), a failed
 * setup and a new start lead back to "closed".
 */
type ConnectionState =
  | { readonly mode: "closed" }
  | { readonly mode: "reading"; readonly sqlite: DatabaseSync }
  | Writing;

interface Writing {
  readonly mode: "writing";
  readonly sqlite: DatabaseSync;
  readonly watch: FileWatch;
}

export class DatabaseConnection {
  #file: LockedFile;
  #state: ConnectionState = { mode: "closed" };
  /** Without tables, every read is empty. inspect() finds them, or the first write creates them. */
  #hasTables = false;
  #generation = 0;

  constructor(file: LockedFile) {
    this.#file = file;
  }

  get path(): string {
    return this.#file.path;
  }

  get generation(): number {
    return this.#generation;
  }

  /**
   * Checks the file before its first use.
   * @throws Error if it is damaged, or has a newer format.
   */
  inspect({ isInUse }: { isInUse: boolean }): Inspection {
    const { path } = this;
    const others = pathsIn(dirname(path)).filter((other) => other !== path);
    if (!existsSync(path)) return { others, isInUse, isNew: true, loss: undefined };

    // A backup has no write-ahead log. If one lies beside it, a crash has left it, and it would damage the backup.
    const usesLog = isInUse || FileWatch.usesLog(path);
    if (!usesLog) removeLog(this.path);

    const sqlite = this.#connect(openToRead);
    const format = Number(readPragma(sqlite, "user_version"));
    if (format > FORMAT) throw new Error("a newer version of Tidegate wrote it");

    this.#hasTables = format > 0;
    if (!this.#hasTables) {
      const loss = "the database is empty, and has no blocks or overrides either";
      return { others, isInUse, isNew: false, loss };
    }

    // If the index of `meta` had lost a row, the file would seem to have no changes.
    if (readPragma(sqlite, "integrity_check(meta)") !== "ok") throw new Error("it is damaged");

    const isBackup = !usesLog && this.read(["SELECT 1 FROM meta WHERE name = 'open'"]).length > 0;
    const loss = isBackup ? "the database was restored from a backup" : undefined;
    return { others, isInUse, isNew: false, loss };
  }

  read([sql, ...parameters]: Statement): unknown[] {
    if (!this.#hasTables) return [];

    try {
      const statement = this.#connect(openToRead).prepare(sql);
      return statement.all(...parameters);
    } catch (error) {
      // The history reads before it writes, so no write would find this damage.
      if (this.#state.mode === "writing" && isDamage(error)) this.#startAnew(".damaged");
      throw error;
    }
  }

  /** Runs a transaction. Without statements, it only checks that the file is still ours. */
  write(statements: readonly Statement[], { isDurable }: { isDurable: boolean }): void {
    this.#startAnewIfReplaced();
    if (statements.length === 0) return;

    try {
      commit(this.#connectToWrite(), statements, { isDurable });

      // Other services read only the main file, and the write-ahead log may get lost.
      if (isDurable) this.#execIgnoringErrors("PRAGMA wal_checkpoint");
    } catch (error) {
      this.#recoverFromFailedWrite(error);
      throw error;
    }

    this.#startAnewIfReplaced();
  }

  eraseCounts(): void {
    const deletes: Statement[] = [
      ["DELETE FROM counts"],
      ["DELETE FROM meta WHERE name = 'times'"],
    ];
    this.write(deletes, { isDurable: true });

    // Free pages and the write-ahead log still contain the deleted keys.
    this.#connect(openFile).exec(
      "PRAGMA secure_delete = ON; VACUUM; PRAGMA wal_checkpoint(TRUNCATE)",
    );
  }

  /** Returns the path of the copy. */
  copy(suffix: string): string {
    const target = this.path + suffix;
    createPrivateFile(target);
    this.#connect(openFile).prepare("VACUUM INTO ?").run(target);
    return target;
  }

  close({ deletesFile }: { deletesFile: boolean }): void {
    if (this.#state.mode === "writing") {
      this.#execIgnoringErrors(
        "DELETE FROM meta WHERE name = 'open'; PRAGMA journal_mode = DELETE",
      );
    }
    this.#disconnect();

    const { path, lock } = this.#file;
    if (deletesFile && lock !== undefined) rmSync(path, { force: true });
    lock?.close();
  }

  /** Returns the present connection, or makes one with `open`. */
  #connect(open: (path: string) => DatabaseSync): DatabaseSync {
    if (this.#state.mode === "closed") this.#state = { mode: "reading", sqlite: open(this.path) };
    return this.#state.sqlite;
  }

  #connectToWrite(): Writing {
    if (this.#state.mode === "writing") return this.#state;

    // Since the start, the folder may have been deleted, or have become writable.
    this.#disconnect();
    if (this.#file.lock === undefined || !existsSync(`${this.path}-lock`)) this.#relock();

    const sqlite = this.#connect(openFile);
    setUpForWriting(sqlite);
    const watch = new FileWatch(this.path, Number(readPragma(sqlite, "application_id")));
    this.#hasTables = true;
    this.#state = { mode: "writing", sqlite, watch };
    return this.#state;
  }

  #disconnect(): void {
    const state = this.#state;
    if (state.mode !== "closed") state.sqlite.close();
    if (state.mode === "writing") state.watch.close();
    this.#state = { mode: "closed" };
  }

  #recoverFromFailedWrite(error: unknown): void {
    this.#execIgnoringErrors("ROLLBACK");
    if (isDamage(error)) this.#startAnew(".damaged");

    // If the setup has failed, the next call begins with a new connection.
    if (this.#state.mode !== "writing") this.#disconnect();
  }

  #startAnewIfReplaced(): void {
    const state = this.#state;
    const isReplaced =
      state.mode === "writing"
        ? !state.watch.isIntact()
        : this.#hasTables && !existsSync(this.path);
    if (isReplaced) this.#startAnew(".replaced");
  }

  /** Continues with an empty database. If there is a file in its place, that is kept with the suffix. */
  #startAnew(suffix: ".damaged" | ".replaced"): void {
    this.#disconnect();
    this.#file.lock?.close();
    this.#file = { path: this.path, lock: undefined };
    this.#hasTables = false;
    this.#generation += 1;

    this.#relock();
    if (existsSync(this.path)) renameSync(this.path, this.path + suffix);
    removeLog(this.path);
  }

  /** Locks our path again. If another service has taken it, we move to a new database. */
  #relock(): void {
    const { path } = this;
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    this.#file = tryLock(path) ?? lockNew(dirname(path));
    if (this.path !== path) this.#generation += 1;
  }

  #execIgnoringErrors(sql: string): void {
    try {
      if (this.#state.mode !== "closed") this.#state.sqlite.exec(sql);
    } catch {
      // No committed data depends on these statements.
    }
  }
}

function commit(
  { sqlite, watch }: Writing,
  statements: readonly Statement[],
  { isDurable }: { isDurable: boolean },
): void {
  sqlite.exec(`PRAGMA synchronous = ${isDurable ? "FULL" : "NORMAL"}; BEGIN IMMEDIATE`);
  for (const [sql, ...parameters] of statements) {
    sqlite.prepare(sql).run(...parameters);
  }
  if (isDurable) sqlite.exec(watch.nextMark());
  sqlite.exec("COMMIT");
}
