// The entry point "tidegate/redis": checks the options and opens the connection. stores/redis has the store itself.

import { shareStore } from "./coordination/share-store.ts";
import { optionError, positiveInteger, validateOptions } from "./options/options.ts";
import { invalid } from "./options/problem.ts";
import { DEFAULT_KEY_PREFIX, validateKeyPrefix } from "./options/redis-url.ts";
import { IS_WORKER } from "./platform/node-module.ts";
import { asRecord } from "./platform/untyped.ts";
import { type Store, wrapStore } from "./ports/handles.ts";
import type { Random } from "./ports/random.ts";
import type { Scheduler } from "./ports/scheduler.ts";
import type { SharedStoreOptions, StoreLink } from "./ports/shared-store.ts";
import { outsideRequest } from "./runtime/outside-request.ts";
import { watchPauses } from "./runtime/pause-watch.ts";
import { microtaskScheduler, systemScheduler, systemTimer } from "./runtime/system.ts";
import { createSystemClock } from "./runtime/system-clock.ts";
import { adaptSend, type RedisSend } from "./stores/redis/clients/any-client.ts";
import {
  adaptClient,
  keyPrefixOf,
  type RedisClient,
} from "./stores/redis/clients/choose-adapter.ts";
import { adaptUpstash, isUpstash, type UpstashLike } from "./stores/redis/clients/upstash.ts";
import { OwnConnection } from "./stores/redis/connection/own-connection.ts";
import type { RedisTls } from "./stores/redis/connection/redis-tls.ts";
import { createKeyNames, type HashTag, withLastResult } from "./stores/redis/protocol/key.ts";
import { type RedisCommands, sendOutsideRequests } from "./stores/redis/redis-commands.ts";
import { RedisStore } from "./stores/redis/redis-store.ts";
import { ReplicatedCommands } from "./stores/redis/replicas.ts";
import { SCRIPT } from "./stores/redis/script.ts";

export type { RedisSend } from "./stores/redis/clients/any-client.ts";
export type { RedisClient } from "./stores/redis/clients/choose-adapter.ts";
export type { IoredisLike } from "./stores/redis/clients/ioredis-client.ts";
export type {
  NodeRedisClusterLike,
  NodeRedisLike,
  NodeRedisSentinelLike,
} from "./stores/redis/clients/node-redis-client.ts";
export type { UpstashLike } from "./stores/redis/clients/upstash.ts";
export type { RedisTls } from "./stores/redis/connection/redis-tls.ts";
export type { HashTag } from "./stores/redis/protocol/key.ts";

/** Options of the Redis store: a `url`, a `client` or `send`. */
export interface RedisStoreOptions extends SharedStoreOptions {
  /**
   * URL of Redis or Valkey. ioredis connects to it: redis://, rediss:// (TLS), unix:///path,
   * redis+cluster://host,host or redis+sentinel://host,host/master-name.
   */
  readonly url?: string | undefined;
  /** Certificates for a `rediss://` url: an authority of your own, or a certificate of this client. */
  readonly tls?: RedisTls | undefined;
  /**
   * Returns the password for a `url`, if it changes, such as a token that expires. It is called for each attempt to
   * connect, so cache a token that is costly to get. If it throws or takes two seconds, the last password is tried.
   * @example
   * import type { RedisStoreOptions } from "tidegate/redis";
   *
   * const options: RedisStoreOptions = { url: "rediss://app@host", password: () => process.env.REDIS_TOKEN! };
   */
  readonly password?: (() => string | Promise<string>) | undefined;
  /** The application's own client, of ioredis, redis or @upstash/redis. The store never closes it. */
  readonly client?: RedisClient | UpstashLike;
  /**
   * Sends a command through any other client, such as Bun's: `(command, args) => redis.send(command, args)`. The
   * client must not repeat a command whose reply was lost.
   */
  readonly send?: RedisSend;
  /** Prefix of all Redis keys; default "tidegate". The `keyPrefix` of a `client` comes before it. */
  readonly prefix?: string | undefined;
  /**
   * Returns the Cluster hash tag of a key. Keys with the same tag share a slot, and a list of them is decided in one
   * atomic step. By default each policy key has its own tag. All nodes must use the same function. If you change it,
   * all counts start again at 0. For a key of more than 200 characters, it receives the hash that is counted instead.
   */
  readonly hashTag?: HashTag;
  /**
   * Maximum number of checks in one script call, 1 to 1,000; default 128. Redis runs one script at a time, so a large
   * batch delays its other clients.
   * @experimental
   */
  readonly maxBatch?: number;
  /**
   * Number of replicas that must confirm each write, 1 to 16; by default none. If too few confirm in time, the policy's
   * `onStoreFailure` answers, so a failover to a confirmed replica forgets no count. Each check then takes a round trip
   * between Redis and its replica longer. With a `client`, it must be a single connection, which nothing else uses.
   */
  readonly replicas?: number | undefined;
  /**
   * For the tests of Tidegate. Any release may change it.
   * @internal
   */
  readonly internal?: {
    /** Source of the jitter on reconnects of a `url`. */
    readonly random?: Random;
    /** Sends the calls of one tick of the event loop as a batch, at its end. Default: the real event loop. */
    readonly scheduler?: Scheduler;
  };
}

const DEFAULT_MAX_BATCH = 128;
const LARGEST_MAX_BATCH = 1_000;
const MAX_REPLICAS = 16;

/** The options after validation, with their defaults. The prefix includes that of the client. */
type ValidOptions = RedisStoreOptions & { readonly prefix: string; readonly maxBatch: number };

