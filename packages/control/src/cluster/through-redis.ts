// The cluster of nodes that share a Redis. Redis has the primary copy of the log of changes, the history, and the list
// of nodes. Each poll of the log also renews this node's entry in that list, and its report if a dashboard is watching.

import type { RedisCommands } from "tidegate/internal/redis";
import { type Timers, within } from "../base/timers.ts";
import { AdminKeyspace, type Argument } from "./admin-keyspace.ts";
import type {
  Cluster,
  LogPage,
  LogReplica,
  LogWrite,
  OwnNode,
  PeerAnswers,
  StoredLosses,
} from "./cluster.ts";
import { NodeList } from "./node-list.ts";
import { RedisLog, type RedisUsage } from "./redis-log.ts";
import { redisSteps } from "./redis-steps.ts";
import type { StepStore } from "./step-store.ts";

export { AdminKeyspace };

const LEAVE_TIMEOUT_MS = 200;

type RedisNode = Pick<OwnNode, "name" | "report" | "listLossNews"> & RedisUsage;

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
  readonly #nodes: NodeList;
  readonly #timers: Timers;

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
    this.#nodes = new NodeList(this.#keyspace, node, timers);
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
    this.#nodes.announce(isWatched).catch(() => undefined);
    return page;
  }

  write(write: LogWrite): Promise<boolean> {
    return this.#log.write(write);
  }

  discard(digest: number): Promise<void> {
    return this.#log.discard(digest);
  }

  reports(): Promise<PeerAnswers<string>> {
    return this.#nodes.reports();
  }

  losses(fromMs: number): Promise<StoredLosses> {
    return this.#nodes.losses(fromMs);
  }

  /** Runs a script of another feature on the key with this name. */
  runScript<Reply>(script: string, keyName: string, args: readonly Argument[]): Promise<Reply> {
    return this.#keyspace.runScript(script, [keyName], args);
  }

  /** Leaves the list of nodes if Redis answers soon, and closes the connection. */
  async close(): Promise<void> {
    const left = this.#nodes.leave().catch(() => undefined);
    await within(LEAVE_TIMEOUT_MS, this.#timers, left);
    this.#redis.close?.();
  }
}
