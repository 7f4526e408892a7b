// Checks the settings of the section `redis`, which belong to the Redis of `store`.

import { parseRedisUrl } from "tidegate/validation";
import type { Problem } from "./problem.ts";
import { from, SETTING_NAMES, SETTINGS, type SettingName, type Settings } from "./settings.ts";

/** Returns the names of the settings of the section that are set. */
function namesIn(settings: Settings, section: RegExp): SettingName[] {
  return SETTING_NAMES.filter((name) => section.test(name) && settings[name] !== undefined);
}

/** Returns problems with the certificates for Redis. */
export function validateRedis(settings: Settings, wrong: ReadonlySet<SettingName>): Problem[] {
  const { store, redisTlsCert: cert, redisTlsKey: key } = settings;
  const [first] = namesIn(settings, /^redisTls/);
  if (first === undefined || store === undefined || store.value === "memory") return [];
  const set = settings[first]!;
  const refuse = (message: string) => [{ message: message + from(set), place: set.place }];
  if (!parseRedisUrl(store.value).tls) {
    return refuse(`${SETTINGS[first].path} must be left out unless store starts with rediss://`);
  }
  if ((cert === undefined) === (key === undefined)) return [];
  if (wrong.has("redisTlsCert") || wrong.has("redisTlsKey")) return [];
  return refuse("redis.tls.cert and redis.tls.key must be set together, got only one of them");
}

/** Returns a warning if there is no Redis to use the settings for. A file can be tried with TIDEGATE_STORE=memory. */
export function findUnusedRedis(settings: Settings): string[] {
  const [first] = namesIn(settings, /^redis/);
  const isUsed = settings.store !== undefined && settings.store.value !== "memory";
  if (first === undefined || isUsed) return [];
  const path = SETTINGS[first].path;
  return [`${path} has no effect with the store in memory; set store to the address of a Redis`];
}
