// Finds out which keys may share a script call.
// - A single Redis accepts any keys together.
// - A Cluster rejects keys of different slots.
// - A proxy that shards Redis accepts them, but runs the script on the server of its first key. The other keys would be
//   counted on the wrong server. Such a proxy looks like a single Redis, so only a test can reveal it.
//
// A *hash tag* is the text in the first braces of a key. A Cluster places a key by that text alone, as most proxies do.

import { messageOf } from "../../platform/message-of.ts";
import { sha1 } from "../../platform/sha1.ts";
import { scaleTimeout } from "../../platform/timeout-scale.ts";
import type { Warning } from "../../ports/telemetry.ts";
import { type Timer, waitAtMost } from "../../ports/timer.ts";
import { createSystemId } from "../../runtime/system.ts";
import { storeUnavailable } from "./faults.ts";
import { slotOf, tagOf } from "./protocol/cluster-slot.ts";
import type { RedisCommands } from "./redis-commands.ts";
import { CALL_TIMEOUT_MS } from "./timeouts.ts";

/** A proxy can get more servers while the connection to it stays open, so the test is repeated. */
const TEST_INTERVAL_US = 60_000_000;
/** Enough hash tags to reach every shard: the chance to miss one of five equal shards is below 0.1 % for each. */
const SPREAD_TAG_COUNT = 32;

/** Returns a name for the server that runs it. The first call on a server leaves its own key there as that name. */
const NAME_SERVER = `
local name = redis.call('MGET', KEYS[2])[1] or KEYS[1]
redis.call('SET', KEYS[2], name, 'PX', 10000)
return name`;

const SET_ALL = "for _, key in ipairs(KEYS) do redis.call('SET', key, '', 'PX', 10000) end";

const IGNORES_TAGS: Warning = {
  code: "TIDEGATE_REDIS_IGNORES_TAGS",
  message:
    "hashTag has no effect: the proxy in front of Redis ignores hash tags, so each key of a list is decided " +
    'separately. Set enable_hashtagging in Envoy, or hash_tag: "{}" in twemproxy.',
};

/** Settings of the test for a proxy. */
export interface ShardOptions {
  /** Prefix of all Redis keys. */
  readonly prefix: string;
  /** Whether different policy keys can have the same hash tag, because the application has set `hashTag`. */
  readonly sharesTags: boolean;
  readonly timer: Timer;
}

export class Shards {
  /** Returns the group of a Redis key. Keys of one group may share a call. Undefined if all keys may. */
  groupOf: ((name: string) => string | number) | undefined;
  /** Whether `groupOf` is more than a guess. */
  isKnown: boolean;

  readonly #commands: RedisCommands;
  readonly #warn: (warning: Warning) => void;
  /** Undefined if no test is needed. */
  readonly #proxyTest: ShardOptions | undefined;
  /** The start of the present interval between two tests. Undefined before the first refresh(). */
  #intervalBeganAtUs: number | undefined;
  #runningTest: Promise<unknown> | undefined;

  /** @param proxy left out if there can be no proxy. */
  constructor(commands: RedisCommands, warn: (warning: Warning) => void, proxy?: ShardOptions) {
    this.#commands = commands;
    this.#warn = warn;
    this.#proxyTest = commands.cluster ? undefined : proxy;
    this.groupOf = commands.cluster ? slotOf : undefined;
    this.isKnown = this.#proxyTest === undefined;
  }

