// The options of redisStore(), and their validation.

import { DEFAULT_KEY_PREFIX, validateKeyPrefix } from "../../options/key-prefix.ts";
import { optionError, positiveInteger, validateOptions } from "../../options/options.ts";
import { invalid } from "../../options/problem.ts";
import { asRecord } from "../../platform/untyped.ts";
import type { Random } from "../../ports/random.ts";
import type { Scheduler } from "../../ports/scheduler.ts";
import type { SharedStoreOptions } from "../../ports/shared-store.ts";
import type { RedisSend } from "./clients/any-client.ts";
import { keyPrefixOf, type RedisClient } from "./clients/choose-adapter.ts";
import { isUpstash, type UpstashLike } from "./clients/upstash.ts";
import type { RedisTls } from "./connection/redis-tls.ts";
import type { HashTag } from "./protocol/key.ts";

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
export type ValidOptions = RedisStoreOptions & {
  readonly prefix: string;
  readonly maxBatch: number;
};

export function readOptions(options: RedisStoreOptions): ValidOptions {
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
