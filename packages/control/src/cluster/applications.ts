// Applications publish the policies of their code in Redis, for the dashboard. Each version is stored once, under its
// digest, with the time of its last heartbeat. The dashboard publishes its settings of the history in return.

import { hash } from "node:crypto";
import type { PolicyOptions } from "tidegate";
import type { RedisCommands } from "tidegate/internal/redis";
import { adminKey, CONNECT_TIMEOUT_MS } from "./admin-keyspace.ts";
import { PUBLISH_VERSION } from "./lua/scripts.ts";
import type { SharedHistorySettings } from "./shared-history-settings.ts";

/** One version of an application. */
export interface Publication {
  /** Raise it if an earlier release would misread a publication, and keep a reader for the earlier formats. */
  readonly format: 1;
  readonly application: string;
  /** Each policy has its `coordination` set explicitly. */
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  /** The policies for which the code has called setOverride(). The dashboard cannot see those overrides. */
  readonly setsOverrides: readonly string[];
  /** With a hashTag, the dashboard cannot find the counts. */
  readonly hasHashTag: boolean;
  readonly region?: string | undefined;
}

export const PUBLISH_EVERY_MS = 10_000;
/** Publications are kept as long as the history, which refers to their policies. */
export const KEEP_SECONDS = 7 * 86_400;
export const MAX_VERSIONS = 200;
const DIGEST_LENGTH = 16;

/** The Redis keys that applications and the dashboard share, and the commands on them. */
export class PublicationStore {
  readonly #redis: RedisCommands;
  readonly #publicationsKey: string;
  readonly #settingsKey: string;
  /** In the order that PUBLISH_VERSION and LIST_VERSIONS expect. */
  readonly #scriptKeys: readonly string[];

  constructor(redis: RedisCommands, prefix: string) {
    const key = (name: string) => adminKey(prefix, name);
    this.#redis = redis;
    this.#publicationsKey = key("publications");
    this.#settingsKey = key("history-settings");
    this.#scriptKeys = [this.#publicationsKey, key("heartbeats"), key("starts"), this.#settingsKey];
  }

  runScript<Reply>(script: string, args: readonly (string | number)[] = []): Promise<Reply> {
    return this.#send(["EVAL", script, this.#scriptKeys.length, ...this.#scriptKeys, ...args]);
  }

  /** Returns a Publication as JSON. */
  getVersion(digest: string): Promise<string | null> {
    return this.#send(["HGET", this.#publicationsKey, digest]);
  }

  setSettings(settings: Partial<SharedHistorySettings>): Promise<unknown> {
    return this.#send(["SET", this.#settingsKey, JSON.stringify(settings)]);
  }

  #send<Reply>(command: readonly (string | number)[]): Promise<Reply> {
    return this.#redis.send(
      this.#publicationsKey,
      command.map(String),
      CONNECT_TIMEOUT_MS,
    ) as Promise<Reply>;
  }
}

type PublishReply = [isStored: number | string, settings: string];

/**
 * Sends the heartbeat of a version, and the version itself if Redis lacks it. Returns the dashboard's settings, if any.
 * @param version a Publication as JSON, and for how long this process has run it.
 */
export async function publish(
  redis: RedisCommands,
  prefix: string,
  { json, ageMs }: { json: string; ageMs: number },
): Promise<Partial<SharedHistorySettings> | undefined> {
  const store = new PublicationStore(redis, prefix);
  const digest = hash("sha256", json).slice(0, DIGEST_LENGTH);
  const sendHeartbeat = (content: string) => {
    const args = [digest, ageMs, content, KEEP_SECONDS, MAX_VERSIONS];
    return store.runScript<PublishReply>(PUBLISH_VERSION, args);
  };

  // Redis usually has the version, so the first heartbeat leaves it out.
  const [isStored, settings] = await sendHeartbeat("");
  if (Number(isStored) === 0) await sendHeartbeat(json);
  return settings === "" ? undefined : JSON.parse(settings);
}
