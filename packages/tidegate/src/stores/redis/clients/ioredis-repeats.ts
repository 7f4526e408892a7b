// ioredis sends a call again in two situations, and this file corrects both for an application's client:
// - After a lost reply, the call must not be repeated, because it may have been charged already.
// - While a Cluster moves the call's slot to another node, the repetition must be announced to that node in time.

import type { Cluster, Command, Redis } from "ioredis";
import { SCRIPT } from "../script.ts";

/** A single client or a Cluster. Any member may be missing, because the application may pass a wrapper. */
interface AnyClient {
  readonly isCluster?: boolean;
  readonly status?: string;
  readonly stream?: Redis["stream"];
  /** The commands that were written and have no answer yet, in their order. */
  readonly commandQueue?: Redis["commandQueue"];
  nodes?(role: "all"): AnyClient[];
  on?(event: string, listener: (node: AnyClient) => void): unknown;
}

/**
 * Rejects the store's calls that have no answer when a connection closes. ioredis would send them again, although Redis
 * may have executed them. (Guarding each command instead cost a Cluster 6 % of its checks.)
 */
export function rejectLostCalls(client: AnyClient): void {
  if (client.isCluster) {
    for (const node of client.nodes?.("all") ?? []) rejectLostCalls(node);
    client.on?.("+node", rejectLostCalls);
    return;
  }

  // Our listener must run before that of ioredis, which moves the unanswered commands to the next connection.
  const rejectOnClose = () =>
    client.stream?.prependOnceListener("close", () => rejectUnanswered(client));
  rejectOnClose();
  client.on?.("connect", rejectOnClose);

  // If the server announces a move, as Redis Cloud does, ioredis swaps its socket without any event, so the new
  // socket lacks our listener. The client's own "close" event covers that case. It would come too late on a Cluster,
  // which empties the queue first, but a Cluster never swaps a socket.
  client.on?.("close", () => rejectUnanswered(client));
}

/** Takes the store's commands out of the queue. It rotates the queue once, so the application's keep their order. */
function rejectUnanswered({ commandQueue }: AnyClient): void {
  if (!commandQueue) return;

  for (let left = commandQueue.length; left > 0; left -= 1) {
    const item = commandQueue.shift()!;
    const { name, args } = item.command;

    // A WAIT must not be repeated either: it confirms only the writes of its own connection.
    const isOurs = args[0] === SCRIPT.sha || args[0] === SCRIPT.text || name === "WAIT";
    if (isOurs) item.command.reject(new Error("the connection was closed during the call"));
    else commandQueue.push(item);
  }
}

/** Whether a client has the private members that this file and offline-queues.ts need. */
export function exposesQueues(client: AnyClient): boolean {
  if (client.isCluster) {
    const hasPool = typeof Reflect.get(client, "connectionPool")?.getInstanceByKey === "function";
    return hasPool && (client.nodes?.("all").every(exposesQueues) ?? false);
  }

  const hasStream = client.status !== "ready" || client.stream !== undefined;
  return hasStream && typeof client.commandQueue?.shift === "function";
}

/**
 * Sends a command through a Cluster whose nodes use automatic pipelines. While a slot moves, Redis redirects a call
 * with ASK, and the new node accepts it only after an ASKING. ioredis sends one, but it waits in a pipeline and
 * arrives after the call. So this function sends another one first:
 * 1. The old node answers "ASK 3999 10.0.0.2:6379", and ioredis passes that error to `command.reject`.
 * 2. Our replacement of `reject` writes ASKING to 10.0.0.2:6379 at once.
 * 3. It calls the original `reject`, which sends the command to the same node.
 */
export function sendWithAsking(cluster: Cluster, command: Command): unknown {
  const reply = cluster.sendCommand(command);

  // sendCommand() has replaced `reject` by a function that follows redirections.
  const followOrReject = command.reject;
  const CommandClass = command.constructor as typeof Command;
  command.reject = (error) => {
    if (error.message.startsWith("ASK ")) {
      const [_ask, _slot, address] = error.message.split(" ");
      // biome-ignore lint/complexity/useLiteralKeys: ioredis finds the node with these two private members.
      const node = cluster["connectionPool"]?.findOrCreate(cluster["natMapper"](address));
      node?.sendCommand(new CommandClass("asking")).catch(() => undefined);
    }
    followOrReject.call(command, error);
  };
  return reply;
}
