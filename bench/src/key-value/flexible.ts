// Opens the stores of rate-limiter-flexible on the drivers of the databases.

import { callbackify } from "node:util";
import {
  type RateLimiterAbstract,
  RateLimiterMemcache,
  RateLimiterMongo,
  RateLimiterMySQL,
} from "rate-limiter-flexible";
import type { DatabaseName } from "./workloads.ts";

interface Limit {
  readonly points: number;
  readonly duration: number;
}

/** The part of the package memcache-client that is needed here. */
interface MemcacheClient {
  incr(key: string, amount: number): Promise<string>;
  add(key: string, value: number, options: { lifetime: number }): Promise<unknown>;
  get(key: string): Promise<{ value: number } | undefined>;
}

/** Returns a client that all limiters of the process share. */
export function connect(database: DatabaseName, url: string, require: NodeJS.Require): unknown {
  switch (database) {
    case "mysql":
      return require("mysql2").createPool(url);
    case "mongodb":
      return new (require("mongodb").MongoClient)(url);
    case "memcached":
      return new (require("memcache-client").MemcacheClient)({ server: new URL(url).host });
  }
}

export async function openFlexible(
  database: DatabaseName,
  client: unknown,
  limit: Limit,
): Promise<RateLimiterAbstract> {
  switch (database) {
    case "mysql":
      return openOnMysql(client, limit);
    case "mongodb":
      return openOnMongodb(client, limit);
    case "memcached":
      return new RateLimiterMemcache({
        ...limit,
        storeClient: withCallbacks(client as MemcacheClient),
      });
  }
}

function openOnMysql(storeClient: unknown, limit: Limit): Promise<RateLimiterMySQL> {
  return new Promise((resolve, reject) => {
    const limiter = new RateLimiterMySQL({ ...limit, storeClient }, (error?: Error) => {
      if (error) reject(error);
      else resolve(limiter);
    });
  });
}

async function openOnMongodb(storeClient: unknown, limit: Limit): Promise<RateLimiterMongo> {
  // By default, it creates its indexes in the background, where a failure would not stop the benchmark.
  const limiter = new RateLimiterMongo({ ...limit, storeClient, disableIndexesCreation: true });
  await limiter.createIndexes();
  return limiter;
}

/** Gives memcache-client the interface of the package memcached, which rate-limiter-flexible expects. */
function withCallbacks(client: MemcacheClient) {
  return {
    incr: callbackify((key: string, amount: number) => client.incr(key, amount).then(Number)),
    add: callbackify((key: string, value: number, lifetime: number) =>
      client.add(key, value, { lifetime }),
    ),
    get: callbackify(async (key: string) => (await client.get(key))?.value ?? false),
  };
}
