// Warns if Redis has lost its data, would lose long counts in a restart, or has counts of another version. It runs
// beside the checks: once a minute while there are calls, and soon after a call has failed, as after a restart.

import type { Policy } from "../../../policy/policy.ts";
import type { Listeners } from "../../../ports/listeners.ts";
import type { Warning } from "../../../ports/telemetry.ts";
import { CALL_TIMEOUT_MS } from "../connection/open-ioredis.ts";
import { KEY_VERSION } from "../protocol/key.ts";
import type { RedisCommands } from "../redis-commands.ts";
import { REPEAT_US, type Shards, spreadTags } from "../shards.ts";
import { type InspectServer, readInfo } from "./inspect-server.ts";

const DAY_US = 86_400_000_000;
/** Shortest time between two inspections, if calls keep failing. */
const SOON_US = 5_000_000;

/**
 * A mark has the time of its first write, the number of its writes, and the format of its last writer. It lasts for a
 * day. All versions share it, so its name and layout must stay. Returns it with the format of the writer before.
 */
const MARK = `
local since, writes, format = string.match(redis.call('MGET', KEYS[1])[1] or '', '^(%d+) (%d+) ?(%w*)$')
since, writes = since or table.concat(redis.call('TIME')), (writes or 0) + 1
redis.call('SET', KEYS[1], since .. ' ' .. writes .. ' ${KEY_VERSION}', 'PX', ${DAY_US / 1_000})
return since .. ' ' .. writes .. ' ' .. (format or '')`;

async function writeMark(commands: RedisCommands, key: string): Promise<string[]> {
  return String(await commands.send(key, ["EVAL", MARK, "1", key], CALL_TIMEOUT_MS)).split(" ");
}

const LOST: Warning = {
  code: "TIDEGATE_STORE_LOST_DATA",
  message:
    "Redis has lost data: it was restarted, flushed or replaced, or has evicted keys. The affected keys start " +
    "again with their full limit. Set appendonly yes and maxmemory-policy noeviction in Redis.",
};

const otherVersion = (format: string): Warning => ({
  code: "TIDEGATE_OTHER_VERSION",
  message:
    `Another version of Tidegate has counts in this Redis, in format ${format}. This one reads only ${KEY_VERSION}, ` +
    "so the two versions count separately, and together can exceed the limit. Run one version on all nodes.",
});

/** In place of a watch, a serverless store writes one mark in each process. Never rejects. */
export async function warnOfOtherVersion(
  commands: RedisCommands,
  prefix: string,
  warn: (warning: Warning) => void,
): Promise<void> {
  const [, , format] = await writeMark(commands, `${prefix}:{ping}:mark`).catch(() => []);
  if (format && format !== KEY_VERSION) warn(otherVersion(format));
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
  #inspectedAt = Number.NEGATIVE_INFINITY;
  #waitUs = REPEAT_US;
  readonly #options: DataWatchOptions;
  /** By Redis key, as last read. */
  readonly #marks = new Map<string, { since: string; writes: number; at: number }>();
  /** The name of a policy with a long window. */
  #long: string | undefined;
  /** A format other than KEY_VERSION that a mark had in this inspection. */
  #otherFormat: string | undefined;
  #isPersistenceKnown = false;

  constructor(options: DataWatchOptions) {
    this.#options = options;
  }

  use({ name, limits }: Policy): void {
    if (limits.some(({ windowUs }) => windowUs >= DAY_US)) this.#long ??= name;
  }

  failed(): void {
    this.#waitUs = SOON_US;
  }

  /** Call it with each call to a Redis that answers. */
  inspectIfDue(now: number): void {
    if (Math.abs(now - this.#inspectedAt) >= this.#waitUs) void this.inspect(now);
  }

  /** Never rejects. */
  async inspect(now: number): Promise<void> {
    const { shards, prefix, listeners, inspectServer } = this.#options;
    if (!shards.isKnown) return;
    const isFirst = this.#inspectedAt === Number.NEGATIVE_INFINITY;
    this.#inspectedAt = now;
    this.#waitUs = REPEAT_US;
    if (!listeners.all.some(({ onWarning }) => onWarning !== undefined)) return;
    const warn = (warning: Warning) => {
      for (const telemetry of listeners.all) telemetry.onWarning?.(warning);
    };
    const keys = (shards.groupOf ? spreadTags() : ["ping"]).map((tag) => `${prefix}:{${tag}}:mark`);
    if (!isFirst) for (const key of keys) void inspectServer?.(key);
    const isAsked = this.#long !== undefined && !this.#isPersistenceKnown;
    const [isVolatile, ...losses] = await Promise.all([
      isAsked && this.#lacksAppendOnlyFile(keys[0]!).catch(() => false),
      ...keys.map((key) => this.#isLost(key, now).catch(() => false)),
    ]);
    if (losses.includes(true)) warn(await this.#explainLoss(keys[losses.indexOf(true)]!));
    if (this.#otherFormat !== undefined) warn(otherVersion(this.#otherFormat));
    this.#otherFormat = undefined;
    if (!isVolatile) return;
    const message =
      `Redis has appendonly no, but the counts of policy ${this.#long} last a day or more. A restart of Redis can ` +
      "lose everything counted since its last snapshot. Set appendonly yes in Redis.";
    warn({ code: "TIDEGATE_STORE_NOT_PERSISTENT", message });
  }

  async #isLost(key: string, at: number): Promise<boolean> {
    const last = this.#marks.get(key);
    const [since = "", writes, format] = await writeMark(this.#options.commands, key);
    if (format && format !== KEY_VERSION) this.#otherFormat = format;
    this.#marks.set(key, { since, writes: Number(writes), at });
    // Fewer writes show an older snapshot.
    const differs = since !== last?.since || Number(writes) <= last.writes;
    return last !== undefined && at - last.at < 0.9 * DAY_US && differs;
  }

  /** A restart resets the count of evicted keys. So if there are any, only the mark may be gone. */
  async #explainLoss(key: string): Promise<Warning> {
    const info = await readInfo(this.#options.commands, key, "stats").catch(() => "");
    const count = /^evicted_keys:(\d+)/m.exec(info)?.[1] ?? "0";
    if (count === "0") return LOST;
    const message =
      `Redis is full, and has evicted ${count} keys since its start. The affected keys start again with their ` +
      "full limit. Give Redis more memory, and set maxmemory-policy to noeviction.";
    return { code: "TIDEGATE_REDIS_EVICTS", message };
  }

  async #lacksAppendOnlyFile(key: string): Promise<boolean> {
    const info = await readInfo(this.#options.commands, key, "persistence");
    this.#isPersistenceKnown = true;
    return info.includes("aof_enabled:0");
  }
}
