// Corrects how an application's ioredis client sends a call again: after a lost reply, and while a slot moves.

import type { Cluster, Command, Redis } from "ioredis";
import { SCRIPT } from "../script.ts";

/**
 * Rejects the script calls that have no answer when a connection closes. Redis may have executed them, and ioredis
 * would repeat them. A guard on each command instead cost a Cluster 6 % of its checks.
 * The store's WAIT is rejected too: it confirms only the writes of its own connection.
 */
export function rejectLostCalls(client: Partial<Redis> & Pick<Partial<Cluster>, "nodes">): void {
  if (client.isCluster) {
    for (const node of client.nodes?.("all") ?? []) rejectLostCalls(node);
    client.on?.("+node", rejectLostCalls);
    return;
  }
  // Before the listener of ioredis, which passes the commands on.
  const watch = () => client.stream?.prependOnceListener("close", () => rejectUnanswered(client));
  watch();
  client.on?.("connect", watch);
}

/** Whether a client has the private members that this file and offline-queues.ts need. */
export function showsQueues(client: Partial<Redis> & Pick<Partial<Cluster>, "nodes">): boolean {
  if (client.isCluster) {
    const hasPool = typeof Reflect.get(client, "connectionPool")?.getInstanceByKey === "function";
    return hasPool && (client.nodes?.("all").every(showsQueues) ?? false);
  }
  const hasStream = client.status !== "ready" || client.stream !== undefined;
  return hasStream && typeof client.commandQueue?.shift === "function";
}

function rejectUnanswered({ commandQueue }: Partial<Redis>): void {
  for (let left = commandQueue?.length ?? 0; left > 0; left -= 1) {
    const item = commandQueue!.shift()!;
    const { name, args } = item.command;
    if (args[0] === SCRIPT.sha || args[0] === SCRIPT.text || name === "WAIT")
      item.command.reject(new Error("the connection was closed during the call"));
    else commandQueue!.push(item);
  }
}

/** Sends a command. If its slot moves, the ASKING of ioredis comes too late: it waits in an automatic pipeline. */
export function sendWithAsking(cluster: Cluster, command: Command): unknown {
  const reply = cluster.sendCommand(command);
  // The Cluster has replaced `reject`, to follow redirections.
  const { reject, constructor: Asking } = command;
  command.reject = (error) => {
    if (error.message.startsWith("ASK ")) {
      const address = error.message.split(" ")[2];
      // biome-ignore lint/complexity/useLiteralKeys: ioredis finds the node with these two private members.
      const node = cluster["connectionPool"]?.findOrCreate(cluster["natMapper"](address));
      node?.sendCommand(new (Asking as typeof Command)("asking")).catch(() => undefined);
    }
    reject.call(command, error);
  };
  return reply;
}
