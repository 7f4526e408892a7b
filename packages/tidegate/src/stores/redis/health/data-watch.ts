// Warns if Redis has lost its data, would lose long counts in a restart, or has counts of another version of Tidegate.
//
// Each inspection updates a *mark* on every shard: a Redis key whose loss shows that counts are lost too (marks.ts).
// Inspections run beside the checks: once a minute while there are calls, and sooner after a call has failed.

import { DAY_US } from "../../../platform/time-units.ts";
import type { Policy } from "../../../policy/policy.ts";
import type { Listeners } from "../../../ports/listeners.ts";
import type { Warning } from "../../../ports/telemetry.ts";
import { KEY_VERSION } from "../protocol/key.ts";
import type { RedisCommands } from "../redis-commands.ts";
import { type Shards, spreadTags } from "../shards.ts";
import { type InspectServer, readInfo } from "./inspect-server.ts";
import { Marks, markKey, writeMark } from "./marks.ts";

const INTERVAL_US = 60_000_000;
/** A failed call may mean a restart of Redis, so the next inspection comes sooner. */
const INTERVAL_AFTER_FAILURE_US = 5_000_000;
const SINGLE_SERVER_TAG = "ping";

export interface DataWatchOptions {
  readonly commands: RedisCommands;
  readonly shards: Pick<Shards, "isKnown" | "groupOf">;
  readonly prefix: string;
  readonly listeners: Pick<Listeners, "all">;
  /** The store runs it at its start. Later inspections repeat it, because the settings of a server can change. */
  readonly inspectServer?: InspectServer;
}

export class DataWatch {
  readonly #options: DataWatchOptions;
  readonly #marks: Marks;
  #inspectedAtUs = Number.NEGATIVE_INFINITY;
  #intervalUs = INTERVAL_US;
  /** The name of a policy whose counts last a day or more, so that Redis should write them to disk. */
  #policyWithLongCounts: string | undefined;
  #isPersistenceKnown = false;

  constructor(options: DataWatchOptions) {
    this.#options = options;
    this.#marks = new Marks(options.commands);
  }

  /** Tells the watch of a policy whose counts are in this Redis. */
  use({ name, limits }: Policy): void {
    if (limits.some(({ windowUs }) => windowUs >= DAY_US)) this.#policyWithLongCounts ??= name;
  }

  /** Shortens the time until the next inspection. */
  inspectSoon(): void {
    this.#intervalUs = INTERVAL_AFTER_FAILURE_US;
  }

  /** Call it with each call to a Redis that answers. */
  inspectIfDue(nowUs: number): void {
    if (Math.abs(nowUs - this.#inspectedAtUs) >= this.#intervalUs) void this.inspect(nowUs);
  }

  /** Never rejects. A call that fails is taken as no sign of trouble, because outages have their own warning. */
  async inspect(nowUs: number): Promise<void> {
    const { shards, prefix, listeners, inspectServer } = this.#options;
    if (!shards.isKnown) return;

    const isFirst = this.#inspectedAtUs === Number.NEGATIVE_INFINITY;
    this.#inspectedAtUs = nowUs;
    this.#intervalUs = INTERVAL_US;
    const isAnyoneListening = listeners.all.some(({ onWarning }) => onWarning !== undefined);
    if (!isAnyoneListening) return;

    // A key's hash tag decides its shard. With shards, many tags are needed to put a mark on each.
    const tags = shards.groupOf ? spreadTags() : [SINGLE_SERVER_TAG];
    const keys = tags.map((tag) => markKey(prefix, tag));
    if (!isFirst) {
      for (const key of keys) void inspectServer?.(key);
    }
    await this.#warnOfRisks(keys, nowUs);
  }

  /** @param keys those of the marks. */
  async #warnOfRisks(keys: readonly string[], nowUs: number): Promise<void> {
    const persistence = this.#findPersistenceWarning(keys[0]!);
    const { lostKey, otherFormat } = await this.#marks.update(keys, nowUs);
    const persistenceWarning = await persistence;

    if (lostKey !== undefined) this.#warn(await this.#explainLoss(lostKey));
    if (otherFormat !== undefined) this.#warn(otherVersionWarning(otherFormat));
    if (persistenceWarning !== undefined) this.#warn(persistenceWarning);
  }

  /** A restart resets Redis' count of evicted keys. So if there are any, the mark may just have been evicted. */
  async #explainLoss(key: string): Promise<Warning> {
    const info = await readInfo(this.#options.commands, key, "stats").catch(() => "");
    const evictedKeys = /^evicted_keys:(\d+)/m.exec(info)?.[1] ?? "0";
    return evictedKeys === "0" ? LOST_DATA : evictionWarning(evictedKeys);
  }

  /** If a policy has long counts, asks Redis whether it writes them to disk. After one answer, it asks no more. */
  async #findPersistenceWarning(key: string): Promise<Warning | undefined> {
    const policy = this.#policyWithLongCounts;
    if (policy === undefined || this.#isPersistenceKnown) return undefined;

    try {
      const info = await readInfo(this.#options.commands, key, "persistence");
      this.#isPersistenceKnown = true;
      return info.includes("aof_enabled:0") ? persistenceWarningFor(policy) : undefined;
    } catch {
      return undefined;
    }
  }

  #warn(warning: Warning): void {
    for (const telemetry of this.#options.listeners.all) {
      telemetry.onWarning?.(warning);
    }
  }
}

/** A serverless store has no DataWatch. It calls this instead, once in each process. Never rejects. */
export async function warnOfOtherVersion(
  commands: RedisCommands,
  prefix: string,
  warn: (warning: Warning) => void,
): Promise<void> {
  const mark = await writeMark(commands, markKey(prefix, SINGLE_SERVER_TAG)).catch(() => undefined);
  if (mark?.otherFormat !== undefined) warn(otherVersionWarning(mark.otherFormat));
}

const LOST_DATA: Warning = {
  code: "TIDEGATE_STORE_LOST_DATA",
  message:
    "Redis has lost data: it was restarted, flushed or replaced, or has evicted keys. The affected keys start " +
    "again with their full limit. Set appendonly yes and maxmemory-policy noeviction in Redis.",
};

function evictionWarning(count: string): Warning {
  const message =
    `Redis is full, and has evicted ${count} keys since its start. The affected keys start again with their ` +
    "full limit. Give Redis more memory, and set maxmemory-policy to noeviction.";
  return { code: "TIDEGATE_REDIS_EVICTS", message };
}

function otherVersionWarning(format: string): Warning {
  const message =
    `Another version of Tidegate has counts in this Redis, in format ${format}. This one reads only ${KEY_VERSION}, ` +
    "so the two versions count separately, and together can exceed the limit. Run one version on all nodes.";
  return { code: "TIDEGATE_OTHER_VERSION", message };
}

function persistenceWarningFor(policy: string): Warning {
  const message =
    `Redis has appendonly no, but the counts of policy ${policy} last a day or more. A restart of Redis can ` +
    "lose everything counted since its last snapshot. Set appendonly yes in Redis.";
  return { code: "TIDEGATE_STORE_NOT_PERSISTENT", message };
}
