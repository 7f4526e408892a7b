// Opens a limiter on the dump of each kind of store, for the samples whose calls are made at different times.

import type { Limiter } from "tidegate";
import type { Scope } from "tidegate-test-support/suite-scope";
import {
  dumpRedis,
  limiterOn,
  limiterOnRedis,
  type ObjectRow,
  openAdapter,
  openObjects,
  type RedisDump,
  redisWith,
} from "./library-formats.ts";

/** Opens a store on saved data at some time. */
export type Open<Dump> = (
  context: Scope,
  saved: Dump | undefined,
  nowUs: number,
) => Promise<{ limiter: Limiter; dump(): Dump | Promise<Dump> }>;

export const openRedis: Open<RedisDump> = async (context, saved, nowUs) => {
  const redis = await redisWith(context, saved);
  const limiter = await limiterOnRedis(redis, nowUs);
  return { limiter, dump: () => dumpRedis(redis, "tidegate:v*") };
};

export const openRows: Open<ObjectRow[]> = async (_, saved, nowUs) => {
  const { store, readRows } = openObjects(saved, nowUs);
  return { limiter: limiterOn(store), dump: readRows };
};

export const openKeyValues: Open<Record<string, string>> = async (_, saved, nowUs) => {
  const { store, readValues } = openAdapter(saved, nowUs);
  return { limiter: limiterOn(store), dump: readValues };
};
