// Access to the keys in Redis through which nodes coordinate. They share the hash tag {admin}, so they are in one slot.

import { messageOf } from "tidegate/internal/platform";
import type { RedisCommands } from "tidegate/internal/redis";

/** The longest wait for a connection. */
export const CONNECT_TIMEOUT_MS = 1_000;

export type Argument = string | number;

export function adminKey(prefix: string, name: string): string {
  return `${prefix}:{admin}:${name}`;
}

export class AdminKeyspace {
  readonly prefix: string;
  readonly #redis: RedisCommands;
  readonly #hasOutage: () => boolean;

  constructor(redis: RedisCommands, prefix: string, hasOutage: () => boolean) {
    this.prefix = prefix;
    this.#redis = redis;
    this.#hasOutage = hasOutage;
  }

  key(name: string): string {
    return adminKey(this.prefix, name);
  }

  /** Returns the strings with these names; null for a missing one. */
  get(names: readonly string[]): Promise<(string | null)[]> {
    return this.send("MGET", ...names.map((name) => this.key(name)));
  }

  /** Runs a script on the keys with these names. */
  runScript<Reply>(
    script: string,
    names: readonly string[],
    args: readonly Argument[],
  ): Promise<Reply> {
    const keys = names.map((name) => this.key(name));
    return this.send("EVAL", script, keys.length, ...keys, ...args);
  }

  /** The reply is not validated. An application's client may return its numbers as strings. */
  async send<Reply>(...command: Argument[]): Promise<Reply> {
    try {
      const reply = await this.#redis.send(this.key(""), command.map(String), CONNECT_TIMEOUT_MS);
      return reply as Reply;
    } catch (cause) {
      const failed = `a call to Redis failed: ${messageOf(cause)}`;
      throw new Error(this.#hasOutage() ? "Redis is unavailable" : failed, { cause });
    }
  }
}
