// Starts the servers of an example as child processes (node.ts), and summarises the outcomes of their checks.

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

export function countAllowed(outcomes: readonly Pick<Outcome, "allowed">[]): number {
  return outcomes.filter(({ allowed }) => allowed).length;
}

export function describeAllowed(outcomes: readonly Pick<Outcome, "allowed">[]): string {
  return `${countAllowed(outcomes)} of ${outcomes.length} allowed`;
}

export function describeSources(outcomes: readonly Outcome[]): string {
  const groups = Map.groupBy(outcomes, ({ source }) => source);
  return Array.from(groups, ([source, group]) => ({ source, count: group.length }))
    .sort((a, b) => b.count - a.count)
    .map(({ source, count }) => `${source} ${count}`)
    .join(", ");
}

export function describeTimes(outcomes: readonly Pick<Outcome, "ms">[]): string {
  const times = Float64Array.from(outcomes, ({ ms }) => ms).sort();
  const formatQuantile = (quantile: number) => {
    const ms = times[Math.floor(quantile * times.length)]!;
    return `${Number(ms.toPrecision(2))} ms`;
  };
  return `median ${formatQuantile(0.5)}, p99 ${formatQuantile(0.99)}`;
}

/** Explains an unexpected result by the pauses and warnings of the nodes since the last call. */
export async function describeTrouble(
  nodes: readonly Commands[],
  outcomes: readonly Outcome[],
): Promise<string> {
  const troubles = await Promise.all(nodes.map((node) => node.takeTrouble()));
  const pauseMs = Math.max(...troubles.map(({ pauseMs }) => pauseMs));
  const warnings = new Map(troubles.flatMap(({ warnings }) => warnings));

  return [
    "\nThat is not the expected result. This machine is probably too busy, so the nodes got their counts late.",
    `Longest pause of a node: ${pauseMs} ms`,
    `Decided by: ${describeSources(outcomes)}`,
    ...Array.from(warnings, ([code, message]) => `${code}: ${message}`),
  ].join("\n  ");
}
