// Sends the store's commands through an application's client of the package `redis`.

import { invalid } from "../../../options/problem.ts";
import { slotOf } from "../protocol/key.ts";
import type { RedisCommands } from "../redis-commands.ts";
import type { ConnectionState } from "./client-connection.ts";
import { expireInNodeRedis } from "./offline-queues.ts";

/** A client of redis 4 or later made by createClient or createClientPool. */
export interface NodeRedisLike extends ConnectionState {
  sendCommand(args: string[], options?: never): Promise<unknown>;
  evalSha(...args: never[]): Promise<unknown>;
}

/** A client of redis 4 or later made by createCluster. */
export interface NodeRedisClusterLike extends ConnectionState {
  sendCommand(
    firstKey: string | undefined,
    isReadonly: boolean | undefined,
    args: string[],
    options?: never,
  ): Promise<unknown>;
  evalSha(...args: never[]): Promise<unknown>;
  readonly slots: readonly (
    | { readonly master?: { readonly address: string; readonly client?: object } }
    | undefined
  )[];
}

/** A client of redis 5 or later made by createSentinel. */
export interface NodeRedisSentinelLike extends ConnectionState {
  sendCommand(isReadonly: boolean | undefined, args: string[], options?: never): Promise<unknown>;
  evalSha(...args: never[]): Promise<unknown>;
  getMasterNode(): unknown;
}

export type NodeRedisClient = NodeRedisLike | NodeRedisClusterLike | NodeRedisSentinelLike;

/** The three kinds of clients differ in the arguments of sendCommand(). */
export function adaptNodeRedis(client: NodeRedisClient): RedisCommands {
  if ("getMasterNode" in client) {
    const send: RedisCommands["send"] = (_key, args, waitMs) =>
      expireInNodeRedis(undefined, waitMs, (options) => client.sendCommand(false, args, options));
    return { cluster: false, ordered: false, send };
  }
  if ("slots" in client) {
    return {
      cluster: true,
      ordered: false,
      send: (key, args, waitMs) =>
        expireInNodeRedis(client.slots[slotOf(key)]?.master?.client, waitMs, (options) =>
          client.sendCommand(key, false, args, options),
        ),
      nodeOf: (slot) => client.slots[slot]?.master?.address ?? "",
    };
  }
  const sender = withPromises(client);
  // A pool sends each command on any of its connections.
  const ordered = !("execute" in client);
  const send: RedisCommands["send"] = (_key, args, waitMs) =>
    expireInNodeRedis(client, waitMs, (options) => sender.sendCommand(args, options));
  return { cluster: false, ordered, send };
}

/** In its legacy mode, a client of redis takes callbacks, and returns nothing. */
function withPromises(
  client: NodeRedisLike & { options?: { legacyMode?: boolean }; v4?: NodeRedisLike },
): NodeRedisLike {
  if (client.options?.legacyMode) return client.v4!;
  if (client.constructor?.name !== "RedisLegacyClient") return client;
  const remedy = "pass the client on which you have called legacy()";
  throw invalid({
    path: ["client"],
    wrong: "must return promises",
    got: "an object of class RedisLegacyClient",
    remedy,
  });
}