/**
 * Creates a store on Redis 6.2 or later, or Valkey. Limiters with the same Redis, prefix and policies share counts.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const store = redisStore({ url: "redis://127.0.0.1:6379" });
 * const limiter = createLimiter({ store, policies });
 */
export function redisStore(options: RedisStoreOptions): Store {
  const valid = readOptions(options);
  let store = openStore(valid);

  // The connection for a `url` closes with the last limiter. A later limiter, as in the next test, gets a new one.
  const reopenIfClosed = () => {
    if (store.closed) store = openStore(valid);
    return store;
  };

  // The agent of the dashboard, which reports this node's numbers, uses the same Redis through this link.
  const link: StoreLink = {
    prefix: valid.prefix,
    hasHashTag: valid.hashTag !== undefined,
    connect: () => createCommands(options),
    listen(telemetry) {
      store.attach(telemetry);
      return () => store.detach(telemetry);
    },
  };

  const shared = shareStore(store, {
    cacheDenials: options.cacheDenials,
    current: reopenIfClosed,
    link: store.isServerless ? undefined : link,
  });
  return wrapStore(shared, valid);
}

function readOptions(options: RedisStoreOptions): ValidOptions {
  validateOptions("redisStore", options, [
    "url",
    "tls",
    "password",
    "client",
    "send",
    "prefix",
    "hashTag",
    "maxBatch",
    "replicas",
    "cacheDenials",
    "internal",
  ]);
  const { url, send, client, hashTag, prefix: ownPrefix = DEFAULT_KEY_PREFIX } = options;

  const given = (["url", "client", "send"] as const).filter((name) => options[name] !== undefined);
  if (given.length !== 1) {
    const sentence = "redisStore must be given one of url, client and send";
    throw invalid({ path: ["url"], sentence, got: given.join(" and ") || "none" });
  }
  if (send !== undefined && typeof send !== "function") {
    const expected = "a function that takes a command and its arguments";
    throw invalid({ path: ["send"], expected });
  }

  validateKeyPrefix("prefix", ownPrefix);
  const clientPrefix = isUpstash(client) ? "" : keyPrefixOf(asRecord(client));
  if (hashTag !== undefined && typeof hashTag !== "function") {
    const expected = "a function that takes a policy and a key, and returns a string";
    throw optionError("hashTag", expected, hashTag);
  }

  for (const name of ["tls", "password"] as const) {
    const expected = "left out with a client: it only applies when you pass a url";
    if (url === undefined && options[name] !== undefined) throw invalid({ path: [name], expected });
  }

  const { replicas, maxBatch = DEFAULT_MAX_BATCH } = options;
  positiveInteger("maxBatch", maxBatch, LARGEST_MAX_BATCH);
  if (replicas !== undefined) positiveInteger("replicas", replicas, MAX_REPLICAS);

  return { ...options, prefix: clientPrefix + ownPrefix, maxBatch };
}

function openStore(options: ValidOptions): RedisStore {
  const { internal, hashTag, prefix, replicas, maxBatch } = options;
  const commands = createCommands(options);
  const replicated = replicas === undefined ? undefined : waitForReplicas(commands, replicas);

  // In a Cloudflare Worker, a batch must leave within the request that has filled it.
  const scheduler = internal?.scheduler ?? (IS_WORKER ? microtaskScheduler : systemScheduler);
  const nameOf = createKeyNames(prefix, hashTag);
  // Two calls for the same key keep their order on a single connection, and on the connection to a Cluster node.
  const keepsOrder = commands.ordered || commands.nodeOf !== undefined;
  // The store tests whether Redis is really a proxy in front of several servers.
  const proxyTest = { prefix, sharesTags: hashTag !== undefined, timer: systemTimer };

  return new RedisStore(replicated ?? commands, SCRIPT, {
    prefix,
    nameOf: commands.cluster ? withLastResult(nameOf) : nameOf,
    maxBatch,
    // The commands of one tick may go out in two calls. With replicas, the second would queue behind the first's WAIT.
    splitsTicks: keepsOrder && replicas === undefined,
    scheduler: replicated?.schedulerAfter(scheduler) ?? scheduler,
    timer: systemTimer,
    clock: createSystemClock(),
    proxy: commands.isServerless ? undefined : proxyTest,
    watchesData: !commands.isServerless,
    watchPauses,
  });
}

/** Adapts the application's client, or opens a connection for the `url`. */
function createCommands(options: RedisStoreOptions): RedisCommands {
  const { url, internal, client, send } = options;
  if (send !== undefined) return sendOutsideRequests(adaptSend(send));
  if (isUpstash(client)) return sendOutsideRequests(adaptUpstash(client));

  // All other ways need a lasting socket.
  if (IS_WORKER) {
    throw invalid({
      path: [client === undefined ? "url" : "client"],
      wrong: "needs a socket, which a Cloudflare Worker cannot keep between requests",
      remedy: "pass an @upstash/redis client, or call a Tidegate service with tidegate-client",
    });
  }
  if (client !== undefined) return adaptClient(client);

  const connection = outsideRequest(() => new OwnConnection(url!, options, internal?.random));
  return sendOutsideRequests(connection.unref());
}

/** @throws TidegateError INVALID_OPTION if the client may send a WAIT on another connection than the call before it. */
function waitForReplicas(commands: RedisCommands, replicas: number): ReplicatedCommands {
  if (commands.ordered) return new ReplicatedCommands(commands, replicas);
  throw invalid({
    path: ["replicas"],
    wrong: "needs a client with one connection",
    remark: "send, Upstash, pools, Clusters and node-redis Sentinel clients may use several",
    remedy: "pass a url instead",
  });
}
