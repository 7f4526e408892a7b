// Restarts and kills three gossip nodes, and then a single service, under traffic on a monthly quota. Compares the
// count of the callers with the count of each node, key by key.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { freePort } from "tidegate-test-support/free-port";
import type { Benchmark, Effort } from "../benchmark.ts";
import { count } from "../report/figures.ts";
import type { Bound, Column, Section } from "../report/section.ts";
import { Callers, PER_SECOND, QUOTA } from "./callers.ts";
import { Node } from "./node.ts";

const POLICIES = `policies: { quota: { limits: [{ algorithm: calendar-window, limit: ${QUOTA}, per: month }] } }`;
/** Traffic between a start and the next stop. */
const PAUSE_MS = 1_000;
/** Time without traffic before the counts are read. */
const SETTLE_MS = 3_000;
const TOO_LOW = "keys too low";
const TOO_HIGH = "keys too high";

export const restartsBenchmark: Benchmark = {
  name: "restarts",
  page: "restarts.md",
  async *run(effort) {
    yield* measure("Three gossip nodes", await gossipNodes(), effort);
    yield* measure("A single service", { service: POLICIES }, effort);
  },
};

/** Returns the configuration of each node, by its name. */
async function gossipNodes(): Promise<Record<string, string>> {
  const ports = [await freePort(), await freePort(), await freePort()];
  const members = JSON.stringify(ports.map((port) => `127.0.0.1:${port}`));
  const yamlOf = (port: number) => `coordination: gossip
peers: { port: ${port}, members: ${members}, secret: the secret of a benchmark }
${POLICIES}`;
  return Object.fromEntries(ports.map((port, at) => [`node ${at + 1}`, yamlOf(port)]));
}

async function* measure(
  title: string,
  configurations: Record<string, string>,
  { quick }: Effort,
): AsyncGenerator<Section> {
  const [keys, times] = quick ? [20_000, 3] : [200_000, 10];
  const root = mkdtempSync(join(tmpdir(), "tidegate-restarts-"));
  const nodes: Node[] = [];
  for (const [name, yaml] of Object.entries(configurations))
    nodes.push(new Node({ name, yaml, httpPort: await freePort(), directory: join(root, name) }));
  const callers = new Callers(nodes, keys);
  const hasPeers = nodes.length > 1;
  try {
    await Promise.all(nodes.map((node) => node.start()));
    await callers.fill();
    await callers.sendDuring(() => restartInTurn(nodes, times));
    yield {
      title: `${title}, after ${times} ${hasPeers ? "rolling " : ""}restarts`,
      how:
        `${count(keys)} keys, and up to ${count(PER_SECOND)} requests a second.` +
        (hasPeers ? " In every third rolling restart, each node starts without its files." : ""),
      measurements: await compare(nodes, callers),
      bounds: [...noneOf(TOO_LOW, nodes), ...noneOf(TOO_HIGH, nodes)],
    };
    await callers.sendDuring(() => killInTurn(nodes, times));
    yield {
      title: `${title}, after ${times} more kills`,
      how: hasPeers
        ? "`kill -9` of one node after the other. One of the kills ends all three at once."
        : "`kill -9`, and a start on the same files.",
      measurements: await compare(nodes, callers),
      bounds: noneOf(TOO_HIGH, nodes),
    };
  } finally {
    await Promise.all(nodes.map((node) => node.kill()));
    rmSync(root, { recursive: true });
  }
}

async function restartInTurn(nodes: readonly Node[], times: number): Promise<void> {
  for (let round = 1; round <= times; round += 1) {
    for (const node of nodes) {
      await sleep(PAUSE_MS);
      await node.drain();
      if (nodes.length > 1 && round % 3 === 0) node.deleteFiles();
      await node.start();
    }
  }
}

async function killInTurn(nodes: readonly Node[], times: number): Promise<void> {
  for (let round = 1; round <= times; round += 1) {
    // The kills fall at different moments between two saves.
    await sleep(PAUSE_MS * (1 + round / times));
    const killed = round === Math.ceil(times / 2) ? nodes : [nodes[round % nodes.length]!];
    await Promise.all(killed.map((node) => node.kill()));
    await Promise.all(killed.map((node) => node.start()));
  }
}

async function compare(nodes: readonly Node[], callers: Callers): Promise<Section["measurements"]> {
  await sleep(SETTLE_MS);
  const { allowed, unanswered } = callers;
  const sum = (counts: Iterable<number>) => [...counts].reduce((total, one) => total + one, 0);
  const units = (title: string, value: number): Column => ({ title, unit: "units", value });
  return Promise.all(
    nodes.map(async (node) => {
      const used = await callers.read(node);
      const tooLow = used.filter((shown, key) => shown < allowed[key]!);
      const tooHigh = used.filter((shown, key) => shown > allowed[key]! + unanswered[key]!);
      const columns: Column[] = [
        units("allowed", sum(allowed)),
        units("no answer", sum(unanswered)),
        units("shown", sum(used)),
        units(TOO_LOW, tooLow.length),
        units(TOO_HIGH, tooHigh.length),
        units("peak memory, MiB", node.peakBytes / 2 ** 20),
        { title: "longest start", unit: "ms", value: node.longestStartMs },
      ];
      return { contender: node.name, unit: "units" as const, values: [], columns };
    }),
  );
}

function noneOf(column: string, nodes: readonly Node[]): Bound[] {
  return nodes.map(({ name }) => {
    return { title: `${name}: ${column}`, contender: name, column, atMost: 0 };
  });
}