  /** Resolves when the groups are known. Rejects if Redis does not answer. */
  async find(): Promise<void> {
    if (this.isKnown || this.#proxyTest === undefined) return;

    await this.#joinTest(this.#proxyTest);
    if (!this.isKnown) throw new Error(`no answer within ${CALL_TIMEOUT_MS} ms`);
  }

  /** Repeats the test in the background, once a minute, until it finds shards. The first call starts that minute. */
  refresh(nowUs: number): void {
    const proxy = this.#proxyTest;
    const mayFindShards = proxy !== undefined && this.groupOf === undefined;
    if (!mayFindShards) return;

    this.#intervalBeganAtUs ??= nowUs;
    if (Math.abs(nowUs - this.#intervalBeganAtUs) < TEST_INTERVAL_US) return;
    this.#intervalBeganAtUs = nowUs;

    // If the test fails, the last result stays.
    this.#joinTest(proxy).catch(() => undefined);
  }

  /** Returns the running test, or starts one. It also resolves if the test takes too long. */
  #joinTest(proxy: ShardOptions): Promise<unknown> {
    this.#runningTest ??= waitAtMost(
      scaleTimeout(CALL_TIMEOUT_MS),
      proxy.timer,
      this.#test(proxy),
    ).finally(() => {
      this.#runningTest = undefined;
    });
    return this.#runningTest;
  }

  async #test({ prefix, sharesTags }: ShardOptions): Promise<void> {
    const commands = this.#commands;
    const withDifferentTags = (text: string) => `{${text}}`;
    const withSameTag = (text: string) => `{ping}:${text}`;

    const hasShards =
      !(await isSurelyOneServer(commands, prefix)) &&
      (await areOnSeveralServers(commands, prefix, withDifferentTags));

    if (hasShards) {
      // If the proxy ignores hash tags, each policy key is a group of its own. That is correct behind any proxy: the
      // script for a key always runs on the same server, so the logs and records of that key stay there too.
      const ignoresTags = await areOnSeveralServers(commands, prefix, withSameTag);
      this.groupOf = ignoresTags ? (name) => name : tagOf;
      if (ignoresTags && sharesTags) this.#warn(IGNORES_TAGS);
    }
    this.isKnown = true;
  }
}

/** Returns hash tags that reach all shards. They are hashes, because some proxies send similar keys to one server. */
export function spreadTags(): string[] {
  return Array.from({ length: SPREAD_TAG_COUNT }, (_, index) => sha1(`${index}`));
}

/**
 * Recognises the usual case with only two commands. A script writes many keys, all on the one server that runs it. A
 * proxy would divide the following DEL among its servers, which would then miss some keys. Returns false if in doubt,
 * as while a shard is down.
 */
async function isSurelyOneServer(commands: RedisCommands, prefix: string): Promise<boolean> {
  if (commands.sendsOnlyScripts) return false;

  const id = createSystemId();
  const keys = spreadTags().map((tag) => `${prefix}:{${tag}}:${id}`);
  /** Resolves with the reply, or with the error. */
  const sendWithKeys = (...head: string[]) =>
    commands.send(keys[0]!, [...head, ...keys], CALL_TIMEOUT_MS).catch((error) => error);

  const written = sendWithKeys("EVAL", SET_ALL, `${keys.length}`);
  if (!commands.ordered) await written;
  const deletedOrError = await sendWithKeys("DEL");

  const hasNoConnection = messageOf(deletedOrError).startsWith("no connection");
  if (hasNoConnection) throw storeUnavailable(deletedOrError, false);
  return Number(deletedOrError) === keys.length;
}

/** Runs a script for each of many keys, which `keyFor` forms, and returns whether different servers have answered. */
async function areOnSeveralServers(
  commands: RedisCommands,
  prefix: string,
  keyFor: (text: string) => string,
): Promise<boolean> {
  const calls = spreadTags().map((text) => {
    const key = `${prefix}:${keyFor(text)}`;
    const args = ["EVAL", NAME_SERVER, "2", key, `${prefix}:{ping}:server`];
    return commands.send(key, args, CALL_TIMEOUT_MS);
  });

  const servers = new Set<string>();
  const errors: unknown[] = [];
  for (const result of await Promise.allSettled(calls)) {
    if (result.status === "fulfilled") servers.add(String(result.value));
    else errors.push(result.reason);
  }

  // A proxy in front of a Cluster passes on the Cluster's error for keys of different slots.
  const isCluster = errors.some((error) => /^CROSSSLOT\b/.test(messageOf(error)));
  if (servers.size > 1 || isCluster) return true;

  // A shard that is down must not make the other one look like the only server.
  if (errors.length > 0) throw storeUnavailable(errors[0], commands.cluster);
  return false;
}
