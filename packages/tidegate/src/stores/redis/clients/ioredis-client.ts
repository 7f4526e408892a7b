// Sends the store's commands through an application's client of ioredis.

import type { Cluster, Command, Redis } from "ioredis";
import { asRecord } from "../../../platform/untyped.ts";
import type { Warning } from "../../../ports/telemetry.ts";
import { slotOf } from "../protocol/cluster-slot.ts";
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

/** How ioredis returns the strings of a reply; null for Buffers. */
export type ReplyEncoding = "utf8" | null;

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
  const sending = { ...createSendMethods(ioredis), holdWrites: () => corkAll(ioredis) };
  rejectLostCalls(asIoredis(ioredis));

  if (ioredis.isCluster !== true) return { ...sending, cluster: false, ordered: true };
  const nodeOf = (slot: number) => ioredis.slots?.[slot]?.[0] ?? "";
  return { ...sending, cluster: true, ordered: false, nodeOf };
}

/** Returns the ways in which a client can lose counts, or charge twice. */
export function findIoredisRisks(ioredis: IoredisLike): Warning[] {
  const risks: Warning[] = [];

  const { sentinels, failoverDetector } = asRecord(ioredis.options);
  if (sentinels && !failoverDetector) risks.push(MISSES_FAILOVERS);

  const canGuardCommands = findCommandClass(ioredis) && exposesQueues(asIoredis(ioredis));
  if (!canGuardCommands) risks.push(MAY_REPEAT);

  return risks;
}

/**
 * Returns send() and sendForBytes() for a client. They create its commands themselves, and so skip its automatic
 * pipelines: those fail with Buffers, and with the scripts of a Cluster in ioredis 5.4.
 */
function createSendMethods(ioredis: IoredisLike): Pick<RedisCommands, "send" | "sendForBytes"> {
  const CommandClass = findCommandClass(ioredis);
  if (CommandClass === undefined) {
    // A wrapper offers only call(). The name is in lower case, or older versions would not add their `keyPrefix`.
    return { send: (_key, [name, ...args]) => ioredis.call(name!.toLowerCase(), ...args) };
  }

  const client = asIoredis(ioredis);
  return {
    send: createSend(client, CommandClass, "utf8"),
    sendForBytes: createSend(client, CommandClass, null),
  };
}

function createSend(
  client: Redis | Cluster,
  CommandClass: typeof Command,
  replyEncoding: ReplyEncoding,
): RedisCommands["send"] {
  const hasAutoPipelining =
    (client as Cluster).options?.redisOptions?.enableAutoPipelining === true;

  return (key, args, waitMs) => {
    const command = createCommand(CommandClass, args, replyEncoding);
    // ioredis 5 knows where the keys are only for names in lower case. It would send the other commands to any node.
    if (client.isCluster) command.getSlot = () => slotOf(key);
    // Without a connection, the client queues the command. It must not be sent after its caller has given up.
    expireInIoredis(client, command, waitMs);

    // With automatic pipelines, a Cluster's own ASKING would wait in one, and this command would overtake it.
    const reply = hasAutoPipelining
      ? sendWithAsking(client as Cluster, command)
      : client.sendCommand(command);
    return reply as Promise<unknown>;
  };
}

/**
 * IoredisLike is a public type, so it cannot import the types of ioredis, which is optional. This returns the client
 * with those types. A wrapper may lack any of their members; findIoredisRisks() warns of that.
 */
function asIoredis(ioredis: IoredisLike): Redis | Cluster {
  return ioredis as unknown as Redis | Cluster;
}

/**
 * Creates a command of ioredis. For speed, EVALSHA gets its name in lower case, and the arguments bypass the
 * constructor, which would flatten them. That saves an eighth of Node's time for a lone check.
 */
export function createCommand<Call extends Command>(
  CommandClass: new (...args: ConstructorParameters<typeof Command>) => Call,
  args: string[],
  replyEncoding: ReplyEncoding,
): Call {
  const name = args[0] === "EVALSHA" ? "evalsha" : args[0]!;
  const command = new CommandClass(name, undefined, { replyEncoding });
  command.args = args.slice(1);
  return command;
}

/** Returns the class `Command` of a client's version of ioredis; undefined for a wrapper with fewer methods. */
export function findCommandClass(ioredis: Partial<IoredisLike>): typeof Command | undefined {
  if (ioredis.sendCommand === undefined) return undefined;

  // We cannot import the class, because the application has its own version of ioredis. But each command method of a
  // client ends with `return this.sendCommand(new Command(...))`. So we call the method for PING with a `this` whose
  // sendCommand() sends nothing, and returns the class of the command.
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
