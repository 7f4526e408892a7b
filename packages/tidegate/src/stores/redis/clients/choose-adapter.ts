// Chooses the adapter for an application's Redis client. Clients are recognised by their methods, because the library
// imports neither ioredis nor redis for them.

import { invalid } from "../../../options/problem.ts";
import { asRecord } from "../../../platform/untyped.ts";
import { NO_MOCK } from "../faults.ts";
import { type RedisCommands, sendOutsideRequests } from "../redis-commands.ts";
import { followConnection } from "./client-connection.ts";
import {
  adaptIoredis,
  findCommandClass,
  findIoredisRisks,
  type IoredisLike,
} from "./ioredis-client.ts";
import {
  adaptNodeRedis,
  type NodeRedisClient,
  type NodeRedisClusterLike,
  type NodeRedisLike,
  type NodeRedisSentinelLike,
} from "./node-redis-client.ts";

/** Any client of ioredis or redis. */
export type RedisClient =
  IoredisLike | NodeRedisLike | NodeRedisClusterLike | NodeRedisSentinelLike;

/** All stores of a client share its adapter, because Node warns if an event has more than ten listeners. */
const adapters = new WeakMap<RedisClient, RedisCommands>();

/**
 * Adapts a client that the application owns. Tidegate never closes it.
 * @throws TidegateError INVALID_OPTION if the client is not supported.
 */
export function adaptClient(client: RedisClient): RedisCommands {
  const known = adapters.get(client);
  if (known !== undefined) return known;

  // Of the supported clients, only ioredis has call().
  const findWarnings = () => ("call" in client ? findIoredisRisks(client) : []);
  const commands = {
    ...sendOutsideRequests(chooseAdapter(client)),
    ...followConnection(client, findWarnings),
  };
  adapters.set(client, commands);
  return commands;
}

function chooseAdapter(client: RedisClient): RedisCommands {
  const has = (method: string) => typeof asRecord(client)[method] === "function";
  if (has("evalsha") && has("call")) return adaptIoredis(client as IoredisLike);
  if (has("evalSha") && has("sendCommand")) return adaptNodeRedis(client as NodeRedisClient);

  // Only an imitation of ioredis has this method without call().
  const isMock = has("defineCommand");
  throw invalid({
    path: ["client"],
    expected: "an ioredis, redis or @upstash/redis client",
    got: describeKind(client),
    remedy: isMock ? NO_MOCK : "for any other client, pass send instead",
  });
}

/** Returns the `keyPrefix` of a client, if the store must add it to its keys; "" if it has none, or adds it itself. */
export function keyPrefixOf(client: Partial<IoredisLike> & { _keyPrefix?: unknown }): string {
  // The store builds the commands for ioredis itself, so they bypass the client's prefix.
  if (findCommandClass(client)) return String(client.options?.keyPrefix ?? "");

  // The pools, Clusters and Sentinels of redis 6 hide their options, but all its clients have this private field.
  return String(client._keyPrefix ?? "");
}

/** The options of ioredis and node-redis that choose a server and a database. */
const SERVER_OPTIONS = ["host", "port", "path", "db", "name", "url", "database"];

/**
 * Returns a string that differs between clients of different servers or databases, as far as their options show that.
 * It may contain a password.
 */
export function identifyServer(client: unknown): string {
  const { options, startupNodes } = asRecord(client);
  const { socket, ...others } = asRecord(options);
  const all = { ...others, ...asRecord(socket) };
  return JSON.stringify([startupNodes, ...SERVER_OPTIONS.map((name) => all[name])]);
}

/** Describes a value by its type alone: its content may be a password. */
function describeKind(value: unknown): string {
  if (value === null) return "null";
  if (typeof value !== "object") return `a value of type ${typeof value}`;
  const name: unknown = value.constructor?.name;
  return typeof name === "string" && name !== "" ? `an object of class ${name}` : "an object";
}
