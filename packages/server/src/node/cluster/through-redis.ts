// Nodes that share a Redis. It has the primary copy of the log, and the names of the nodes. Nodes store their reports
// only while somebody watches them. All keys are in one slot.

import type { RedisCommands } from "tidegate/redis";
import { messageOf } from "tidegate/validation";
import { type ClaimPage, PAGE_ENTRIES, RETENTION_MS } from "tidegate-quota";
import { type Timers, within } from "../../base/timers.ts";
import { type Cluster, type LogReplica, type OwnNode, POLL_MS, type Version } from "./cluster.ts";

/** The longest wait for a connection. */
const WAIT_MS = 1_000;
const LEAVE_MS = 200;
const HEARTBEAT_MS = 10_000;
const REPORT_MS = 1_000;
const REPORT_TTL_MS = 5_000;
const WATCH_TTL_MS = 30_000;
/** A node without a heartbeat stays on the list for this long. */
const NODE_TTL_MS = 60_000;

/** Scripts, so that a proxy reads the log on the server of its digest, on which SWAP has written it. */
const READ = "return redis.call('MGET', unpack(KEYS))";
const EXISTS = "return redis.call('EXISTS', KEYS[2])";

/** Redis may evict the log and keep its digest. A digest alone counts as no log. */
const SWAP = `
local digest = redis.call('EXISTS', KEYS[2]) == 1 and redis.call('MGET', KEYS[1])[1] or ''
if digest ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[2], ARGV[3])
redis.call('SET', KEYS[1], ARGV[2])
return 1`;

const HEARTBEAT = `
local now = redis.call('TIME')[1] * 1000
redis.call('ZADD', KEYS[1], now, ARGV[1])
redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, now - ARGV[2])
redis.call('PEXPIRE', KEYS[1], ARGV[2])`;

/** The ClaimLog, as a sorted set. The position of an entry is its time in microseconds. */
const CLAIMS = `
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
local last = tonumber(redis.call('ZREVRANGE', KEYS[1], 0, 0, 'WITHSCORES')[2] or 0)
local after = tonumber(ARGV[2]) > last and '0' or ARGV[2]
if ARGV[1] ~= '' then
  redis.call('ZADD', KEYS[1], math.max(now, last + 1), ARGV[1])
  redis.call('PEXPIRE', KEYS[1], ${RETENTION_MS})
end
redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, now - ${RETENTION_MS} * 1000)
local found = redis.call('ZRANGEBYSCORE', KEYS[1], '(' .. after, '+inf', 'WITHSCORES', 'LIMIT', 0, ${PAGE_ENTRIES})
local page = {}
for i = 1, #found, 2 do
  local position = tonumber(found[i + 1])
  page[#page + 1] = { position, math.max(0, now - position) / 1000, found[i] }
end
return page`;

type Texts = (string | null)[];

export class ThroughRedis implements Cluster, LogReplica {
  readonly #redis: RedisCommands;
  readonly #prefix: string;
  readonly #node: OwnNode;
  readonly #timers: Timers;
  #heartbeatAtMs = Number.NEGATIVE_INFINITY;
  #reportAtMs = Number.NEGATIVE_INFINITY;

  constructor(redis: RedisCommands, prefix: string, node: OwnNode, timers: Timers) {
    this.#redis = redis;
    this.#prefix = prefix;
    this.#node = node;
    this.#timers = timers;
  }

  primary(): LogReplica {
    return this;
  }

  next(): undefined {}

  async read(known: string): ReturnType<LogReplica["read"]> {
    const keys = [this.#key("digest"), this.#key("changes")];
    const [[current, watched], exists] = await Promise.all([
      this.#get("digest", "watched"),
      this.#send("EVAL", EXISTS, 2, ...keys),
    ]);
    // If this fails, the other nodes show this one as silent.
    this.#announce(watched !== null).catch(() => undefined);
    if (current === known && exists === 1) return { digest: known };
    const [digest, text] = await this.#send<Texts>("EVAL", READ, 2, ...keys);
    return { digest: (text && digest) ?? "", text: text ?? undefined };
  }

  async swap(expected: string, { digest, text }: Version): Promise<boolean> {
    const keys = [this.#key("digest"), this.#key("changes")];
    return (await this.#send("EVAL", SWAP, 2, ...keys, expected, digest, text)) === 1;
  }

  async reports(): ReturnType<Cluster["reports"]> {
    const [[watched], all] = await Promise.all([
      this.#get("watched"),
      this.#send<string[]>("ZRANGE", this.#key("nodes"), 0, -1),
      this.#send("SET", this.#key("watched"), 1, "PX", WATCH_TTL_MS),
    ]);
    const names = all.filter((name) => name !== this.#node.name);
    if (names.length === 0) return new Map();
    // If the watch has just begun, the other nodes need a moment for their first report.
    for (let retries = watched === null ? 4 : 0; ; retries -= 1) {
      const texts = await this.#get(...names.map((name) => `report:${name}`));
      if (retries === 0 || !texts.includes(null)) {
        return new Map(names.map((name, index) => [name, texts[index] ?? undefined]));
      }
      await new Promise<void>((resolve) => this.#timers.after(POLL_MS, resolve));
    }
  }

  claims(text: string, after: number): Promise<ClaimPage> {
    return this.#send("EVAL", CLAIMS, 1, this.#key("claims"), text, after);
  }

  async close(): Promise<void> {
    this.#heartbeatAtMs = Number.POSITIVE_INFINITY;
    const key = this.#key("nodes");
    const left = this.#redis.send(key, ["ZREM", key, this.#node.name], 0).catch(() => undefined);
    await within(LEAVE_MS, this.#timers, left);
    this.#redis.close?.();
  }

  async #announce(isWatched: boolean): Promise<void> {
    const { name, report } = this.#node;
    const nowMs = this.#timers.now();
    if (isWatched && nowMs - this.#reportAtMs >= REPORT_MS) {
      this.#reportAtMs = nowMs;
      await this.#send("SET", this.#key(`report:${name}`), await report(), "PX", REPORT_TTL_MS);
    }
    if (nowMs - this.#heartbeatAtMs >= (isWatched ? REPORT_MS : HEARTBEAT_MS)) {
      this.#heartbeatAtMs = nowMs;
      await this.#send("EVAL", HEARTBEAT, 1, this.#key("nodes"), name, NODE_TTL_MS);
    }
  }

  #key(name: string): string {
    return `${this.#prefix}:{admin}:${name}`;
  }

  #get(...names: string[]): Promise<Texts> {
    return this.#send("MGET", ...names.map((name) => this.#key(name)));
  }

  async #send<Reply>(...args: (string | number)[]): Promise<Reply> {
    try {
      return (await this.#redis.send(this.#key(""), args.map(String), WAIT_MS)) as Reply;
    } catch (cause) {
      throw new Error(`a call to Redis failed: ${messageOf(cause)}`, { cause });
    }
  }
}
