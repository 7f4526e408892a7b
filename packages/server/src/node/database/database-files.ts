// Chooses and locks a database in the folder of a node. This runs in the thread of the database.

import { existsSync } from "node:fs";
import { DatabaseSync, type SQLOutputValue } from "node:sqlite";
import { pathToFileURL } from "node:url";
import { pathOf, pathsIn } from "./database-paths.ts";

/** The row "owner" of the table `meta`. */
export interface Owner {
  /** A service prefers the database that has its name. */
  readonly name?: string;
  readonly startedAt?: string;
  readonly savesCounts?: boolean;
  readonly isStopping?: boolean;
}

export interface LockedFile {
  readonly path: string;
  /** Undefined if the folder cannot be written. */
  readonly lock: DatabaseSync | undefined;
}

const SQLITE_BUSY = 5;
/** The time for an owner to record that it is stopping, and the longest wait for its last counts. */
const NOTICE_MS = 1_000;
export const STOP_MS = 30_000;
/** The wait for a service that is not stopping yet. A deployment may send its signal just after the new start. */
const HANDOVER_MS = 5_000;

/**
 * Reads the database of another service, up to its last durable write; nothing if that fails. It uses neither locks nor
 * shared memory, because the service may run on another machine.
 */
export function peek(path: string, sql: string): Record<string, SQLOutputValue>[] {
  let database: DatabaseSync | undefined;
  try {
    database = new DatabaseSync(`${pathToFileURL(path)}?immutable=1`, { readOnly: true });
    return database.prepare(sql).all();
  } catch {
    return [];
  } finally {
    database?.close();
  }
}

/**
 * Returns undefined if another service has the database. The lock is on an empty file beside it, so that a backup can
 * still read the database. The system releases it when its process ends.
 */
export function tryLock(path: string, timeout = 0): LockedFile | undefined {
  let lock: DatabaseSync | undefined;
  try {
    lock = new DatabaseSync(`${path}-lock`, { timeout });
    lock.exec("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE");
    return { path, lock };
  } catch (error) {
    lock?.close();
    return Object(error).errcode === SQLITE_BUSY ? undefined : { path, lock: undefined };
  }
}

const ownerOf = (path: string): Owner =>
  JSON.parse(String(peek(path, "SELECT value FROM meta WHERE name = 'owner'")[0]?.value ?? "{}"));

/** A service that is stopping has closed its ports, but has yet to save its last counts. */
function waitForLock(path: string, waitMs: number): LockedFile | undefined {
  return tryLock(path, waitMs) ?? tryLock(path, ownerOf(path).isStopping ? STOP_MS : 0);
}

/** Locks the database that started last: any other has stale counts. Undefined if another service keeps it. */
export function lockLatest(folder: string): LockedFile | undefined {
  const startOf = (path: string) => ownerOf(path).startedAt ?? "";
  const [latest] = pathsIn(folder).sort((a, b) => startOf(b).localeCompare(startOf(a)));
  return waitForLock(latest ?? pathOf(folder, 1), HANDOVER_MS);
}

/** Locks a free database: that of the same name, or else the one that started last, or else a new one. */
export function lockFree(folder: string, name: string): LockedFile {
  const ranked = pathsIn(folder).map((path) => {
    const owner = ownerOf(path);
    return { path, rank: `${Number(owner.name === name)} ${owner.startedAt ?? ""}` };
  });
  for (const [index, { path }] of ranked.sort((a, b) => b.rank.localeCompare(a.rank)).entries()) {
    const locked = waitForLock(path, index === 0 ? NOTICE_MS : 0);
    if (locked) return locked;
  }
  return lockNew(folder);
}

export function lockNew(folder: string): LockedFile {
  for (let number = 1; ; number += 1) {
    const path = pathOf(folder, number);
    const locked = !existsSync(path) && tryLock(path);
    if (locked) return locked;
  }
}
