// Runs statements on a pool of the package mysql2: the store's own, or the application's.
//
// After a failover, the pool's connections lead to a server that is silent or read-only, and the driver would hand them
// out for many minutes. So one such fault condemns all connections that we have used before it.

import { isConnectTimeout } from "../../../errors.ts";
import { asRecord } from "../../../platform/untyped.ts";
import { CONNECT_LIMIT_MS } from "../database-client.ts";

type Callback<Result> = (error: Error | null, result: Result) => void;

/** The part of a pool with callbacks that we use. */
export interface DriverPool {
  getConnection(callback: Callback<DriverConnection>): void;
  on(event: "connection", listener: (connection: DriverConnection) => void): unknown;
  end(callback: () => void): void;
}

interface DriverConnection {
  readonly stream: { destroy(): void; unref(): void };
  execute(statement: object, values: readonly unknown[], callback: Callback<unknown>): void;
  query(sql: string, callback: Callback<unknown>): void;
  release(): void;
  destroy(): void;
}

const OWN_POOL_SETTINGS = { connectTimeout: CONNECT_LIMIT_MS, trace: false };
/**
 * The server does not notice that a client has left while it waits for a lock. With its default timeouts, the calls
 * that we give up would use up its connections.
 */
const OWN_SESSION_SETTINGS =
  "SET autocommit = 1, innodb_lock_wait_timeout = 1, lock_wait_timeout = 1";
/** The application's pool may have other defaults. */
const ROW_FORMAT = { rowsAsArray: true, nestTables: false, typeCast: true };

/** A bit of the server's status. */
const IN_TRANSACTION = 1;

const READ_ONLY_CODES: readonly unknown[] = [
  "ER_OPTION_PREVENTS_STATEMENT",
  "ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION",
  "ER_READ_ONLY_MODE",
];

export class MysqlPool {
  /** The application's pool, if it has passed one. */
  readonly client: DriverPool | undefined;
  readonly #source: DriverPool | ((settings: object) => DriverPool);
  #ownPool: DriverPool | undefined;
  /** The number of faults so far that may have been a failover. */
  #faults = 0;
  /** That number at the last use of each connection. */
  readonly #faultsAtLastUse = new WeakMap<DriverConnection, number>();

  /** @param source the application's pool, or a function that creates one for the store. */
  constructor(source: DriverPool | ((settings: object) => DriverPool)) {
    this.#source = source;
    this.client = typeof source === "function" ? undefined : source;
  }

  /** Returns the rows of a query as arrays, or the driver's summary of a write. */
  async execute(sql: string, values: readonly unknown[], signal?: AbortSignal): Promise<unknown> {
    const connection = await this.#borrow(signal);
    this.#faultsAtLastUse.set(connection, this.#faults);

    let giveUp = () => {};
    try {
      const result = await new Promise((resolve, reject) => {
        giveUp = () => reject(signal?.reason);
        signal?.addEventListener("abort", giveUp);
        connection.execute({ sql, ...ROW_FORMAT }, values, (error, result) => {
          if (error) reject(error);
          else resolve(result);
        });
      });
      if (!(Number(asRecord(result).serverStatus) & IN_TRANSACTION)) return result;

      // This rolls the write back, and releases its lock.
      discard(connection);
      throw new Error("a write was not committed; turn autocommit on for the pool, or pass a url");
    } catch (error) {
      if (signal?.aborted || READ_ONLY_CODES.includes(asRecord(error).code)) {
        this.condemnConnections();
        discard(connection);
      }
      throw error;
    } finally {
      signal?.removeEventListener("abort", giveUp);
      // This does nothing to a connection that has left the pool.
      connection.release();
    }
  }

  /** Call it on a sign of a failover. Each connection that was used so far is closed instead of being used again. */
  condemnConnections(): void {
    this.#faults += 1;
  }

  close(): Promise<void> {
    const pool = this.#ownPool;
    this.#ownPool = undefined;
    return new Promise((resolve) => (pool === undefined ? resolve() : pool.end(() => resolve())));
  }

  async #borrow(signal: AbortSignal | undefined): Promise<DriverConnection> {
    const pool = this.#open();
    for (;;) {
      signal?.throwIfAborted();
      const connection = await takeConnection(pool);
      if (connection === undefined) continue;

      const faultsAtLastUse = this.#faultsAtLastUse.get(connection) ?? this.#faults;
      if (faultsAtLastUse < this.#faults) discard(connection);
      else if (signal?.aborted) connection.release();
      else return connection;
    }
  }

  #open(): DriverPool {
    if (typeof this.#source !== "function") return this.#source;
    if (this.#ownPool !== undefined) return this.#ownPool;

    this.#ownPool = this.#source(OWN_POOL_SETTINGS);
    this.#ownPool.on("connection", (connection) => {
      // The timer of a call keeps the process alive, so an idle connection need not.
      connection.stream.unref();
      // A proxy may reject these settings, and the store works without them.
      connection.query(OWN_SESSION_SETTINGS, () => {});
    });
    return this.#ownPool;
  }
}

/** Returns undefined if the attempt to connect has timed out. That also happens if this process was busy. */
function takeConnection(pool: DriverPool): Promise<DriverConnection | undefined> {
  return new Promise((resolve, reject) => {
    pool.getConnection((error, connection) => {
      if (!error) resolve(connection);
      else if (isConnectTimeout(error)) resolve(undefined);
      else reject(error);
    });
  });
}

function discard(connection: DriverConnection): void {
  connection.destroy();
  // The driver only ends its side of the socket, and then waits for a server that may have vanished.
  connection.stream.destroy();
}
