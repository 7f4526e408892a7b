// Sends the store's commands through an application's client of ioredis.

import type { Command } from "ioredis";
import type { Warning } from "../../../ports/telemetry.ts";
import { slotOf } from "../protocol/key.ts";
import type { RedisCommands } from "../redis-commands.ts";
import type { ConnectionState } from "./client-connection.ts";
import { rejectLostCalls, sendWithAsking, showsQueues } from "./ioredis-repeats.ts";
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
  const { sentinels, failoverDetector } = Object(ioredis.options);
  const risks = sentinels && !failoverDetector ? [MISSES_FAILOVERS] : [];
  return findCommandClass(ioredis) && showsQueues(ioredis as never)
    ? risks
    : [...risks, MAY_REPEAT];
}

/**
 * Returns the functions that send through a client of ioredis. They create its commands themselves, and so skip its
 * automatic pipelines: those fail with Buffers, and with the scripts of a Cluster in ioredis 5.4.
 */
function sendThrough(ioredis: IoredisLike): Pick<RedisCommands, "send" | "sendForBytes"> {
  const Class = findCommandClass(ioredis);
  // A wrapper offers only call(). The name is in lower case, or older versions would not add their `keyPrefix`.
  if (Class === undefined)
    return { send: (_key, [name, ...args]) => ioredis.call(name!.toLowerCase(), ...args) };
  const hasLateAsking = ioredis.options?.redisOptions?.enableAutoPipelining === true;
  const sendFor =
    (replyEncoding: "utf8" | null) => (key: string, args: string[], waitMs: number) => {
      const command = createCommand(Class, args, replyEncoding);
      // ioredis 5 finds no key in a command in upper case, and would ask any node.
      if (ioredis.isCluster) command.getSlot = () => slotOf(key);
      expireInIoredis(ioredis as never, command, waitMs);
      if (hasLateAsking) return sendWithAsking(ioredis as never, command) as Promise<unknown>;
      return ioredis.sendCommand!(command as never) as Promise<unknown>;
    };
  return { send: sendFor("utf8"), sendForBytes: sendFor(null) };
}

/**
 * Creates a command of ioredis. With a name in lower case, and no arguments for the constructor to flatten, a lone
 * check takes an eighth less of Node's time.
 */
export function createCommand<Call extends Command>(
  Class: new (...args: ConstructorParameters<typeof Command>) => Call,
  args: string[],
  replyEncoding: "utf8" | null,
): Call {
  const name = args[0] === "EVALSHA" ? "evalsha" : args[0]!;
  const command = new Class(name, undefined, { replyEncoding });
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

/** The socket of a client, or the clients of a Cluster. */
interface Links {
  readonly stream?: { cork(): void; uncork(): void };
  nodes?(role: "master"): readonly Links[];
}

/** See RedisCommands.holdWrites(). Without it, ioredis makes a system call for each command. */
export function corkAll(ioredis: object): () => void {
  const links = (ioredis as Links).nodes?.("master") ?? [ioredis as Links];
  const streams = links.map(({ stream }) => stream);
  for (const stream of streams) stream?.cork();
  return () => {
    for (const stream of streams) stream?.uncork();
  };
}
