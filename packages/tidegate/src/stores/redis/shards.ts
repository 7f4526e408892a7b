// Finds out which keys may share a script call. A Cluster rejects keys of different slots. A proxy that shards Redis
// accepts them, but runs the script on the server of its first key, so the other keys would be counted on any server.

import { createHash } from "node:crypto";
import { messageOf } from "../../platform/message-of.ts";
import type { Warning } from "../../ports/telemetry.ts";
import { type Timer, waitAtMost } from "../../ports/timer.ts";
import { createSystemId } from "../../runtime/system.ts";
import { CALL_TIMEOUT_MS } from "./connection/open-ioredis.ts";
import { storeUnavailable } from "./faults.ts";
import { slotOf, tagOf } from "./protocol/key.ts";
import type { RedisCommands } from "./redis-commands.ts";

/**
 * Strings for keys on all shards. A shard with a fifth of the keys has none of them in one case of a thousand. They are
 * hashes, because some hash functions send similar keys to the same server.
 */
export const spreadTags = () =>
  Array.from({ length: 32 }, (_, index) => createHash("sha1").update(`${index}`).digest("hex"));
/** Time between two tests. A proxy can get more servers while the connection to it stays open. */
export const REPEAT_US = 60_000_000;

/** Returns a name of the server that runs it: the first key of the first such call there. */
const NAME_SERVER = `
local name = redis.call('MGET', KEYS[2])[1] or KEYS[1]
redis.call('SET', KEYS[2], name, 'PX', 10000)
return name`;

const SET_ALL = "for _, key in ipairs(KEYS) do redis.call('SET', key, '', 'PX', 10000) end";

export interface ShardOptions {
  readonly prefix: string;
  /** Whether different policy keys can have the same hash tag. */
  readonly sharesTags: boolean;
  readonly timer: Timer;
}

export class Shards {
  /** Returns the group of a Redis key. Keys of one group may share a call. Undefined if all keys may. */
  groupOf: ((name: string) => string | number) | undefined;
  /** Whether `groupOf` is more than a guess. */
  isKnown: boolean;
  #testedAt = Number.NEGATIVE_INFINITY;
  readonly #commands: RedisCommands;
  readonly #options: ShardOptions | undefined;
  readonly #warn: (warning: Warning) => void;
  #test: Promise<unknown> | undefined;

  /** @param options left out if there can be no proxy. */
  constructor(commands: RedisCommands, warn: (warning: Warning) => void, options?: ShardOptions) {
    this.#commands = commands;
    this.#warn = warn;
    this.#options = commands.cluster ? undefined : options;
    this.groupOf = commands.cluster ? slotOf : undefined;
    this.isKnown = this.#options === undefined;
  }

  /** Resolves when the groups are known. Rejects if Redis does not answer. */
  async find(): Promise<void> {
    if (!this.isKnown) await this.#testOnce();
    if (!this.isKnown) throw new Error(`no answer within ${CALL_TIMEOUT_MS} ms`);
  }

  /** Repeats the test in the background, once a minute. The first call only starts that time. */
  refresh(now: number): void {
    if (Math.abs(now - this.#testedAt) < REPEAT_US) return;
    const isFirst = this.#testedAt === Number.NEGATIVE_INFINITY;
    this.#testedAt = now;
    if (isFirst || this.#options === undefined || this.groupOf !== undefined) return;
    this.#testOnce().catch(() => undefined);
  }

  #testOnce(): Promise<unknown> {
    this.#test ??= waitAtMost(CALL_TIMEOUT_MS, this.#options!.timer, this.#group()).finally(() => {
      this.#test = undefined;
    });
    return this.#test;
  }

  async #group(): Promise<void> {
    if (!(await this.#isOneServer()) && (await this.#areApart((text) => `{${text}}`))) {
      // A call for one policy key is right behind any proxy: its logs and records stay on the server of that key.
      const { sharesTags } = this.#options!;
      const keepsTags = !(await this.#areApart((text) => `{ping}:${text}`));
      this.groupOf = keepsTags ? tagOf : (name) => name;
      const message =
        "hashTag has no effect: the proxy in front of Redis ignores hash tags, so each key of a list is decided " +
        'separately. Set enable_hashtagging in Envoy, or hash_tag: "{}" in twemproxy.';
      if (sharesTags && !keepsTags) this.#warn({ code: "TIDEGATE_REDIS_IGNORES_TAGS", message });
    }
    this.isKnown = true;
  }

  /**
   * Recognises the usual case with two commands: a script writes keys on one server, and DEL, which a proxy divides
   * among its servers, finds them all. Returns false if in doubt, as while a shard is down.
   */
  async #isOneServer(): Promise<boolean> {
    if (this.#commands.sendsOnlyScripts) return false;
    const id = createSystemId();
    const keys = spreadTags().map((tag) => `${this.#options!.prefix}:{${tag}}:${id}`);
    const send = (...head: string[]) =>
      this.#commands.send(keys[0]!, [...head, ...keys], CALL_TIMEOUT_MS).catch((error) => error);
    const written = send("EVAL", SET_ALL, `${keys.length}`);
    if (!this.#commands.ordered) await written;
    const deleted = await send("DEL");
    if (messageOf(deleted).startsWith("no connection")) throw storeUnavailable(deleted, false);
    return Number(deleted) === keys.length;
  }

  /** Whether scripts with such first keys run on different servers. */
  async #areApart(nameOf: (text: string) => string): Promise<boolean> {
    const { prefix } = this.#options!;
    const calls = spreadTags().map((tag) => {
      const key = `${prefix}:${nameOf(tag)}`;
      const args = ["EVAL", NAME_SERVER, "2", key, `${prefix}:{ping}:server`];
      return this.#commands.send(key, args, CALL_TIMEOUT_MS);
    });
    const names = new Set<string>();
    const errors: unknown[] = [];
    for (const result of await Promise.allSettled(calls))
      if (result.status === "fulfilled") names.add(String(result.value));
      else errors.push(result.reason);
    // CROSSSLOT comes through a proxy in front of a Cluster.
    if (names.size > 1 || errors.some((error) => /^CROSSSLOT\b/.test(messageOf(error))))
      return true;
    if (errors.length > 0) throw storeUnavailable(errors[0], this.#commands.cluster);
    return false;
  }
}
