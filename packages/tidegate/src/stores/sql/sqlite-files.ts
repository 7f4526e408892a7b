// Opens the files of the SQLite store: the database, its write-ahead log, and the index of that log.
//
// Someone may delete or replace these files while processes use them. A connection does not notice that. It would go on
// counting in the deleted files, apart from every process that starts later. So we watch the inodes, and open the files
// again if one has changed.

import { existsSync, mkdirSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";

/**
 * The name is fixed, so that the store never opens a database of the application. Two copies of SQLite in one process
 * release each other's file locks, and committed writes are lost.
 */
export const COUNTS_FILE = "tidegate-counts.db";

/** The row in the lock database: the inode of the `file`, and the inode and birth time of the `log`. */
type OpenedFiles = Record<string, unknown> | undefined;

/** Two connections to one database. SQLite runs no checkpoint on a connection that is in a transaction. */
export interface Connections {
  readonly database: DatabaseSync;
  readonly checkpointer?: DatabaseSync;
}

export class SqliteFiles {
  readonly #directory: string;
  readonly #file: string;
  readonly #log: string;
  readonly #logIndex: string;
  /** By path, as of the last open(). */
  #inodes = new Map<string, bigint | undefined>();

  constructor(directory: string) {
    this.#directory = directory;
    this.#file = join(directory, COUNTS_FILE);
    this.#log = `${this.#file}-wal`;
    this.#logIndex = `${this.#file}-shm`;
  }

  /** Whether a file was deleted or replaced since open(). */
  haveMoved(): boolean {
    return this.#paths.some((path) => !this.#isUnchanged(path));
  }

  /**
   * Opens the database, and runs the SQL of `setUp`.
   * @param old the connection whose files have moved. Close it afterwards: SQLite deletes no log for a moved database.
   */
  open(setUp: string, old: DatabaseSync | undefined): Connections {
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });

    // Processes must take turns here, or one could delete the new log of another. The lock is a second database,
    // because a crash releases that. Its one row records which database and log were last opened together.
    const lock = new DatabaseSync(`${this.#file}-lock`);
    let database: DatabaseSync | undefined;
    let checkpointer: DatabaseSync | undefined;
    try {
      lock.exec("BEGIN EXCLUSIVE; CREATE TABLE IF NOT EXISTS opened (file TEXT, log TEXT)");

      this.#repairFiles(lock, old);

      database = new DatabaseSync(this.#file);
      database.exec(setUp);
      checkpointer = new DatabaseSync(this.#file);
      checkpointer.exec(setUp);

      const inodes = new Map(this.#paths.map((path) => [path, inodeOf(path)]));
      const recordOpened = lock.prepare("INSERT INTO opened VALUES (?, ?)");
      recordOpened.run(`${inodes.get(this.#file)}`, inodeAndBirthOf(this.#log));
      lock.exec("COMMIT");
      this.#inodes = inodes;
      return { database, checkpointer };
    } catch (error) {
      checkpointer?.close();
      database?.close();
      throw error;
    } finally {
      lock.close();
    }
  }

  /** Makes sure that the database file exists, and that no log of another database lies beside it. */
  #repairFiles(lock: DatabaseSync, old: DatabaseSync | undefined): void {
    // If one file has moved, the others are of no use. The old connection keeps them open, and can still copy them.
    if (old !== undefined) removeFiles(this.#paths.filter((path) => this.#isUnchanged(path)));

    const lastOpened = lock.prepare("DELETE FROM opened RETURNING *").get();
    this.#removeOrphanedLog(lastOpened);
    if (!existsSync(this.#file)) createDatabase(this.#file, old);
  }

  /** If only the database was deleted or replaced, SQLite would apply the log of the previous one to the new one. */
  #removeOrphanedLog(lastOpened: OpenedFiles): void {
    const isOtherDatabase = lastOpened?.file !== `${inodeOf(this.#file)}`;
    const hasOldLog = isOtherDatabase && lastOpened?.log === inodeAndBirthOf(this.#log);
    if (hasOldLog || !existsSync(this.#file)) removeFiles([this.#log, this.#logIndex]);
  }

  get #paths(): string[] {
    return [this.#file, this.#log, this.#logIndex];
  }

  #isUnchanged(path: string): boolean {
    return inodeOf(path) === this.#inodes.get(path);
  }
}

/** Creates a database that other users cannot read, with the counts of `old`. It appears only once it is complete. */
function createDatabase(file: string, old: DatabaseSync | undefined): void {
  const draft = `${file}-new`;
  writeFileSync(draft, "", { mode: 0o600 });
  old?.prepare("VACUUM INTO ?").run(draft);
  renameSync(draft, file);
}

function removeFiles(paths: readonly string[]): void {
  for (const path of paths) {
    rmSync(path, { force: true });
  }
}

function inodeOf(path: string): bigint | undefined {
  return statOf(path)?.ino;
}

/** Adds the time of creation, because an inode alone may be reused, as by a backup that is restored with its log. */
function inodeAndBirthOf(path: string): string {
  const stat = statOf(path);
  return `${stat?.ino} ${stat?.birthtimeNs}`;
}

function statOf(path: string) {
  return statSync(path, { bigint: true, throwIfNoEntry: false });
}
