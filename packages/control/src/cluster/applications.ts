// Applications publish the policies of their code in Redis, for the dashboard. Each version is stored once, under its
// digest, with the time of its last heartbeat. The dashboard publishes its settings of the history in return.

import { createHmac, hash } from "node:crypto";
import type { PolicyOptions } from "tidegate";
import type { RedisCommands } from "tidegate/internal/redis";

/** One version of an application. */
export interface Publication {
  /** Raise it if an earlier version would misread a publication. */
  readonly format: 1;
  readonly application: string;
  /** Each policy has its `coordination` set explicitly. */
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
  /** See fingerprintOf(). */
  readonly fingerprint?: string | undefined;
}

export const HISTORY_DEFAULTS: SharedHistorySettings = {
  enabled: true,
  keep: 7 * 86_400_000,
  keys: "plain",
};

/** Tells two secrets of the history apart. It reveals no more than a hashed key does. */
export function fingerprintOf(secret: string | undefined): string | undefined {
  return secret && createHmac("sha256", secret).update("").digest("hex").slice(0, 8);
}

export const PUBLISH_EVERY_MS = 10_000;
/** Publications are kept as long as the history, which refers to their policies. */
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
for i = 1, 3 do redis.call('PEXPIRE', KEYS[i], ${1_000 * KEEP_SECONDS}) end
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
): Promise<Partial<SharedHistorySettings> | undefined> {
  const keys = keysOf(prefix);
  const args = ["EVAL", PUBLISH, "4", ...keys, hash("sha256", json).slice(0, 16), `${ageMs}`];
  const [isStored, settings] = (await redis.send(keys[0]!, [...args, ""], WAIT_MS)) as [
    number | string,
    string,
  ];
  if (Number(isStored) === 0) await redis.send(keys[0]!, [...args, json], WAIT_MS);
  return settings === "" ? undefined : JSON.parse(settings);
}

export interface PublishedVersion extends Publication {
  readonly digest: string;
  /** The latest start of a process with this version. */
  readonly startMs: number;
  /** The time since its last heartbeat. */
  readonly silentMs: number;
}

/** Lists the published versions. It takes the same keys as PUBLISH. */
const LIST = `
local found, list = redis.call('ZRANGE', KEYS[2], 0, -1, 'WITHSCORES'), {}
for i = 1, #found, 2 do
  list[#list + 1] = { found[i], tonumber(found[i + 1]), tonumber(redis.call('HGET', KEYS[3], found[i])) or 0 }
end
return { tonumber(redis.call('TIME')[1]), list, (redis.call('MGET', KEYS[4])[1] or ''):match('^{.*}$') or '' }`;

const UNREADABLE =
  "the policies of an application cannot be read; if it has a newer version of Tidegate, upgrade the dashboard";

/** Loads each version once, and keeps it if Redis loses it. */
export class PublicationReader {
  readonly #redis: RedisCommands;
  readonly #keys: string[];
  readonly #settings: Partial<SharedHistorySettings>;
  #hasShared = false;
  /** By digest. `publication` is undefined if it is unreadable. */
  readonly #known = new Map<
    string,
    { publication: Publication | undefined; heartbeat: number; startMs: number }
  >();

  /** @param history the operator's settings. They are written to Redis once, and again if Redis loses them. */
  constructor(
    redis: RedisCommands,
    prefix: string,
    {
      secret,
      ...history
    }: Partial<SharedHistorySettings> & { readonly secret?: string | undefined },
  ) {
    this.#redis = redis;
    this.#keys = keysOf(prefix);
    this.#settings = history.keys ? { ...history, fingerprint: fingerprintOf(secret) } : history;
  }

  forgetVersions(): void {
    this.#known.clear();
  }

  async read() {
    const key = this.#keys[0]!;
    const send = (...args: string[]) => this.#redis.send(key, args, WAIT_MS);
    const reply = await send("EVAL", LIST, "4", ...this.#keys);
    const [now, list, stored] = reply as [number, [string, number, number][], string];
    const history: Partial<SharedHistorySettings> = JSON.parse(stored || "{}");
    if (Object.keys(this.#settings).length > 0 && !(stored && this.#hasShared)) {
      const json = JSON.stringify(Object.assign(history, this.#settings));
      // A full Redis rejects this write, but the reads below still work.
      this.#hasShared = await send("SET", this.#keys[3]!, json).then(Boolean, () => false);
    }
    for (const [digest, heartbeat, startMs] of list) {
      const known = this.#known.get(digest);
      const json = known ? "" : ((await send("HGET", key, digest)) as string | null);
      // The first heartbeat arrives before its version.
      if (json === null) continue;
      const publication = known ? known.publication : parsePublication(json);
      this.#known.set(digest, { publication, heartbeat, startMs });
    }
    const versions: PublishedVersion[] = [];
    let unreadable: string[] = [];
    const sorted = [...this.#known].sort(([, a], [, b]) => b.heartbeat - a.heartbeat);
    for (const [index, [digest, { publication, heartbeat, startMs }]] of sorted.entries()) {
      const silentMs = 1_000 * (now - heartbeat);
      if (index >= MAX_VERSIONS || now - heartbeat > KEEP_SECONDS) this.#known.delete(digest);
      else if (publication) versions.push({ ...publication, digest, startMs, silentMs });
      else if (silentMs < 3 * PUBLISH_EVERY_MS) unreadable = [UNREADABLE];
    }
    return { versions, unreadable, history };
  }
}

/** Checks only the outer shape. Each policy is validated later, so that an invalid one does not hide the others. */
function parsePublication(json: string): Publication | undefined {
  try {
    const parsed = JSON.parse(json);
    const { format, application, policies, setsOverrides } = parsed;
    const isValid =
      typeof application === "string" && policies instanceof Object && Array.isArray(setsOverrides);
    return format === 1 && isValid ? parsed : undefined;
  } catch {
    return undefined;
  }
}
