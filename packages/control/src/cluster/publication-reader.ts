// The dashboard's side of applications.ts: reads the versions of their policies that applications have published, and
// publishes the operator's settings of the history in return.

import type { RedisCommands } from "tidegate/internal/redis";
import {
  KEEP_SECONDS,
  MAX_VERSIONS,
  PUBLISH_EVERY_MS,
  type Publication,
  PublicationStore,
} from "./applications.ts";
import { LIST_VERSIONS } from "./lua/scripts.ts";
import { fingerprintOf, type SharedHistorySettings } from "./shared-history-settings.ts";

/** A version that has missed three heartbeats no longer runs. */
const STOPPED_AFTER_MS = 3 * PUBLISH_EVERY_MS;

type ListedVersion = [digest: string, heartbeatSeconds: number, startMs: number];
type ListReply = [nowSeconds: number, versions: ListedVersion[], settings: string];

export interface PublishedVersion extends Publication {
  readonly digest: string;
  /** The latest start of a process with this version. */
  readonly startMs: number;
  /** The time since its last heartbeat. */
  readonly silentMs: number;
}

/** The settings of the history that the operator has given. The others keep their stored values. */
type OperatorSettings = Partial<SharedHistorySettings> & { readonly secret?: string | undefined };

interface Publications {
  /** Latest heartbeat first. */
  readonly versions: PublishedVersion[];
  /** Has a problem if a running version cannot be read. */
  readonly unreadable: string[];
  /** The settings of the history that are in force. */
  readonly history: Partial<SharedHistorySettings>;
}

interface CachedVersion {
  /** Undefined if it is unreadable. */
  readonly publication: Publication | undefined;
  readonly heartbeatSeconds: number;
  readonly startMs: number;
}

const UNREADABLE =
  "the policies of an application cannot be read; if it has a newer version of Tidegate, upgrade the dashboard";

/** It loads each version once, and keeps it if Redis loses it. */
export class PublicationReader {
  readonly #store: PublicationStore;
  readonly #settings: Partial<SharedHistorySettings>;
  #hasWrittenSettings = false;
  /** By digest. */
  readonly #cache = new Map<string, CachedVersion>();

  /** @param history the operator's settings. They are written to Redis once, and again if Redis loses them. */
  constructor(redis: RedisCommands, prefix: string, history: OperatorSettings) {
    this.#store = new PublicationStore(redis, prefix);
    this.#settings = withoutSecret(history);
  }

  forgetVersions(): void {
    this.#cache.clear();
  }

  /** Reads what Redis has, and writes the operator's settings if it lacks them. */
  async read(): Promise<Publications> {
    const [nowSeconds, listed, storedSettings] =
      await this.#store.runScript<ListReply>(LIST_VERSIONS);
    const history = await this.#shareSettings(storedSettings);
    for (const version of listed) await this.#load(version);
    this.#evictOld(nowSeconds);

    const versions: PublishedVersion[] = [];
    let hasUnreadable = false;
    for (const [digest, { publication, heartbeatSeconds, startMs }] of this.#latestFirst()) {
      const silentMs = 1_000 * (nowSeconds - heartbeatSeconds);
      if (publication !== undefined) versions.push({ ...publication, digest, startMs, silentMs });
      else if (silentMs < STOPPED_AFTER_MS) hasUnreadable = true;
    }
    return { versions, unreadable: hasUnreadable ? [UNREADABLE] : [], history };
  }

  #evictOld(nowSeconds: number): void {
    for (const [rank, [digest, { heartbeatSeconds }]] of this.#latestFirst().entries()) {
      const hasExpired = nowSeconds - heartbeatSeconds > KEEP_SECONDS;
      if (rank >= MAX_VERSIONS || hasExpired) this.#cache.delete(digest);
    }
  }

  #latestFirst(): [digest: string, version: CachedVersion][] {
    return [...this.#cache].sort(([, a], [, b]) => b.heartbeatSeconds - a.heartbeatSeconds);
  }

  /** Writes the operator's settings over the stored ones if that is still to be done. Returns those in force. */
  async #shareSettings(storedJson: string): Promise<Partial<SharedHistorySettings>> {
    const stored: Partial<SharedHistorySettings> = JSON.parse(storedJson || "{}");
    const isUpToDate = storedJson !== "" && this.#hasWrittenSettings;
    if (isUpToDate || Object.keys(this.#settings).length === 0) return stored;

    const merged = { ...stored, ...this.#settings };
    // A full Redis rejects this write, but reads still work. The next read tries again.
    const reply = await this.#store.setSettings(merged).catch(() => undefined);
    this.#hasWrittenSettings = Boolean(reply);
    return merged;
  }

  /** Updates a version in the cache. Fetches its publication if it is new. */
  async #load([digest, heartbeatSeconds, startMs]: ListedVersion): Promise<void> {
    const cached = this.#cache.get(digest);
    if (cached !== undefined) {
      this.#cache.set(digest, { ...cached, heartbeatSeconds, startMs });
      return;
    }

    const json = await this.#store.getVersion(digest);
    // The first heartbeat arrives before its version.
    if (json === null) return;
    this.#cache.set(digest, { publication: parsePublication(json), heartbeatSeconds, startMs });
  }
}

/** The secret stays out of Redis. It belongs to the setting `keys`, so its fingerprint is stored only with that. */
function withoutSecret({ secret, ...settings }: OperatorSettings): Partial<SharedHistorySettings> {
  return settings.keys ? { ...settings, fingerprint: fingerprintOf(secret) } : settings;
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
