// Warns if Redis has lost its data, would lose long counts in a restart, or has counts of another version of Tidegate.
//
// Each inspection updates a *mark* on every shard: a Redis key with the time of its first write, and the number of its
// writes. If that time has changed, or the number has not risen, Redis has lost the mark, and likely counts too.
// Inspections run beside the checks: once a minute while there are calls, and sooner after a call has failed.

import { DAY_US } from "../../../platform/time-units.ts";
import type { Policy } from "../../../policy/policy.ts";
import type { Listeners } from "../../../ports/listeners.ts";
import type { Warning } from "../../../ports/telemetry.ts";
import { KEY_VERSION } from "../protocol/key.ts";
import type { RedisCommands } from "../redis-commands.ts";
import { type Shards, spreadTags } from "../shards.ts";
import { CALL_TIMEOUT_MS } from "../timeouts.ts";
import { type InspectServer, readInfo } from "./inspect-server.ts";

const INTERVAL_US = 60_000_000;
/** A failed call may mean a restart of Redis, so the next inspection comes sooner. */
const INTERVAL_AFTER_FAILURE_US = 5_000_000;
const MARK_TTL_US = DAY_US;
const SINGLE_SERVER_TAG = "ping";

/**
 * Updates a mark, which is the string "SINCE WRITES FORMAT", and returns it with the format of the previous writer.
 * If it finds "1700000000123456 7 x", it stores write 8 with our format, and returns "1700000000123456 8 x".
 * All versions of Tidegate share the mark, so its name and layout must stay.
 */
const UPDATE_MARK = `
local since, writes, format = string.match(redis.call('MGET', KEYS[1])[1] or '', '^(%d+) (%d+) ?(%w*)$')
since, writes = since or table.concat(redis.call('TIME')), (writes or 0) + 1
redis.call('SET', KEYS[1], since .. ' ' .. writes .. ' ${KEY_VERSION}', 'PX', ${MARK_TTL_US / 1_000})
return since .. ' ' .. writes .. ' ' .. (format or '')`;

interface Mark {
  /** The time of its first write, by Redis' clock. It is only compared. */
  readonly since: string;
  readonly writes: number;
  /** The key format of the previous writer, if it is not ours. */
  readonly otherFormat: string | undefined;
}

interface MarkReading extends Mark {
  readonly readAtUs: number;
}

interface Findings {
  /** The key of the first mark that Redis has lost. */
  readonly lostKey: string | undefined;
  /** A key format that is not ours. If the shards report several, the one in the last reply. */
  readonly otherFormat: string | undefined;
}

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
  /** The marks as last read, by Redis key. */
  readonly #marks = new Map<string, MarkReading>();
  #inspectedAtUs = Number.NEGATIVE_INFINITY;
  #intervalUs = INTERVAL_US;
  /** The name of a policy whose counts last a day or more, so that Redis should write them to disk. */
  #policyWithLongCounts: string | undefined;
  #isPersistenceKnown = false;

  constructor(options: DataWatchOptions) {
    this.#options = options;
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
    const { lostKey, otherFormat } = await this.#updateMarks(keys, nowUs);
    const persistenceWarning = await persistence;

    if (lostKey !== undefined) this.#warn(await this.#explainLoss(lostKey));
    if (otherFormat !== undefined) this.#warn(otherVersionWarning(otherFormat));
    if (persistenceWarning !== undefined) this.#warn(persistenceWarning);
  }

  /** Updates all marks at once, and compares each with its last reading. */
  async #updateMarks(keys: readonly string[], nowUs: number): Promise<Findings> {
    const lostKeys = new Set<string>();
    let otherFormat: string | undefined;

    const update = async (key: string) => {
      const last = this.#marks.get(key);
      const mark = { ...(await writeMark(this.#options.commands, key)), readAtUs: nowUs };
      this.#marks.set(key, mark);

      if (last !== undefined && wasLostBetween(last, mark)) lostKeys.add(key);
      otherFormat = mark.otherFormat ?? otherFormat;
    };
    await Promise.allSettled(keys.map(update));

    return { lostKey: keys.find((key) => lostKeys.has(key)), otherFormat };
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

function wasLostBetween(last: MarkReading, next: MarkReading): boolean {
  // After a long time without calls, the mark may simply have expired.
  const shouldExist = next.readAtUs - last.readAtUs < 0.9 * MARK_TTL_US;
  // A new mark has another start. One from an older snapshot has too few writes.
  return shouldExist && (next.since !== last.since || next.writes <= last.writes);
}

function markKey(prefix: string, tag: string): string {
  return `${prefix}:{${tag}}:mark`;
}

async function writeMark(commands: RedisCommands, key: string): Promise<Mark> {
  const reply = await commands.send(key, ["EVAL", UPDATE_MARK, "1", key], CALL_TIMEOUT_MS);
  const [since = "", writes, format] = String(reply).split(" ");
  const otherFormat = format && format !== KEY_VERSION ? format : undefined;
  return { since, writes: Number(writes), otherFormat };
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
