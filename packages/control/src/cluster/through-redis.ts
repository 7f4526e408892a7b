// The cluster of nodes that share a Redis. Redis has the primary copy of the log of changes, the history, and the list
// of nodes. Each poll of the log also renews this node's entry in that list, and its report if a dashboard is watching.

import type { RedisCommands } from "tidegate/internal/redis";
import { sleep, type Timers, within } from "../base/timers.ts";
import { AdminKeyspace, type Argument } from "./admin-keyspace.ts";
import {
  type Cluster,
  type LogPage,
  type LogReplica,
  type LogWrite,
  type OwnNode,
  type PeerAnswers,
  POLL_MS,
  type StepStore,
} from "./cluster.ts";
import { HEARTBEAT, WATCH_NODES } from "./lua/scripts.ts";
import { RedisLog, type RedisUsage } from "./redis-log.ts";
import { redisSteps } from "./redis-steps.ts";

const HEARTBEAT_EVERY_MS = 10_000;
/** A node without a heartbeat stays on the list for this long. */
const NODE_TTL_MS = 60_000;
const LEAVE_TIMEOUT_MS = 200;

/** After a call of reports(), all nodes store their reports for this long. */
const WATCH_TTL_MS = 30_000;
const REPORT_EVERY_MS = 1_000;
const REPORT_TTL_MS = 5_000;
/** If the watch has just begun, the other nodes need a moment for their first report. */
const FIRST_REPORT_RETRIES = 6;

type RedisNode = Pick<OwnNode, "name" | "report"> & RedisUsage;

export class ThroughRedis implements Cluster, LogReplica {
  readonly name = "Redis";
  /** Slower than the default, because providers bill each command. A change still arrives within a second. */
  readonly pollMs = 800;
  readonly steps: StepStore;
  /** When Redis last answered a read of the log. */
  answeredAtMs = Number.NEGATIVE_INFINITY;
  readonly #redis: RedisCommands;
  readonly #keyspace: AdminKeyspace;
  readonly #log: RedisLog;
  readonly #node: RedisNode;
  readonly #timers: Timers;
  #heartbeatAtMs = Number.NEGATIVE_INFINITY;
  #reportAtMs = Number.NEGATIVE_INFINITY;
  #hasLeft = false;
  /** All nodes, as of the last contact with Redis. */
  #nodeNames: readonly string[] = [];

  constructor(
    redis: RedisCommands,
    prefix: string,
    node: RedisNode,
    timers: Timers,
    hasOutage = () => false,
  ) {
    this.#redis = redis;
    this.#keyspace = new AdminKeyspace(redis, prefix, hasOutage);
    this.#log = new RedisLog(this.#keyspace, node);
    this.#node = node;
    this.#timers = timers;
    this.steps = redisSteps(this.#keyspace);
  }

  primary(): LogReplica {
    return this;
  }

  next(): undefined {
    return undefined;
  }

  async read(knownDigest: number, after: number): Promise<LogPage> {
    const { page, isWatched } = await this.#log.read(knownDigest, after);
    this.answeredAtMs = this.#timers.now();
    // If this fails, the other nodes show this node as silent.
    this.#announce(isWatched).catch(() => undefined);
    return page;
  }

  write(write: LogWrite): Promise<boolean> {
    return this.#log.write(write);
  }

  discard(digest: number): Promise<void> {
    return this.#log.discard(digest);
  }

  async reports(): Promise<PeerAnswers<string>> {
    let wasWatched: number;
    try {
      [wasWatched, this.#nodeNames] = await Promise.all([
        this.#keyspace.runScript<number>(WATCH_NODES, ["head", "watched"], [WATCH_TTL_MS]),
        this.#keyspace.send<string[]>("ZRANGE", this.#keyspace.key("nodes"), 0, -1),
      ]);
    } catch (error) {
      if (this.#nodeNames.length === 0) throw error;
      // Without Redis, the other nodes are unknown, not gone.
      return new Map(this.#otherNodes().map((name) => [name, undefined]));
    }
    return this.#readReports(this.#otherNodes(), wasWatched === 0 ? FIRST_REPORT_RETRIES : 0);
  }

  /** Runs a script of another feature on the key with this name. */
  runScript<Reply>(script: string, keyName: string, args: readonly Argument[]): Promise<Reply> {
    return this.#keyspace.runScript(script, [keyName], args);
  }

  /** Leaves the list of nodes if Redis answers soon, and closes the connection. */
  async close(): Promise<void> {
    this.#hasLeft = true;
    const key = this.#keyspace.key("nodes");
    const left = this.#redis.send(key, ["ZREM", key, this.#node.name], 0).catch(() => undefined);
    await within(LEAVE_TIMEOUT_MS, this.#timers, left);
    this.#redis.close?.();
  }

  #otherNodes(): string[] {
    return this.#nodeNames.filter((name) => name !== this.#node.name);
  }

  async #readReports(names: readonly string[], retries: number): Promise<PeerAnswers<string>> {
    if (names.length === 0) return new Map();

    const keyNames = names.map((name) => `report:${name}`);
    let reports = await this.#keyspace.get(keyNames);
    for (let retry = 0; retry < retries && reports.includes(null); retry += 1) {
      await sleep(POLL_MS, this.#timers);
      reports = await this.#keyspace.get(keyNames);
    }
    return new Map(names.map((name, index) => [name, reports[index] ?? undefined]));
  }

  /** Stores the report and the heartbeat of this node, if they are due. */
  async #announce(isWatched: boolean): Promise<void> {
    const { name, report } = this.#node;
    const keyspace = this.#keyspace;
    const nowMs = this.#timers.now();

    if (isWatched && nowMs - this.#reportAtMs >= REPORT_EVERY_MS) {
      this.#reportAtMs = nowMs;
      const json = await report();
      await keyspace.send("SET", keyspace.key(`report:${name}`), json, "PX", REPORT_TTL_MS);
    }

    const heartbeatEveryMs = isWatched ? REPORT_EVERY_MS : HEARTBEAT_EVERY_MS;
    if (!this.#hasLeft && nowMs - this.#heartbeatAtMs >= heartbeatEveryMs) {
      this.#heartbeatAtMs = nowMs;
      this.#nodeNames = await keyspace.runScript(HEARTBEAT, ["nodes"], [name, NODE_TTL_MS]);
    }
  }
}
