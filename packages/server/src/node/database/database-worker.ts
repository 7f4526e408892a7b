// The entry point of the database's thread. node:sqlite is synchronous, and no request may wait for the disk.
// database.ts sends each call as a message, and gets the replies in the same order.

import { join } from "node:path";
import { parentPort } from "node:worker_threads";
import { DatabaseConnection } from "./database-connection.ts";
import { type LockedFile, lockFree, lockLatest, peek, STOP_MS, tryLock } from "./database-files.ts";
import type { Statement } from "./sqlite-handle.ts";

export type Calls = typeof CALLS;

/** Each reply repeats the generation and the path of the database, because any call may change them. */
export interface Reply {
  readonly result?: unknown;
  /** The message, if the call has thrown. */
  readonly error?: string;
  readonly generation: number;
  readonly path: string | undefined;
}

let startLock: LockedFile | undefined;
let connection: DatabaseConnection | undefined;

/** The methods of `Database` describe these calls. */
const CALLS = {
  lockStart(folder: string): void {
    startLock = tryLock(join(folder, "start"), STOP_MS);
  },

  unlockStart(): void {
    startLock?.lock?.close();
    startLock = undefined;
  },

  /** Returns undefined if the node is standalone, and another service keeps its database locked. */
  open(folder: string, serviceName: string, { isStandalone }: { isStandalone: boolean }) {
    const file = isStandalone ? lockLatest(folder) : lockFree(folder, serviceName);
    if (file === undefined) return undefined;

    connection = new DatabaseConnection(file);
    return connection.open({ isInUse: false });
  },

  openFile(path: string) {
    const file = tryLock(path);
    connection = new DatabaseConnection(file ?? { path, lock: undefined });
    return connection.open({ isInUse: file === undefined });
  },

  peek,
  read: (statement: Statement) => requireConnection().read(statement),
  write: (statements: readonly Statement[], options: { isDurable: boolean }) =>
    requireConnection().write(statements, options),
  eraseCounts: () => requireConnection().eraseCounts(),
  copy: (suffix: string) => requireConnection().copy(suffix),
  close: (options: { deletesFile: boolean }) => connection?.close(options),
};

function requireConnection(): DatabaseConnection {
  if (connection === undefined) throw new Error("the database is not open");
  return connection;
}

function run(name: keyof Calls, args: unknown[]): Pick<Reply, "result" | "error"> {
  try {
    return { result: Reflect.apply(CALLS[name], undefined, args) };
  } catch (error) {
    return { error: error instanceof Error ? error.message : String(error) };
  }
}

parentPort?.on("message", ([name, ...args]: [keyof Calls, ...unknown[]]) => {
  const outcome = run(name, args);
  const reply: Reply = {
    ...outcome,
    generation: connection?.generation ?? 0,
    path: connection?.path,
  };
  parentPort?.postMessage(reply);
});
