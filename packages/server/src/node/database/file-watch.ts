// Notices if an open database is deleted or overwritten: SQLite would go on writing to it. The time of the file cannot
// show that, because `touch` or a checkpoint by a backup tool changes it too. So each checkpoint of ours puts a higher
// number into the header (sqlite.org/fileformat.html), and a copy has an older one.

import { closeSync, existsSync, openSync, readSync, statSync } from "node:fs";

const WRITE_VERSION_OFFSET = 18;
const APPLICATION_ID_OFFSET = 68;

export class FileWatch {
  readonly #path: string;
  readonly #descriptor: number;
  #seen: { inodes: string; size: number; usesLog: boolean; mark: number };
  #lastMark: number;

  /** @param lastMark the `application_id` of the database, which may still be in its log. */
  constructor(path: string, lastMark = 0) {
    this.#path = path;
    this.#descriptor = openSync(path, "r");
    this.#seen = this.#read();
    this.#lastMark = lastMark;
  }

  /** Whether a database without a connection is in the mode with a write-ahead log. A backup is not. */
  static usesLog(path: string): boolean {
    const watch = new FileWatch(path);
    watch.close();
    return watch.#seen.usesLog;
  }

  /** Returns the statement for the transaction before a checkpoint. */
  nextMark(): string {
    this.#lastMark += 1;
    return `PRAGMA application_id = ${this.#lastMark}`;
  }

  /** Whether the files have changed only as SQLite changes them. */
  isIntact(): boolean {
    const [before, now] = [this.#seen, this.#read()];
    const isSameFile =
      now.inodes === before.inodes && now.size >= Math.max(before.size, 1) && now.usesLog;
    if (!isSameFile || now.mark < before.mark || now.mark > this.#lastMark) return false;
    this.#seen = now;
    return true;
  }

  /** Call it only without a connection: closing any descriptor of a file releases all locks of the process on it. */
  close(): void {
    closeSync(this.#descriptor);
  }

  #read() {
    const files = ["", "-wal", "-lock"].map((end) =>
      existsSync(this.#path + end) ? statSync(this.#path + end) : undefined,
    );
    const header = Buffer.alloc(APPLICATION_ID_OFFSET + 4);
    readSync(this.#descriptor, header, { position: 0 });
    return {
      inodes: files.map((file) => file?.ino).join(),
      size: files[0]?.size ?? 0,
      usesLog: header[WRITE_VERSION_OFFSET] === 2,
      mark: header.readInt32BE(APPLICATION_ID_OFFSET),
    };
  }
}
