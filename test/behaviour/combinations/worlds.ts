// All worlds, by the name that `npm run explore -- combinations` takes.

import type { RedisServer } from "tidegate-test-support/redis-server";
import { SqliteDatabase } from "../../../packages/tidegate/src/stores/sql/sqlite-database.ts";
import { inDatabase, inMemory, inRedis, inSlots, libraryWorld } from "./library-worlds.ts";
import { serviceWorld } from "./service-world.ts";
import type { WorldKind } from "./world.ts";

/** @param server is called only by the worlds with "redis" in their name. */
export function createWorlds(server: () => RedisServer): Record<string, WorldKind> {
  const inSqlite = inDatabase(async (clock) => new SqliteDatabase(":memory:", clock));
  return {
    local: libraryWorld("local", 1, inMemory),
    "central-slots": { ...libraryWorld("central", 2, inSlots), hasSlots: true },
    "central-redis": libraryWorld("central", 2, inRedis(server)),
    "central-sqlite": libraryWorld("central", 2, inSqlite),
    "hybrid-slots": { ...libraryWorld("hybrid", 3, inSlots), hasSlots: true },
    "hybrid-redis": libraryWorld("hybrid", 2, inRedis(server)),
    "hybrid-sqlite": libraryWorld("hybrid", 2, inSqlite),
    gossip: libraryWorld("gossip", 3, inMemory),
    "service-local": serviceWorld("local"),
    "service-central": serviceWorld("central"),
    "service-hybrid": serviceWorld("hybrid"),
    "service-gossip": serviceWorld("gossip"),
  };
}
