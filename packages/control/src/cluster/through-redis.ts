// Nodes that share a Redis. It has the primary copy of the log, and the names of the nodes. Nodes store their reports
// only while somebody watches them. All keys are in one slot.

import { messageOf } from "tidegate/internal/platform";
import type { RedisCommands } from "tidegate/internal/redis";
import { sleep, type Timers, within } from "../base/timers.ts";
import {
  type Cluster,
  DIGEST_RANGE,
  type LogPage,
  type LogReplica,
  type LogWrite,
  type OwnNode,
  PAGE_BYTES,
  POLL_MS,
  type StepStore,
  VERSION_LENGTH,
} from "./cluster.ts";

/** The longest wait for a connection. */
const WAIT_MS = 1_000;
const LEAVE_MS = 200;
const HEARTBEAT_MS = 10_000;
const REPORT_MS = 1_000;
const REPORT_TTL_MS = 5_000;
const WATCH_TTL_MS = 30_000;
/** A node without a heartbeat stays on the list for this long. */
const NODE_TTL_MS = 60_000;

/** Counts the sorted set at an index of KEYS. Deletes a value of another type, which would make all calls fail. */
const countAt = (index: number) => `
local count = redis.pcall('ZCARD', KEYS[${index}])
if type(count) == 'table' then
  if not string.find(count.err, 'WRONGTYPE') then return count end
  redis.call('DEL', KEYS[${index}])
  count = 0
end`;

/**
 * The log is a head, and a sorted set of changes by position. The head has the digest, the last position, the count,
 * the secret, `compactedAt`, `lastAt` and the time of its creation. Both are read by a script, so that a proxy finds
 * them on one server.
 *
 * If either is evicted or damaged, the log is lost. Its remaining changes can still be read, but do not fit its digest.
 */
const HEAD = `${countAt(2)}
local text = redis.call('MGET', KEYS[1])[1] or ''
local head = { string.match(text, '^(%d+)|(%d+)|(%d+)|([^|]*)|([%d:.TZ-]*)|([%d:.TZ-]*)|?(%d*)$') }
local isLost = tonumber(head[3] or -1) ~= count
if isLost then head = { count, 0, 0, '', '', '', '' } end
local digest, position = tonumber(head[1]), tonumber(head[2])`;

/** Arguments: the known digest, and a position. `rest` is "" after the last page. */
const READ = `${HEAD}
local entries, bytes, rest = {}, 0, ''
if digest ~= tonumber(ARGV[1]) then
  local found = redis.call('ZRANGEBYSCORE', KEYS[2], '(' .. ARGV[2], '(+inf', 'WITHSCORES', 'LIMIT', 0, 500)
  for i = 1, #found, 2 do
    entries[#entries + 1], bytes = found[i], bytes + #found[i]
    if bytes >= ${PAGE_BYTES} or #entries == 500 then
      rest = found[i + 1]
      break
    end
  end
end
local runId, uptime = string.match(tostring(redis.pcall('INFO', 'server')), 'run_id:(%x+).-uptime_in_seconds:(%d+)')
local state = { string.format('%.0f', digest), head[4], head[5], head[6], head[7], runId or '', uptime or '' }
return { state, redis.call('TIME'), position, entries, rest, redis.call('EXISTS', KEYS[3]) }`;

/** Sets a flag that asks the nodes for reports, and returns whether it was set already. READ returns that flag. */
const WATCH = `
local isWatched = redis.call('EXISTS', KEYS[3])
redis.call('SET', KEYS[3], 1, 'PX', ${WATCH_TTL_MS})
return isWatched`;

const DISCARD = `${HEAD}
if digest == tonumber(ARGV[1]) then redis.call('DEL', KEYS[1], KEYS[2]) end
return 1`;

/**
 * Arguments: the expected digest or "", the rest of the head, the number of changes to add, the entries, and the secret
 * of the last read: the connection may lead to another Redis by now.
 */
const WRITE = `${HEAD}
if head[4] ~= ARGV[#ARGV] then return 0 end
local time = redis.call('TIME')
if head[7] == '' then head[7] = string.format('%.0f', time[1] * 1000 + math.floor(time[2] / 1000)) end
if ARGV[1] ~= '' then
  if digest ~= tonumber(ARGV[1]) then return 0 end
  head[4], head[5] = ARGV[2], ARGV[3] > head[5] and ARGV[3] or head[5]
  if ARGV[4] > head[6] then head[6] = ARGV[4] end
end
if isLost then
  redis.call('DEL', KEYS[2])
  digest = 0
end
for i = 6, #ARGV - 1, 2 do
  if i < 6 + 2 * ARGV[5] then
    position = position + 1
    digest = digest + ARGV[i] * redis.call('ZADD', KEYS[2], 'NX', position, ARGV[i + 1])
  else
    digest = digest - ARGV[i] * redis.call('ZREM', KEYS[2], ARGV[i + 1])
  end
  digest = digest % ${DIGEST_RANGE}
end
head[1], head[2], head[3] = string.format('%.0f', digest), position, redis.call('ZCARD', KEYS[2])
redis.call('SET', KEYS[1], table.concat(head, '|'))
return 1`;

