// Starts the servers of an example as child processes (node.ts), and sends them commands.

import { fork } from "node:child_process";
import { once } from "node:events";
import type { Commands, NodeSettings, Outcome, Traffic } from "./node.ts";

/** Resolves when the node is ready. It ends with this process, and if it ends first, this process fails. */
export async function startNode(settings: NodeSettings): Promise<Commands> {
  const child = fork(new URL("node.ts", import.meta.url), [JSON.stringify(settings)]);
  child.on("exit", () => process.exit(1));
  await once(child, "message");

  // The id of a command is its index in this list.
  const resolvers: ((result: never) => void)[] = [];
  child.on("message", ({ id, result }: { id: number; result: never }) => resolvers[id]?.(result));

  const command = (name: keyof Commands) => (argument?: unknown) =>
    new Promise<never>((resolve) => {
      child.send({ id: resolvers.length, name, argument });
      resolvers.push(resolve);
    });

  return {
    send: command("send"),
    used: command("used"),
    cutOff: command("cutOff"),
    takeTrouble: command("takeTrouble"),
  };
}

export async function sendToEach(nodes: readonly Commands[], traffic: Traffic): Promise<Outcome[]> {
  return (await Promise.all(nodes.map((node) => node.send(traffic)))).flat();
}

export function createKeys(prefix: string, length: number): string[] {
  return Array.from({ length }, (_, index) => `${prefix}:${index}`);
}
