// The thread of a node's database. node:sqlite is synchronous, and no check may wait for the disk.

import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { pathToFileURL } from "node:url";
import { parentPort } from "node:worker_threads";
import { crc32 } from "node:zlib";
import { type LockedFile, lockFree, lockNew, peek, STOP_MS, tryLock } from "./database-files.ts";
import { pathsIn } from "./database-paths.ts";

export type Statement = readonly [sql: string, ...parameters: (string | number)[]];
export type Calls = typeof CALLS;

const FORMAT = 1;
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
const SQLITE_CORRUPT = 11;
const isDamage = (error: unknown) => Object(error).errcode % 256 === SQLITE_CORRUPT;
/** READONLY, IOERR and CANTOPEN. */
const SQLITE_DISK_ERRORS = [8, 10, 14];

let file: LockedFile;
let turn: LockedFile | undefined;
let database: DatabaseSync | undefined;
let hasTables = false;
/** False until the first write, so that a full or read-only disk can still be read. */
let isSetUp = false;
/** The state of the files after our last call. Writes succeed even if they were deleted or overwritten since. */
let stamp = "";
let generation = 0;

function readStamp(): string {
  const [main, log, lock] = ["", "-wal", "-lock"].map((end) =>
    existsSync(file.path + end) ? statSync(file.path + end) : undefined,
  );
  return main && log ? [main.ino, main.size, main.mtimeMs, log.ino, lock?.ino].join() : "";
}

function connect(location = file.path): DatabaseSync {
  if (database) return database;
  if (!existsSync(file.path)) writeFileSync(file.path, "", { mode: 0o600 });
  database = new DatabaseSync(location, { timeout: 1_000 });
  // SQLite has no checksums of its own.
  database.function("crc32", (text) => crc32(String(text)));
  return database;
}

/** On a full or read-only disk, SQLite cannot create the index of its log. It then keeps that in memory. */
function connectToRead(): DatabaseSync {
  try {
    if (!database) connect().exec("PRAGMA user_version");
  } catch (error) {
    disconnect();
    if (!SQLITE_DISK_ERRORS.includes(Object(error).errcode % 256)) throw error;
    const mode = existsSync(`${file.path}-wal`) ? "vfs=unix-none" : "immutable=1";
    connect(`${pathToFileURL(file.path)}?mode=ro&${mode}`).exec("PRAGMA locking_mode = EXCLUSIVE");
  }
  return connect();
}

function disconnect(): void {
  database?.close();
  database = undefined;
  isSetUp = false;
}

function remove(...endings: string[]): void {
  for (const ending of endings) rmSync(file.path + ending, { force: true });
}

/** Goes on with an empty database. Its users notice the new generation, and write everything again. */
function startAnew(ending: string): void {
  disconnect();
  file.lock?.close();
  file = { path: file.path, lock: undefined };
  hasTables = false;
  generation += 1;
  relock();
  if (existsSync(file.path)) renameSync(file.path, file.path + ending);
  remove("-wal", "-shm");
}

function relock(): void {
  const { path } = file;
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  file = tryLock(path) ?? lockNew(dirname(path));
  if (file.path !== path) generation += 1;
}

/** Whether the header says that the database has a write-ahead log (sqlite.org/fileformat.html, offset 18). */
function usesLog(path: string): boolean {
  const header = Buffer.alloc(19);
  const descriptor = openSync(path, "r");
  readSync(descriptor, header);
  closeSync(descriptor);
  return header[18] === 2;
}

const CALLS = {
  /** Without a folder, it ends the turn. */
  takeTurn(folder?: string): void {
    turn?.lock?.close();
    turn = folder ? tryLock(join(folder, "start"), STOP_MS) : undefined;
  },

  /** Without a `name`, `place` is a database, and not a folder. */
  open(place: string, name?: string) {
    const locked = name === undefined ? tryLock(place) : lockFree(place, name);
    const isInUse = locked === undefined;
    file = locked ?? { path: place, lock: undefined };
    const { path } = file;
    const others = pathsIn(dirname(path)).filter((other) => other !== path);
    if (!existsSync(path)) return { others, isInUse, isNew: true, loss: undefined };
    // A backup has no log. The one beside it is left from a crash, and would damage it.
    const hasLog = isInUse || usesLog(path);
    if (!hasLog) remove("-wal", "-shm");
    const format = Number(connectToRead().prepare("PRAGMA user_version").get()!.user_version);
    if (format > FORMAT) throw new Error("a newer version of Tidegate wrote it");
    hasTables = format > 0;
    const isBackup = !hasLog && CALLS.read(["SELECT 1 FROM meta WHERE name = 'open'"]).length > 0;
    const loss = isBackup ? "the database was restored from a backup" : undefined;
    return { others, isInUse, isNew: false, loss: hasTables ? loss : "the database is empty" };
  },

  peek,

  read([sql, ...parameters]: Statement) {
    try {
      const statement = hasTables ? connectToRead().prepare(sql) : undefined;
      return statement?.all(...parameters) ?? [];
    } catch (error) {
      // The history reads before it writes, so no write would find this damage.
      if (isSetUp && isDamage(error)) startAnew(".damaged");
      throw error;
    }
  },

  write(statements: readonly Statement[], isDurable: boolean): void {
    if (isSetUp ? !stamp || readStamp() !== stamp : hasTables && !existsSync(file.path))
      startAnew(".replaced");
    if (statements.length === 0) return;
    try {
      if (!isSetUp) {
        // The folder may have been deleted, or have become writable.
        disconnect();
        if (!file.lock || !existsSync(`${file.path}-lock`)) relock();
        connect().exec(SETUP);
        isSetUp = true;
        hasTables = true;
      }
      connect().exec(`PRAGMA synchronous = ${isDurable ? "FULL" : "NORMAL"}; BEGIN IMMEDIATE`);
      for (const [sql, ...parameters] of statements)
        connect()
          .prepare(sql)
          .run(...parameters);
      connect().exec("COMMIT");
      // For peek().
      if (isDurable) attempt("PRAGMA wal_checkpoint");
    } catch (error) {
      attempt("ROLLBACK");
      if (isDamage(error)) startAnew(".damaged");
      if (!isSetUp) disconnect();
      throw error;
    } finally {
      stamp = readStamp();
    }
  },

  copy(ending: string): string {
    writeFileSync(file.path + ending, "", { mode: 0o600 });
    connect()
      .prepare("VACUUM INTO ?")
      .run(file.path + ending);
    return file.path + ending;
  },

  close(removes: boolean): void {
    if (isSetUp) attempt("DELETE FROM meta WHERE name = 'open'; PRAGMA journal_mode = DELETE");
    disconnect();
    if (removes && file.lock) remove("");
    file?.lock?.close();
  },
};

function attempt(sql: string): void {
  try {
    database?.exec(sql);
  } catch {
    // Nothing that is committed depends on it.
  }
}

parentPort!.on("message", ([name, ...args]: [keyof Calls, ...unknown[]]) => {
  try {
    const result = Reflect.apply(CALLS[name], undefined, args);
    parentPort!.postMessage({ result, generation, path: file?.path });
  } catch (error) {
    parentPort!.postMessage({ error: Object(error).message, generation, path: file?.path });
  }
});
