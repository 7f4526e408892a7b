// Applications publish the policies of their code in Redis, for the dashboard. Each version is stored once, under its
// digest, with the time of its last heartbeat. The dashboard publishes its settings of the history in return.

import { hash } from "node:crypto";
import type { PolicyOptions } from "tidegate";
import type { RedisCommands } from "tidegate/internal/redis";

/** One version of an application. */
export interface Publication {
  /** Raise it if an earlier version would misread a publication. */
  readonly format: 1;
  readonly application: string;
  /** Each has its coordination. */
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  /** The policies for which the code has called setOverride(). The dashboard does not have those overrides. */
  readonly setsOverrides: readonly string[];
  /** With a hashTag, the dashboard cannot find the counts. */
  readonly hasHashTag: boolean;
  readonly region?: string | undefined;
}

/** The dashboard's settings of the history, without the secret. */
export interface SharedHistorySettings {
  readonly enabled: boolean;
  readonly keep: number;
  readonly keys: "plain" | "hashed" | "off";
}

export const PUBLISH_EVERY_MS = 10_000;
/** As long as the history, which names these policies. */
const KEEP_SECONDS = 7 * 86_400;
const MAX_VERSIONS = 200;
const WAIT_MS = 1_000;

/**
 * Keys: the publications, their heartbeats in seconds, the latest start of each in milliseconds, and the settings.
 * Arguments: the digest, the age of this version in the process, and its JSON or "".
 */
const PUBLISH = `
local time = redis.call('TIME')
if ARGV[3] ~= '' then redis.call('HSET', KEYS[1], ARGV[1], ARGV[3]) end
redis.call('ZADD', KEYS[2], time[1], ARGV[1])
local start = math.floor(time[1] * 1000 + time[2] / 1000 - ARGV[2])
if start > (tonumber(redis.call('HGET', KEYS[3], ARGV[1])) or 0) then redis.call('HSET', KEYS[3], ARGV[1], start) end
local oldest = redis.call('ZRANGE', KEYS[2], 0, 0, 'WITHSCORES')
if time[1] - oldest[2] > ${KEEP_SECONDS} or redis.call('ZCARD', KEYS[2]) > ${MAX_VERSIONS} then
  redis.call('HDEL', KEYS[1], oldest[1])
  redis.call('ZREM', KEYS[2], oldest[1])
  redis.call('HDEL', KEYS[3], oldest[1])
end
for i = 1, 3 do redis.call('EXPIRE', KEYS[i], ${KEEP_SECONDS}) end
return { redis.call('HEXISTS', KEYS[1], ARGV[1]), redis.call('MGET', KEYS[4])[1] or '' }`;

const keysOf = (prefix: string) =>
  ["publications", "heartbeats", "starts", "history-settings"].map(
    (name) => `${prefix}:{admin}:${name}`,
  );

/**
 * Sends the heartbeat of a version, and the version itself if Redis lacks it. Returns the dashboard's settings, if any.
 * @param version a Publication as JSON, and for how long this process has run it.
 */
export async function publish(
  redis: RedisCommands,
  prefix: string,
  { json, ageMs }: { json: string; ageMs: number },
): Promise<SharedHistorySettings | undefined> {
  const keys = keysOf(prefix);
  const args = ["EVAL", PUBLISH, "4", ...keys, hash("sha256", json).slice(0, 16), `${ageMs}`];
  const [isStored, settings] = (await redis.send(keys[0]!, [...args, ""], WAIT_MS)) as [
    number,
    string,
  ];
  if (!isStored) await redis.send(keys[0]!, [...args, json], WAIT_MS);
  return settings === "" ? undefined : JSON.parse(settings);
}
