// The Redis clients that Tidegate supports, described by the few methods it calls. The application passes its own
// client, so nothing of ioredis or redis is imported here.

import { invalidOption } from "../../errors.ts";

/** State of a client's connection: `status` in ioredis, `isReady` in redis. Both emit the same events. */
interface Connecting {
  readonly status?: string;
  readonly isReady?: boolean;
  once?(event: "ready" | "reconnecting", listener: () => void): unknown;
}

/** A client of ioredis 5 or later: `Redis`, or `Cluster`, which has `isCluster`. */
export interface IoredisLike extends Connecting {
  call(command: string, ...args: string[]): Promise<unknown>;
  evalsha(sha: string, keyCount: number, ...args: string[]): Promise<unknown>;
  readonly isCluster?: boolean;
  /** Cluster only: the addresses of each slot's nodes, the master first. */
  readonly slots?: readonly (readonly string[] | undefined)[];
}

/** A client of redis 4 or later made by createClient or createClientPool. */
export interface NodeRedisLike extends Connecting {
  sendCommand(args: string[]): Promise<unknown>;
  evalSha(...args: never[]): Promise<unknown>;
}

/** A client of redis 4 or later made by createCluster. */
export interface NodeRedisClusterLike extends Connecting {
  sendCommand(
    firstKey: string | undefined,
    isReadonly: boolean | undefined,
    args: string[],
  ): Promise<unknown>;
  evalSha(...args: never[]): Promise<unknown>;
  readonly slots: readonly ({ readonly master?: { readonly address: string } } | undefined)[];
}

/** A client of redis 5 or later made by createSentinel. */
export interface NodeRedisSentinelLike extends Connecting {
  sendCommand(isReadonly: boolean | undefined, args: string[]): Promise<unknown>;
  evalSha(...args: never[]): Promise<unknown>;
  getMasterNode(): unknown;
}

/** Any client that redisStore accepts. */
export type RedisClient =
  | IoredisLike
  | NodeRedisLike
  | NodeRedisClusterLike
  | NodeRedisSentinelLike;

/** Sends the store's commands through any client. */
export interface RedisCommands {
  /** Whether keys of different slots may be on different servers. */
  readonly cluster: boolean;
  /** Whether all commands for a server use one connection, in order, also commands without a key. WAIT needs that. */
  readonly ordered: boolean;
  /** Returns the name of a slot's server, or "" if it is unknown. Only in a Cluster. */
  nodeOf?(slot: number): string;
  /**
   * Sends a command to the server that has `key`.
   * @param waitMs longest wait for a connection; the command is not sent later. A client of the application follows its
   *   own settings instead.
   */
  send(key: string, args: string[], waitMs: number): Promise<unknown>;
  /** Closes the connection. Left out if the application owns the client. */
  close?(): void;
  /**
   * Resolves when a client of the application has its first connection; rejects if that fails.
   * @param ping sends a command. Some clients connect only then, and refuse it until they have connected.
   */
  whenReady?(ping: () => Promise<void>): Promise<void>;
}

/**
 * Adapts a client that the application owns. Tidegate never closes it.
 * @throws TidegateError INVALID_OPTION if the client is not supported.
 */
export function adaptClient(client: RedisClient): RedisCommands {
  const commands = adapt(client);
  const whenReady = (ping: () => Promise<void>) => {
    if (client.status === "ready" || client.isReady === true) return Promise.resolve();
    return new Promise<void>((resolve, reject) => {
      client.once?.("ready", resolve);
      client.once?.("reconnecting", () => {
        reject(
          new Error("the application's client has no connection; its error event has the reason"),
        );
      });
      ping().then(resolve, () => undefined);
    });
  };
  return { ...commands, whenReady };
}

function adapt(client: RedisClient): RedisCommands {
  const seen = client as Partial<IoredisLike & NodeRedisClusterLike & NodeRedisSentinelLike>;
  if (typeof seen?.evalsha === "function" && typeof seen.call === "function") {
    const ioredis = client as IoredisLike;
    const send: RedisCommands["send"] = (_key, args) => ioredis.call(args[0]!, ...args.slice(1));
    if (ioredis.isCluster !== true) return { cluster: false, ordered: true, send };
    return {
      cluster: true,
      ordered: false,
      send,
      nodeOf: (slot) => ioredis.slots?.[slot]?.[0] ?? "",
    };
  }
  if (typeof seen?.evalSha === "function" && typeof seen.sendCommand === "function") {
    if (typeof seen.getMasterNode === "function") {
      const sentinel = client as NodeRedisSentinelLike;
      const send: RedisCommands["send"] = (_key, args) => sentinel.sendCommand(false, args);
      return { cluster: false, ordered: false, send };
    }
    if ("slots" in client) {
      const cluster = client as NodeRedisClusterLike;
      return {
        cluster: true,
        ordered: false,
        send: (key, args) => cluster.sendCommand(key, false, args),
        nodeOf: (slot) => cluster.slots[slot]?.master?.address ?? "",
      };
    }
    const single = client as NodeRedisLike;
    // A pool sends each command on any of its connections.
    const ordered = !("execute" in client);
    return { cluster: false, ordered, send: (_key, args) => single.sendCommand(args) };
  }
  const message = `client must be a client of the package ioredis or redis, got ${kindOf(client)}`;
  throw invalidOption("client", message);
}

/** Describes a value by its type alone: its content may be a password. */
function kindOf(value: unknown): string {
  if (value === null) return "null";
  if (typeof value !== "object") return `a value of type ${typeof value}`;
  const name: unknown = value.constructor?.name;
  return typeof name === "string" && name !== "" ? `an object of class ${name}` : "an object";
}
