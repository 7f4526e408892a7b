// Notices if an open database is deleted or overwritten, because SQLite would go on writing to it.
//
// The modification time cannot show that: `touch`, or a checkpoint by a backup tool, changes it too. So each of our
// checkpoints puts a higher number, the mark, into the header's field `application_id`. A copy has an older mark.

import { closeSync, existsSync, openSync, readSync, statSync } from "node:fs";

// See sqlite.org/fileformat.html.
const WRITE_VERSION_OFFSET = 18;
const WRITE_VERSION_OF_WAL = 2;
const APPLICATION_ID_OFFSET = 68;
const HEADER_BYTES = 100;

interface FileState {
  /** Those of the database, of its write-ahead log and of its lock, joined for comparison. */
  readonly inodes: string;
  readonly size: number;
  /** Whether the header says that the database uses a write-ahead log. */
  readonly usesLog: boolean;
  readonly mark: number;
}

export class FileWatch {
  readonly #path: string;
  readonly #descriptor: number;
  #seen: FileState;
  /** The highest mark that we have written. The main file gets it only with the next checkpoint. */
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

  /** Raises the mark, and returns the statement that writes it. Run it in the transaction before a checkpoint. */
  nextMark(): string {
    this.#lastMark += 1;
    return `PRAGMA application_id = ${this.#lastMark}`;
  }

  /** Whether the files have changed only as SQLite changes them. If so, the next call compares with this state. */
  isIntact(): boolean {
    const before = this.#seen;
    const now = this.#read();

    const isSameFile = now.inodes === before.inodes && now.usesLog;
    const isTruncated = now.size === 0 || now.size < before.size;
    const hasOurMark = now.mark >= before.mark && now.mark <= this.#lastMark;
    if (!isSameFile || isTruncated || !hasOurMark) return false;

    this.#seen = now;
    return true;
  }

  /** Call it only without a connection: closing any descriptor of a file releases all locks of the process on it. */
  close(): void {
    closeSync(this.#descriptor);
  }

  #read(): FileState {
    const database = statIfExists(this.#path);
    const log = statIfExists(`${this.#path}-wal`);
    const lock = statIfExists(`${this.#path}-lock`);

    const header = Buffer.alloc(HEADER_BYTES);
    readSync(this.#descriptor, header, { position: 0 });

    return {
      inodes: [database?.ino, log?.ino, lock?.ino].join(),
      size: database?.size ?? 0,
      usesLog: header[WRITE_VERSION_OFFSET] === WRITE_VERSION_OF_WAL,
      mark: header.readInt32BE(APPLICATION_ID_OFFSET),
    };
  }
}

function statIfExists(path: string) {
  return existsSync(path) ? statSync(path) : undefined;
}