const HEARTBEAT = `
local now = redis.call('TIME')[1] * 1000
redis.call('ZADD', KEYS[1], now, ARGV[1])
redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, now - ARGV[2])
redis.call('PEXPIRE', KEYS[1], ARGV[2])
return redis.call('ZRANGE', KEYS[1], 0, -1)`;

/** The size above which no more lines are appended to a step until it is merged. */
const MAX_UNMERGED_BYTES = 2 ** 21;

/**
 * Arguments: the expected version or "", the new text, its time to live, the number of lines that it replaces, and the
 * part or "". Only hex digits count as a version. The writer that leaves the first unmerged line must merge it.
 */
const SWAP = `
local text = redis.call('MGET', KEYS[1])[1] or ''
local isDone
if string.sub(text, 1, ${VERSION_LENGTH}):match('^%x*') == ARGV[1] or text == '' then
  local at = 0
  for _ = 1, tonumber(ARGV[4]) do at = at and string.find(text, '\\n', at + 1, true) end
  text, isDone = ARGV[2] .. (at and string.sub(text, at) or ''), not at
elseif ARGV[5] == '' then return 1
elseif #text > ${MAX_UNMERGED_BYTES} then return 0
else text, isDone = text .. '\\n' .. ARGV[5], string.find(text, '\\n', 1, true) end
redis.call('SET', KEYS[1], text, 'PX', ARGV[3])
return isDone and 1 or 0`;

/** A script, because twemproxy closes the connection on INFO. */
const MEMORY = "return redis.call('INFO', 'memory')";
/** The history adds no steps once Redis uses this percentage of `maxmemory`, to leave room for the counts. */
const HISTORY_PERCENT = 75;

type Values = (string | null)[];
type LogState = [
  digest: string,
  secret: string,
  compactedAt: string,
  lastAt: string,
  ...origin: string[],
];

interface RedisNode extends Pick<OwnNode, "name" | "report"> {
  /** The URL of Redis without credentials, if the node may save its changes in a file. */
  readonly store?: string;
  readonly onlyWatches?: boolean | undefined;
}

export class ThroughRedis implements Cluster, LogReplica {
  readonly name = "Redis";
  /** A change still arrives within a second, and providers bill each command. */
  readonly pollMs = 800;
  /** When Redis last answered a read of the log. */
  answeredAtMs = Number.NEGATIVE_INFINITY;
  readonly #redis: RedisCommands;
  readonly #prefix: string;
  readonly #node: RedisNode;
  readonly #timers: Timers;
  readonly #hasOutage: () => boolean;
  #heartbeatAtMs = Number.NEGATIVE_INFINITY;
  #reportAtMs = Number.NEGATIVE_INFINITY;
  /** The nodes at the last contact with Redis. */
  #names: readonly string[] = [];
  #secret = "";

  constructor(
    redis: RedisCommands,
    prefix: string,
    node: RedisNode,
    timers: Timers,
    hasOutage = () => false,
  ) {
    this.#hasOutage = hasOutage;
    this.#redis = redis;
    this.#prefix = prefix;
    this.#node = node;
    this.#timers = timers;
  }

  primary(): LogReplica {
    return this;
  }

  next(): undefined {}

  async read(known: number, after: number): Promise<LogPage> {
    const { store = "", onlyWatches } = this.#node;
    type Reply = [LogState, string[], number, string[], string, number];
    const reply = await this.#onLog<Reply>(READ, [known, after]);
    const [state, [seconds, us], position, entries, rest, watched] = reply;
    const [digest, secret, compactedAt, lastAt, createdMs, runId = "", uptime] = state;
    this.#secret = secret;
    this.answeredAtMs = this.#timers.now();
    // If this fails, the other nodes show this one as silent.
    this.#announce(Number(watched) === 1).catch(() => undefined);
    return {
      digest: Number(digest),
      secret,
      compactedAt,
      lastAt,
      entries,
      position: Number(rest || position),
      isLast: rest === "",
      wallMs: 1_000 * Number(seconds) + Number(us) / 1_000,
      redis: {
        address: `${store} ${this.#prefix}`,
        createdMs: Number(createdMs),
        runId,
        uptimeMs: 1_000 * Number(uptime),
        onlyWatches,
      },
    };
  }

