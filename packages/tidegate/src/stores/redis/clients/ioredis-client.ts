// Sends the store's commands through an application's client of ioredis.

import type { Command } from "ioredis";
import type { Warning } from "../../../ports/telemetry.ts";
import { slotOf } from "../protocol/key.ts";
import type { RedisCommands } from "../redis-commands.ts";
import type { ConnectionState } from "./client-connection.ts";
import { exposesQueues, rejectLostCalls, sendWithAsking } from "./ioredis-repeats.ts";
import { expireInIoredis } from "./offline-queues.ts";

/** A client of ioredis 4 or later: `Redis`, or `Cluster`, which has `isCluster`. */
export interface IoredisLike extends ConnectionState {
  call(command: string, ...args: string[]): Promise<unknown>;
  createBuiltinCommand?(name: string): { string?(): unknown };
  sendCommand?(command: never): unknown;
  evalsha(sha: string, keyCount: number, ...args: string[]): Promise<unknown>;
  readonly isCluster?: boolean;
  readonly options?: {
    readonly keyPrefix?: string | undefined;
    readonly redisOptions?: { readonly enableAutoPipelining?: boolean | undefined } | undefined;
  };
  /** Cluster only: the addresses of each slot's nodes, the master first. */
  readonly slots?: readonly (readonly string[] | undefined)[];
}

const MISSES_FAILOVERS = {
  code: "TIDEGATE_REDIS_MISSES_FAILOVERS",
  message:
    "The ioredis client does not listen to its Sentinels, so a failover may lose ten seconds of counts. Set " +
    "failoverDetector: true, or pass a url.",
};

const MAY_REPEAT = {
  code: "TIDEGATE_REDIS_MAY_REPEAT",
  message:
    "Tidegate cannot reach the command queue of this ioredis client: it is a wrapper, or an unknown version. After " +
    "a lost connection, a check may be charged twice or late. Pass the client itself, or a url.",
};

export function adaptIoredis(ioredis: IoredisLike): RedisCommands {
  const sending = { ...sendThrough(ioredis), holdWrites: () => corkAll(ioredis) };
  rejectLostCalls(ioredis as never);

  if (ioredis.isCluster !== true) return { ...sending, cluster: false, ordered: true };
  const nodeOf = (slot: number) => ioredis.slots?.[slot]?.[0] ?? "";
  return { ...sending, cluster: true, ordered: false, nodeOf };
}

/** Returns the ways in which a client can lose counts, or charge twice. */
export function findIoredisRisks(ioredis: IoredisLike): Warning[] {
  const risks: Warning[] = [];

  const { sentinels, failoverDetector } = Object(ioredis.options);
  if (sentinels && !failoverDetector) risks.push(MISSES_FAILOVERS);

  const canGuardCommands = findCommandClass(ioredis) && exposesQueues(ioredis as never);
  if (!canGuardCommands) risks.push(MAY_REPEAT);

  return risks;
}

/**
 * Returns the functions that send through a client of ioredis. They create its commands themselves, and so skip its
 * automatic pipelines: those fail with Buffers, and with the scripts of a Cluster in ioredis 5.4.
 */
function sendThrough(ioredis: IoredisLike): Pick<RedisCommands, "send" | "sendForBytes"> {
  const CommandClass = findCommandClass(ioredis);
  if (CommandClass === undefined) {
    // A wrapper offers only call(). The name is in lower case, or older versions would not add their `keyPrefix`.
    return { send: (_key, [name, ...args]) => ioredis.call(name!.toLowerCase(), ...args) };
  }

  const nodesUsePipelines = ioredis.options?.redisOptions?.enableAutoPipelining === true;
  const createSend = (replyEncoding: "utf8" | null): RedisCommands["send"] => {
    return (key, args, waitMs) => {
      const command = createCommand(CommandClass, args, replyEncoding);
      // ioredis 5 finds no key in a command in upper case, and would ask any node.
      if (ioredis.isCluster) command.getSlot = () => slotOf(key);
      expireInIoredis(ioredis as never, command, waitMs);

      if (nodesUsePipelines) return sendWithAsking(ioredis as never, command) as Promise<unknown>;
      return ioredis.sendCommand!(command as never) as Promise<unknown>;
    };
  };
  return { send: createSend("utf8"), sendForBytes: createSend(null) };
}

/**
 * Creates a command of ioredis. For speed, EVALSHA gets its name in lower case, and the arguments bypass the
 * constructor, which would flatten them. That saves an eighth of Node's time for a lone check.
 * @param replyEncoding null for Buffers.
 */
export function createCommand<Call extends Command>(
  CommandClass: new (...args: ConstructorParameters<typeof Command>) => Call,
  args: string[],
  replyEncoding: "utf8" | null,
): Call {
  const name = args[0] === "EVALSHA" ? "evalsha" : args[0]!;
  const command = new CommandClass(name, undefined, { replyEncoding });
  command.args = args.slice(1);
  return command;
}

/** Returns the class `Command` of a client's version of ioredis; undefined for a wrapper with fewer methods. */
export function findCommandClass(ioredis: Partial<IoredisLike>): typeof Command | undefined {
  if (ioredis.sendCommand === undefined) return undefined;

  // We cannot import the class, because the application has its own version of ioredis. So we let the client create a
  // PING for a stand-in, which returns the class of that command instead of sending it.
  const receiver = { options: {}, sendCommand: (command: Command) => command.constructor };
  const ping = ioredis.createBuiltinCommand?.("ping");
  return ping?.string?.call(receiver) as typeof Command | undefined;
}

/** A client with its socket, or a Cluster with a client for each node. */
interface SocketOwner {
  readonly stream?: { cork(): void; uncork(): void };
  nodes?(role: "master"): readonly SocketOwner[];
}

/**
 * Buffers the writes of all sockets of a client, until the returned function is called. Without that, ioredis makes a
 * system call for each command.
 */
export function corkAll(ioredis: object): () => void {
  const owner = ioredis as SocketOwner;
  const clients = owner.nodes?.("master") ?? [owner];
  const streams = clients.map(({ stream }) => stream);

  for (const stream of streams) stream?.cork();
  return () => {
    for (const stream of streams) stream?.uncork();
  };
}
