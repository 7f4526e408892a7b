// The thread of a node's database. node:sqlite is synchronous, and no check may wait for the disk.

import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { pathToFileURL } from "node:url";
import { parentPort } from "node:worker_threads";
import { crc32 } from "node:zlib";
import {
  type LockedFile,
  lockFree,
  lockLatest,
  lockNew,
  peek,
  STOP_MS,
  tryLock,
} from "./database-files.ts";
import { pathsIn } from "./database-paths.ts";
import { FileWatch } from "./file-watch.ts";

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
const EMPTY = "the database is empty, and has no blocks or overrides either";
const SQLITE_CORRUPT = 11;
const isDamage = (error: unknown) => Object(error).errcode % 256 === SQLITE_CORRUPT;
/** READONLY, IOERR and CANTOPEN. */
const SQLITE_DISK_ERRORS = [8, 10, 14];

let file: LockedFile;
let turn: LockedFile | undefined;
let database: DatabaseSync | undefined;
let hasTables = false;
/** Undefined until the first write, so that a full or read-only disk can still be read. */
let watch: FileWatch | undefined;
let generation = 0;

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

function readPragma(name: string): unknown {
  return Object.values(connectToRead().prepare(`PRAGMA ${name}`).get()!)[0];
}

function disconnect(): void {
  database?.close();
  database = undefined;
  watch?.close();
  watch = undefined;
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

const CALLS = {
  /** Without a folder, it ends the turn. */
  takeTurn(folder?: string): void {
    turn?.lock?.close();
    turn = folder ? tryLock(join(folder, "start"), STOP_MS) : undefined;
  },

  /** Without a `name`, `place` is a database, and not a folder. */
  open(place: string, name?: string, isAlone = false) {
    const lockIn = isAlone ? lockLatest : lockFree;
    const locked = name === undefined ? tryLock(place) : lockIn(place, name);
    if (isAlone && !locked) return undefined;
    const isInUse = locked === undefined;
    file = locked ?? { path: place, lock: undefined };
    const { path } = file;
    const others = pathsIn(dirname(path)).filter((other) => other !== path);
    if (!existsSync(path)) return { others, isInUse, isNew: true, loss: undefined };
    // A backup has no log. The one beside it is left from a crash, and would damage it.
    const hasLog = isInUse || FileWatch.usesLog(path);
    if (!hasLog) remove("-wal", "-shm");
    const format = Number(readPragma("user_version"));
    if (format > FORMAT) throw new Error("a newer version of Tidegate wrote it");
    hasTables = format > 0;
    // A row that its index has lost would read as "no changes".
    if (hasTables && readPragma("integrity_check(meta)") !== "ok") throw new Error("it is damaged");
    const isBackup = !hasLog && CALLS.read(["SELECT 1 FROM meta WHERE name = 'open'"]).length > 0;
    const loss = isBackup ? "the database was restored from a backup" : undefined;
    return { others, isInUse, isNew: false, loss: hasTables ? loss : EMPTY };
  },

  peek,

  read([sql, ...parameters]: Statement) {
    try {
      const statement = hasTables ? connectToRead().prepare(sql) : undefined;
      return statement?.all(...parameters) ?? [];
    } catch (error) {
      // The history reads before it writes, so no write would find this damage.
      if (watch && isDamage(error)) startAnew(".damaged");
      throw error;
    }
  },

  write(statements: readonly Statement[], isDurable: boolean): void {
    if (watch ? !watch.isIntact() : hasTables && !existsSync(file.path)) startAnew(".replaced");
    if (statements.length === 0) return;
    try {
      if (!watch) {
        // The folder may have been deleted, or have become writable.
        disconnect();
        if (!file.lock || !existsSync(`${file.path}-lock`)) relock();
        connect().exec(SETUP);
        watch = new FileWatch(file.path, Number(readPragma("application_id")));
        hasTables = true;
      }
      connect().exec(`PRAGMA synchronous = ${isDurable ? "FULL" : "NORMAL"}; BEGIN IMMEDIATE`);
      for (const [sql, ...parameters] of statements)
        connect()
          .prepare(sql)
          .run(...parameters);
      if (isDurable) connect().exec(watch.nextMark());
      connect().exec("COMMIT");
      // For peek(), and in case the log is lost.
      if (isDurable) attempt("PRAGMA wal_checkpoint");
    } catch (error) {
      attempt("ROLLBACK");
      if (isDamage(error)) startAnew(".damaged");
      if (!watch) disconnect();
      throw error;
    }
    if (!watch.isIntact()) startAnew(".replaced");
  },

  eraseCounts(): void {
    CALLS.write([["DELETE FROM counts"], ["DELETE FROM meta WHERE name = 'times'"]], true);
    // Free pages and the log keep their content.
    connect().exec("PRAGMA secure_delete = ON; VACUUM; PRAGMA wal_checkpoint(TRUNCATE)");
  },

  copy(ending: string): string {
    writeFileSync(file.path + ending, "", { mode: 0o600 });
    connect()
      .prepare("VACUUM INTO ?")
      .run(file.path + ending);
    return file.path + ending;
  },

  close(removes: boolean): void {
    if (watch) attempt("DELETE FROM meta WHERE name = 'open'; PRAGMA journal_mode = DELETE");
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
