// The limiters of rate-limiter-flexible on each store. Drivers load on demand, so that other processes start quickly.

import { join } from "node:path";
import {
  type RateLimiterAbstract,
  RateLimiterMemory,
  RateLimiterPostgres,
  RateLimiterRedis,
  RateLimiterSQLite,
} from "rate-limiter-flexible";
import type { Setting } from "../case.ts";

/** Creates a limiter with the size of the setting, and with further options. */
export type CreateFlexible = (options?: object) => Promise<RateLimiterAbstract>;

const WINDOW_SECONDS = 3_600;

function optionsOf({ id, limit }: Setting) {
  return { keyPrefix: id, tableName: id, points: limit, duration: WINDOW_SECONDS };
}

export async function flexibleInMemory(setting: Setting): Promise<CreateFlexible> {
  return async (options) => new RateLimiterMemory({ ...optionsOf(setting), ...options });
}

export async function flexibleOnRedis(setting: Setting): Promise<CreateFlexible> {
  const { Cluster, Redis } = await import("ioredis");
  const { url } = setting.server;
  const clusterPort = /^redis\+cluster:.*:(\d+)$/.exec(url)?.[1];
  const storeClient = clusterPort
    ? new Cluster([{ host: "127.0.0.1", port: Number(clusterPort) }])
    : new Redis(url);
  await storeClient.ping();
  return async (options) =>
    new RateLimiterRedis({ ...optionsOf(setting), storeClient, ...options });
}

export async function flexibleOnPostgres(setting: Setting): Promise<CreateFlexible> {
  const { Pool } = await import("pg");
  const storeClient = new Pool({ connectionString: setting.server.url });
  return (options) =>
    whenReady(
      (ready) => new RateLimiterPostgres({ ...optionsOf(setting), storeClient, ...options }, ready),
    );
}

/** Gives node:sqlite the interface of better-sqlite3, with the settings of Tidegate's store. */
export async function flexibleOnSqlite(setting: Setting): Promise<CreateFlexible> {
  const { DatabaseSync } = await import("node:sqlite");
  const database = new DatabaseSync(join(setting.server.url, `${setting.id}.db`));
  database.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL");
  const transaction = (work: () => unknown) => () => {
    database.exec("BEGIN");
    const result = work();
    database.exec("COMMIT");
    return result;
  };
  const storeClient = Object.assign(database, { transaction });
  const onSqlite = { ...optionsOf(setting), storeClient, storeType: "better-sqlite3" };
  return (options) =>
    whenReady((ready) => new RateLimiterSQLite({ ...onSqlite, ...options }, ready));
}

/** Resolves to a limiter when it has created its table. */
function whenReady(
  create: (ready: (error?: Error) => void) => RateLimiterAbstract,
): Promise<RateLimiterAbstract> {
  return new Promise((resolve, reject) => {
    const limiter = create((error) => (error ? reject(error) : resolve(limiter)));
  });
}
