// The dashboard's side of applications.ts: reads the versions of their policies that applications have published, and
// publishes the operator's settings of the history in return.

import type { RedisCommands } from "tidegate/internal/redis";
import {
  fingerprintOf,
  KEEP_SECONDS,
  MAX_VERSIONS,
  PUBLISH_EVERY_MS,
  type Publication,
  PublicationStore,
  type SharedHistorySettings,
} from "./applications.ts";
import { LIST_VERSIONS } from "./lua/scripts.ts";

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
    this.#store = new PublicationStore(redis, prefix);
    this.#settings = history.keys ? { ...history, fingerprint: fingerprintOf(secret) } : history;
  }

  forgetVersions(): void {
    this.#cache.clear();
  }

  /**
   * Syncs with Redis. Returns the versions, latest heartbeat first, a problem if a running one is unreadable, and the
   * settings of the history.
   */
  async read() {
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
    const isShared = storedJson !== "" && this.#hasSharedSettings;
    if (isShared || Object.keys(this.#settings).length === 0) return stored;

    const merged = { ...stored, ...this.#settings };
    const written = this.#store.setSettings(merged);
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

    const json = await this.#store.getVersion(digest);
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
