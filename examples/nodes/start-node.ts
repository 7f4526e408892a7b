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
  const command = (name: keyof Commands) => (argument: unknown) =>
    new Promise<never>((resolve) => child.send([waiting.push(resolve) - 1, name, argument]));
  return { send: command("send"), used: command("used"), cutOff: command("cutOff") };
}

export async function sendToEach(nodes: readonly Commands[], traffic: Traffic): Promise<Answer[]> {
  return (await Promise.all(nodes.map((node) => node.send(traffic)))).flat();
}

export function createKeys(prefix: string, length: number): string[] {
  return Array.from({ length }, (_, index) => `${prefix}:${index}`);
}

export function describeAllowed(answers: readonly Pick<Answer, "allowed">[]): string {
  return `${answers.filter(({ allowed }) => allowed).length} of ${answers.length} allowed`;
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
