// Starts the servers of a story, and sums up their answers. The servers end with this process.

import { fork } from "node:child_process";
import { once } from "node:events";
import type { Answer, Commands, NodeSettings, Traffic } from "./node.ts";

export async function startNode(settings: NodeSettings): Promise<Commands> {
  const child = fork(new URL("node.ts", import.meta.url), [JSON.stringify(settings)]);
  child.on("exit", () => process.exit(1));
  await once(child, "message");
  const waiting: ((result: never) => void)[] = [];
  child.on("message", ([id, result]: [number, never]) => waiting[id]!(result));
  const command = (name: keyof Commands) => (argument?: unknown) =>
    new Promise<never>((resolve) => child.send([waiting.push(resolve) - 1, name, argument]));
  return {
    send: command("send"),
    used: command("used"),
    cutOff: command("cutOff"),
    takeTrouble: command("takeTrouble"),
  };
}

export async function sendToEach(nodes: readonly Commands[], traffic: Traffic): Promise<Answer[]> {
  return (await Promise.all(nodes.map((node) => node.send(traffic)))).flat();
}

export function createKeys(prefix: string, length: number): string[] {
  return Array.from({ length }, (_, index) => `${prefix}:${index}`);
}

export function countAllowed(answers: readonly Pick<Answer, "allowed">[]): number {
  return answers.filter(({ allowed }) => allowed).length;
}

export function describeAllowed(answers: readonly Pick<Answer, "allowed">[]): string {
  return `${countAllowed(answers)} of ${answers.length} allowed`;
}

export function describeSources(answers: readonly Answer[]): string {
  const groups = [...Map.groupBy(answers, ({ source }) => source)].sort(
    (a, b) => b[1].length - a[1].length,
  );
  return groups.map(([source, { length }]) => `${source} ${length}`).join(", ");
}

export function describeTimes(answers: readonly Pick<Answer, "ms">[]): string {
  const times = Float64Array.from(answers, ({ ms }) => ms).sort();
  const at = (share: number) =>
    `${Number(times[Math.floor(share * times.length)]!.toPrecision(2))} ms`;
  return `median ${at(0.5)}, p99 ${at(0.99)}`;
}

/** Explains an unexpected result by the pauses and warnings of the nodes since the last call. */
export async function describeTrouble(
  nodes: readonly Commands[],
  answers: readonly Answer[],
): Promise<string> {
  const troubles = await Promise.all(nodes.map((node) => node.takeTrouble()));
  const pauseMs = Math.max(...troubles.map(({ pauseMs }) => pauseMs));
  const warnings = new Map(troubles.flatMap(({ warnings }) => warnings));
  return [
    "\nThat is not the expected result. This machine is probably too busy, so the nodes got their counts late.",
    `Longest pause of a node: ${pauseMs} ms`,
    `Decided by: ${describeSources(answers)}`,
    ...Array.from(warnings, ([code, message]) => `${code}: ${message}`),
  ].join("\n  ");
}