  async write({ head, added, removed }: LogWrite): Promise<boolean> {
    const { digest = "", secret = "", compactedAt = "", lastAt = "" } = head ?? {};
    const entries = [...added, ...removed].flat();
    const args = [digest, secret, compactedAt, lastAt, added.length, ...entries, this.#secret];
    // An application's client may return numbers as strings.
    const isStored = Number(await this.#onLog(WRITE, args)) === 1;
    if (isStored && head) this.#secret = secret;
    return isStored;
  }

  async discard(digest: number): Promise<void> {
    await this.#onLog(DISCARD, [digest]);
  }

  /** Runs a script on the two keys of the log, and the mark of WATCH. */
  #onLog<Reply>(script: string, args: readonly (string | number)[]): Promise<Reply> {
    const keys = ["head", "log", "watched"].map((name) => this.#key(name));
    return this.#send("EVAL", script, keys.length, ...keys, ...args);
  }

  async reports(): ReturnType<Cluster["reports"]> {
    const asked = await Promise.all([
      this.#onLog<number>(WATCH, []),
      this.#send<string[]>("ZRANGE", this.#key("nodes"), 0, -1),
    ]).catch((error: unknown) => {
      if (this.#names.length === 0) throw error;
    });
    this.#names = asked?.[1] ?? this.#names;
    const names = this.#names.filter((name) => name !== this.#node.name);
    // Without Redis, the other nodes are unknown, not gone.
    if (asked === undefined) return new Map(names.map((name) => [name, undefined]));
    const [watched] = asked;
    if (names.length === 0) return new Map();
    // If the watch has just begun, the other nodes need a moment for their first report.
    for (let retries = watched === 0 ? 6 : 0; ; retries -= 1) {
      const reports = await this.#get(...names.map((name) => `report:${name}`));
      if (retries === 0 || !reports.includes(null)) {
        return new Map(names.map((name, index) => [name, reports[index] ?? undefined]));
      }
      await sleep(POLL_MS, this.#timers);
    }
  }

  /** Runs a script on the sorted set of this name. A value of another type is deleted first. */
  onSortedSet<Reply>(
    name: string,
    script: string,
    args: readonly (string | number)[],
  ): Promise<Reply> {
    return this.#send("EVAL", `${countAt(1)}\n${script}`, 1, this.#key(name), ...args);
  }

  readonly steps: StepStore = {
    get: (names) => this.#get(...names.map((name) => `history:${name}`)),
    requireRoom: () => this.#requireRoom(this.#key("head")),
    swap: async (name, { before, after, part = "", ttlMs }) => {
      const key = this.#key(`history:${name}`);
      const version = before?.slice(0, VERSION_LENGTH).replace(/[^\da-f].*/is, "") ?? "";
      if (before === null) await this.#requireRoom(key);
      const lines = (before ?? "").split("\n").length;
      return (
        Number(await this.#send("EVAL", SWAP, 1, key, version, after, ttlMs, lines, part)) === 1
      );
    },
  };

  /** Does nothing if the user may not call INFO. */
  async #requireRoom(key: string): Promise<void> {
    const info = String(await this.#send("EVAL", MEMORY, 1, key).catch(() => ""));
    const bytesOf = (name: string) => Number(new RegExp(`^${name}:(\\d+)`, "m").exec(info)?.[1]);
    const max = bytesOf("maxmemory");
    if (max > 0 && 100 * bytesOf("used_memory") > HISTORY_PERCENT * max) {
      throw new Error(
        `Redis uses over ${HISTORY_PERCENT} % of its maxmemory, and the rest is reserved for counts: raise ` +
          "maxmemory, or shorten history.keep",
      );
    }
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
      this.#names = await this.onSortedSet("nodes", HEARTBEAT, [name, NODE_TTL_MS]);
    }
  }

  #key(name: string): string {
    return `${this.#prefix}:{admin}:${name}`;
  }

  #get(...names: string[]): Promise<Values> {
    return this.#send("MGET", ...names.map((name) => this.#key(name)));
  }

  async #send<Reply>(...args: (string | number)[]): Promise<Reply> {
    try {
      return (await this.#redis.send(this.#key(""), args.map(String), WAIT_MS)) as Reply;
    } catch (cause) {
      const failed = `a call to Redis failed: ${messageOf(cause)}`;
      throw new Error(this.#hasOutage() ? "Redis is unavailable" : failed, { cause });
    }
  }
}
