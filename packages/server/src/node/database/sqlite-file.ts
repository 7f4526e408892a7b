// The format of a node's SQLite file, and the ways to open it. These functions keep no state.

import { existsSync, rmSync, writeFileSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { pathToFileURL } from "node:url";
import { crc32 } from "node:zlib";
import { sqliteCodeOf } from "./database-files.ts";

export const FORMAT = 1;

/** A clean stop deletes the row "open". So a file that has it was left by a crash, or copied from a running service. */
const SETUP = `PRAGMA page_size = 16384; PRAGMA journal_mode = WAL; PRAGMA journal_size_limit = 16777216;
  PRAGMA synchronous = NORMAL; PRAGMA wal_autocheckpoint = 500;
  BEGIN;
  CREATE TABLE IF NOT EXISTS meta (name TEXT PRIMARY KEY, value TEXT);
  CREATE TABLE IF NOT EXISTS counts (id INTEGER PRIMARY KEY, checksum INTEGER, page TEXT);
  CREATE TABLE IF NOT EXISTS changes (id INTEGER PRIMARY KEY, page TEXT);
  CREATE TABLE IF NOT EXISTS history (name TEXT PRIMARY KEY, step TEXT);
  REPLACE INTO meta VALUES ('open', '');
  PRAGMA user_version = ${FORMAT};
  COMMIT`;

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
    return openReadOnly(path);
  }
}

/** On a full or read-only disk, SQLite cannot create the index of its log. These options keep it in memory. */
function openReadOnly(path: string): DatabaseSync {
  const option = existsSync(`${path}-wal`) ? "vfs=unix-none" : "immutable=1";
  const sqlite = openFile(path, `${pathToFileURL(path)}?mode=ro&${option}`);
  sqlite.exec("PRAGMA locking_mode = EXCLUSIVE");
  return sqlite;
}

/** Turns on the write-ahead log, and creates the tables that are missing. */
export function setUpForWriting(sqlite: DatabaseSync): void {
  sqlite.exec(SETUP);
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
