// All worlds, by the name that `npm run explore -- combinations` takes.

import type { RedisServer } from "tidegate-test-support/redis-server";
import { SqliteDatabase } from "../../../packages/tidegate/src/stores/sql/sqlite-database.ts";
import {
  inDatabase,
  inKeyValue,
  inMemory,
  inRedis,
  inSlots,
  libraryWorld,
} from "./library-worlds.ts";
import { serviceWorld } from "./service-world.ts";
import { slotByKey, slotByPolicyAndKey, type WorldKind } from "./world.ts";

/** @param server is called only by the worlds with "redis" in their name. */
export function createWorlds(server: () => RedisServer): Record<string, WorldKind> {
  const inSqlite = inDatabase(async (clock) => new SqliteDatabase(":memory:", clock));
  return {
    local: libraryWorld("local", 1, inMemory),
    "central-slots": { ...libraryWorld("central", 2, inSlots), slotOf: slotByKey },
    "central-redis": libraryWorld("central", 2, inRedis(server)),
    "central-sqlite": libraryWorld("central", 2, inSqlite),
    "central-key-value": { ...libraryWorld("central", 2, inKeyValue), slotOf: slotByPolicyAndKey },
    "hybrid-slots": { ...libraryWorld("hybrid", 3, inSlots), slotOf: slotByKey },
    "hybrid-redis": libraryWorld("hybrid", 2, inRedis(server)),
    "hybrid-sqlite": libraryWorld("hybrid", 2, inSqlite),
    "hybrid-key-value": { ...libraryWorld("hybrid", 2, inKeyValue), slotOf: slotByPolicyAndKey },
    gossip: libraryWorld("gossip", 3, inMemory),
    "service-local": serviceWorld("local"),
    "service-central": serviceWorld("central"),
    "service-hybrid": serviceWorld("hybrid"),
    "service-gossip": serviceWorld("gossip"),
  };
}
