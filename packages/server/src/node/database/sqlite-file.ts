// The format of a node's SQLite file, and the ways to open it. These functions keep no state.

import { existsSync, rmSync, writeFileSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { pathToFileURL } from "node:url";
import { crc32 } from "node:zlib";
import { sqliteCodeOf } from "./database-files.ts";

const FORMAT = 1;

const PAGE_BYTES = 16_384;
/** SQLite appends each write to its write-ahead log, "the log". At this length, it moves it into the main file. */
const LOG_PAGES = 500;
/** A log that has grown larger is cut back to this size afterwards. */
const MAX_LOG_BYTES = 16 * 2 ** 20;

/** With `synchronous = NORMAL`, a write survives a kill of the process, but does not wait for the disk. */
const PRAGMAS = `PRAGMA page_size = ${PAGE_BYTES}; PRAGMA journal_mode = WAL;
  PRAGMA journal_size_limit = ${MAX_LOG_BYTES}; PRAGMA synchronous = NORMAL; PRAGMA wal_autocheckpoint = ${LOG_PAGES}`;

/** A clean stop deletes the row "open". So a file that has it was left by a crash, or copied from a running service. */
const CREATE_TABLES = `BEGIN;
  CREATE TABLE IF NOT EXISTS meta (name TEXT PRIMARY KEY, value TEXT);
  CREATE TABLE IF NOT EXISTS counts (id INTEGER PRIMARY KEY, checksum INTEGER, page TEXT);
  CREATE TABLE IF NOT EXISTS changes (id INTEGER PRIMARY KEY, page TEXT);
  CREATE TABLE IF NOT EXISTS history (name TEXT PRIMARY KEY, step TEXT);
  REPLACE INTO meta VALUES ('open', '');
  PRAGMA user_version = ${FORMAT};
  COMMIT`;

const SELECT_OPEN_ROW = "SELECT 1 FROM meta WHERE name = 'open'";

/** Undoes the setup, so that the next start sees a file that was closed properly. */
export const RECORD_CLEAN_STOP =
  "DELETE FROM meta WHERE name = 'open'; PRAGMA journal_mode = DELETE";

const BUSY_TIMEOUT_MS = 1_000;
const SQLITE_READONLY = 8;
const SQLITE_IOERR = 10;
const SQLITE_CORRUPT = 11;
const SQLITE_CANTOPEN = 14;
const DISK_ERRORS = [SQLITE_READONLY, SQLITE_IOERR, SQLITE_CANTOPEN];

/**
 * Creates the file if it is missing.
 * @param location may be a URI of the file, with options.
 */
export function openFile(path: string, location = path): DatabaseSync {
  if (!existsSync(path)) createPrivateFile(path);
  const sqlite = new DatabaseSync(location, { timeout: BUSY_TIMEOUT_MS });

  // SQLite has no checksums of its own.
  sqlite.function("crc32", (text) => crc32(String(text)));
  return sqlite;
}

/** Works on a full or read-only disk too. */
export function openToRead(path: string): DatabaseSync {
  let sqlite: DatabaseSync | undefined;
  try {
    sqlite = openFile(path);
    // SQLite opens the file only for its first statement.
    sqlite.exec("PRAGMA user_version");
    return sqlite;
  } catch (error) {
    sqlite?.close();
    if (!DISK_ERRORS.includes(sqliteCodeOf(error))) throw error;
    return openWithoutWriting(path);
  }
}

/** On a full or read-only disk, SQLite cannot create the index of its log. These options keep it in memory. */
function openWithoutWriting(path: string): DatabaseSync {
  // "unix-none" reads the log without locks. Without a log, "immutable" reads only the main file.
  const option = existsSync(`${path}-wal`) ? "vfs=unix-none" : "immutable=1";
  const sqlite = openFile(path, `${pathToFileURL(path)}?mode=ro&${option}`);
  sqlite.exec("PRAGMA locking_mode = EXCLUSIVE");
  return sqlite;
}

/**
 * Checks a file that was found at the start. `loss` says why its data is incomplete, if there is a sign of that.
 * @param options.usesLog whether the file is in the mode with a write-ahead log, as a running service keeps it.
 * @throws Error if it is damaged, or has a newer format.
 */
export function checkContents(
  sqlite: DatabaseSync,
  { usesLog }: { usesLog: boolean },
): { hasTables: boolean; loss: string | undefined } {
  const format = Number(readPragma(sqlite, "user_version"));
  if (format > FORMAT) throw new Error("a newer version of Tidegate wrote it");

  const hasTables = format > 0;
  if (!hasTables) {
    return { hasTables, loss: "the database is empty, and has no blocks or overrides either" };
  }

  // If the index of `meta` had lost a row, the file would seem to have no changes.
  if (readPragma(sqlite, "integrity_check(meta)") !== "ok") throw new Error("it is damaged");

  // After a clean stop, the row "open" is gone. After a crash, the file is still in the mode with a log. Only a backup
  // of a running service has the row, but not that mode.
  const isBackup = !usesLog && sqlite.prepare(SELECT_OPEN_ROW).all().length > 0;
  return { hasTables, loss: isBackup ? "the database was restored from a backup" : undefined };
}

/** Turns on the write-ahead log, and creates the tables that are missing. */
export function setUpForWriting(sqlite: DatabaseSync): void {
  sqlite.exec(`${PRAGMAS}; ${CREATE_TABLES}`);
}

/** Deletes the write-ahead log and its index. */
export function removeLog(path: string): void {
  rmSync(`${path}-wal`, { force: true });
  rmSync(`${path}-shm`, { force: true });
}

export function readPragma(sqlite: DatabaseSync, name: string): unknown {
  const row = sqlite.prepare(`PRAGMA ${name}`).get();
  return Object.values(row ?? {})[0];
}

export function createPrivateFile(path: string): void {
  writeFileSync(path, "", { mode: 0o600 });
}

export function isDamage(error: unknown): boolean {
  return sqliteCodeOf(error) === SQLITE_CORRUPT;
}
