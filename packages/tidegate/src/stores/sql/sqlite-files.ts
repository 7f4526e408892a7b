// The files of the SQLite store. Their names are fixed, so the store never opens a database of the application: two
// copies of SQLite in one process release each other's file locks, and committed writes are lost.

import { existsSync, mkdirSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";

export const COUNTS_FILE = "tidegate-counts.db";

const statOf = (path: string) => statSync(path, { bigint: true, throwIfNoEntry: false });

/** A connection keeps using deleted files. This class notices that, and opens the files that new processes find. */
export class SqliteFiles {
  readonly #directory: string;
  /** The database, its write-ahead log, and the index of the log. */
  readonly #paths: readonly [string, string, string];
  /** Of these paths, when they were last opened. */
  #inodes: (bigint | undefined)[] = [];

  constructor(directory: string) {
    const file = join(directory, COUNTS_FILE);
    this.#directory = directory;
    this.#paths = [file, `${file}-wal`, `${file}-shm`];
  }

  /** Whether a file was deleted or replaced since `open`. */
  haveMoved(): boolean {
    return this.#unmoved().length < this.#paths.length;
  }

  /**
   * Opens the database, and runs `setUp`. Processes take turns, or one could delete the new log of another. The lock is
   * a second database, because a crash releases that. It also records the file to which the log belongs.
   * @param old the connection whose files have moved. Close it afterwards: SQLite deletes no log for a moved database.
   */
  open(setUp: string, old: DatabaseSync | undefined): DatabaseSync {
    const [file, log, index] = this.#paths;
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
    const lock = new DatabaseSync(`${file}-lock`);
    let database: DatabaseSync | undefined;
    try {
      lock.exec("BEGIN EXCLUSIVE; CREATE TABLE IF NOT EXISTS opened (file TEXT, log TEXT)");
      if (old !== undefined) remove(this.#unmoved());
      const last = lock.prepare("DELETE FROM opened RETURNING *").get();
      // SQLite would apply the log of the previous file to this one.
      const isReplaced = last?.file !== `${statOf(file)?.ino}` && last?.log === identityOf(log);
      if (isReplaced || !existsSync(file)) remove([log, index]);
      if (!existsSync(file)) create(file, old);
      database = new DatabaseSync(file);
      database.exec(setUp);
      const inodes = this.#paths.map((path) => statOf(path)?.ino);
      lock.prepare("INSERT INTO opened VALUES (?, ?)").run(`${inodes[0]}`, identityOf(log));
      lock.exec("COMMIT");
      this.#inodes = inodes;
      return database;
    } catch (error) {
      database?.close();
      throw error;
    } finally {
      lock.close();
    }
  }

  #unmoved(): string[] {
    return this.#paths.filter((path, at) => statOf(path)?.ino === this.#inodes[at]);
  }
}

/** The inode alone may be reused, as by a backup that is restored with its log. */
function identityOf(path: string): string {
  const stat = statOf(path);
  return `${stat?.ino} ${stat?.birthtimeNs}`;
}

function remove(paths: readonly string[]): void {
  for (const path of paths) rmSync(path, { force: true });
}

/** Creates a database that other users cannot read, with the counts of `old`. */
function create(file: string, old: DatabaseSync | undefined): void {
  const draft = `${file}-new`;
  writeFileSync(draft, "", { mode: 0o600 });
  old?.prepare("VACUUM INTO ?").run(draft);
  renameSync(draft, file);
}
