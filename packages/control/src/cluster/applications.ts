// Applications publish the policies of their code in Redis, for the dashboard. Each version is stored once, under its
// digest, with the time of its last heartbeat. The dashboard publishes its settings of the history in return.

import { createHmac, hash } from "node:crypto";
import type { PolicyOptions } from "tidegate";
import type { RedisCommands } from "tidegate/internal/redis";
import { adminKey, CONNECT_TIMEOUT_MS } from "./admin-keyspace.ts";
import { LIST_VERSIONS, PUBLISH_VERSION } from "./lua/scripts.ts";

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
  if (!secret) return secret;
  return createHmac("sha256", secret).update("").digest("hex").slice(0, 8);
}

export const PUBLISH_EVERY_MS = 10_000;
/** Publications are kept as long as the history, which refers to their policies. */
const KEEP_SECONDS = 7 * 86_400;
const MAX_VERSIONS = 200;
const DIGEST_LENGTH = 16;
/** A version that has missed three heartbeats no longer runs. */
const STOPPED_AFTER_MS = 3 * PUBLISH_EVERY_MS;

/** The keys of both scripts, in their order. */
type Keys = readonly [publications: string, heartbeats: string, starts: string, settings: string];

function keysOf(prefix: string): Keys {
  const key = (name: string) => adminKey(prefix, name);
  return [key("publications"), key("heartbeats"), key("starts"), key("history-settings")];
}

function send<Reply>(
  redis: RedisCommands,
  [slotKey]: Keys,
  command: readonly (string | number)[],
): Promise<Reply> {
  return redis.send(slotKey, command.map(String), CONNECT_TIMEOUT_MS) as Promise<Reply>;
}

type PublishReply = [isStored: number | string, settings: string];
type ListedVersion = [digest: string, heartbeatSeconds: number, startMs: number];
type ListReply = [nowSeconds: number, versions: ListedVersion[], settings: string];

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
  const digest = hash("sha256", json).slice(0, DIGEST_LENGTH);
  const sendHeartbeat = (content: string) => {
    const args = [digest, ageMs, content, KEEP_SECONDS, MAX_VERSIONS];
    return send<PublishReply>(redis, keys, [
      "EVAL",
      PUBLISH_VERSION,
      keys.length,
      ...keys,
      ...args,
    ]);
  };

  const [isStored, settings] = await sendHeartbeat("");
  if (Number(isStored) === 0) await sendHeartbeat(json);
  return settings === "" ? undefined : JSON.parse(settings);
}

export interface PublishedVersion extends Publication {
  readonly digest: string;
  /** The latest start of a process with this version. */
  readonly startMs: number;
  /** The time since its last heartbeat. */
  readonly silentMs: number;
}

interface CachedVersion {
  /** Undefined if it is unreadable. */
  readonly publication: Publication | undefined;
  readonly heartbeatSeconds: number;
  readonly startMs: number;
}

const UNREADABLE =
  "the policies of an application cannot be read; if it has a newer version of Tidegate, upgrade the dashboard";

/** The dashboard's side. It loads each version once, and keeps it if Redis loses it. */
export class PublicationReader {
  readonly #redis: RedisCommands;
  readonly #keys: Keys;
  readonly #settings: Partial<SharedHistorySettings>;
  #hasSharedSettings = false;
  /** By digest. */
  readonly #cache = new Map<string, CachedVersion>();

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
    this.#cache.clear();
  }

  /** Returns the versions, latest heartbeat first, a problem if a running one is unreadable, and the settings. */
  async read() {
    const keys = this.#keys;
    const command = ["EVAL", LIST_VERSIONS, keys.length, ...keys];
    const [nowSeconds, listed, storedSettings] = await send<ListReply>(this.#redis, keys, command);
    const history = await this.#shareSettings(storedSettings);
    for (const version of listed) await this.#load(version);

    const versions: PublishedVersion[] = [];
    let hasUnreadable = false;
    const sorted = [...this.#cache].sort(([, a], [, b]) => b.heartbeatSeconds - a.heartbeatSeconds);
    for (const [rank, [digest, { publication, heartbeatSeconds, startMs }]] of sorted.entries()) {
      const silentMs = 1_000 * (nowSeconds - heartbeatSeconds);
      if (rank >= MAX_VERSIONS || silentMs > 1_000 * KEEP_SECONDS) {
        this.#cache.delete(digest);
      } else if (publication !== undefined) {
        versions.push({ ...publication, digest, startMs, silentMs });
      } else if (silentMs < STOPPED_AFTER_MS) {
        hasUnreadable = true;
      }
    }
    return { versions, unreadable: hasUnreadable ? [UNREADABLE] : [], history };
  }

  /** Writes the operator's settings over the stored ones if that is still to be done. Returns those in force. */
  async #shareSettings(storedJson: string): Promise<Partial<SharedHistorySettings>> {
    const stored: Partial<SharedHistorySettings> = JSON.parse(storedJson || "{}");
    const isShared = storedJson !== "" && this.#hasSharedSettings;
    if (isShared || Object.keys(this.#settings).length === 0) return stored;

    const [, , , settingsKey] = this.#keys;
    const merged = { ...stored, ...this.#settings };
    const written = send(this.#redis, this.#keys, ["SET", settingsKey, JSON.stringify(merged)]);
    // A full Redis rejects this write, but reads still work.
    this.#hasSharedSettings = await written.then(Boolean, () => false);
    return merged;
  }

  /** Updates a version in the cache. Fetches its publication if it is new. */
  async #load([digest, heartbeatSeconds, startMs]: ListedVersion): Promise<void> {
    const cached = this.#cache.get(digest);
    if (cached !== undefined) {
      this.#cache.set(digest, { ...cached, heartbeatSeconds, startMs });
      return;
    }

    const [publicationsKey] = this.#keys;
    const json = await send<string | null>(this.#redis, this.#keys, [
      "HGET",
      publicationsKey,
      digest,
    ]);
    // The first heartbeat arrives before its version.
    if (json === null) return;
    this.#cache.set(digest, { publication: parsePublication(json), heartbeatSeconds, startMs });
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
