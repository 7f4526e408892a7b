// Sends the store's commands through an application's client of the package `redis`.
//
// The types below describe only what the store needs of each kind of client. Parameters whose types differ between
// the versions of the package are declared as `never`, so that every version fits.

import { invalid } from "../../../options/problem.ts";
import { slotOf } from "../protocol/cluster-slot.ts";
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
  if ("getMasterNode" in client) return adaptSentinel(client);
  if ("slots" in client) return adaptCluster(client);
  return adaptClientOrPool(client);
}

/** The argument `isReadonly` of sendCommand(). The script writes, so it must run on the primary. */
const NOT_READONLY = false;

function adaptSentinel(client: NodeRedisSentinelLike): RedisCommands {
  return {
    cluster: false,
    ordered: false,
    send: (_key, args, waitMs) =>
      expireInNodeRedis(undefined, waitMs, (options) =>
        client.sendCommand(NOT_READONLY, args, options),
      ),
  };
}

function adaptCluster(client: NodeRedisClusterLike): RedisCommands {
  return {
    cluster: true,
    ordered: false,
    send(key, args, waitMs) {
      const connection = client.slots[slotOf(key)]?.master?.client;
      return expireInNodeRedis(connection, waitMs, (options) =>
        client.sendCommand(key, NOT_READONLY, args, options),
      );
    },
    nodeOf: (slot) => client.slots[slot]?.master?.address ?? "",
  };
}

function adaptClientOrPool(client: NodeRedisLike): RedisCommands {
  const sender = withPromises(client);
  const isPool = "execute" in client;
  return {
    cluster: false,
    // A pool sends each command on any of its connections.
    ordered: !isPool,
    send: (_key, args, waitMs) =>
      expireInNodeRedis(client, waitMs, (options) => sender.sendCommand(args, options)),
  };
}

/**
 * In its legacy mode, a client takes callbacks instead of returning promises. Version 4 then has its usual methods
 * under `v4`. The legacy wrapper of later versions has no such member, so it is rejected.
 */
function withPromises(
  client: NodeRedisLike & { options?: { legacyMode?: boolean }; v4?: NodeRedisLike },
): NodeRedisLike {
  if (client.options?.legacyMode) return client.v4!;
  if (client.constructor?.name !== "RedisLegacyClient") return client;

  throw invalid({
    path: ["client"],
    wrong: "must return promises",
    got: "an object of class RedisLegacyClient",
    remedy: "pass the client on which you have called legacy()",
  });
}
