// Gives two services a million keys each. Only one service saves its counts. Compares their speed and their slowest
// answer, and measures the start of the service that saves.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { freePort } from "../../../test/support/free-port.ts";
import { restartTidegate, startTidegate } from "../../../test/support/tidegate-process.ts";
import { readTotals } from "../against/grpc.ts";
import type { Benchmark, Effort } from "../benchmark.ts";
import { startContender } from "../process/contender.ts";
import { cpuMsOf } from "../process/cpu-time.ts";
import { count } from "../report/figures.ts";
import type { Section } from "../report/section.ts";
import { measureLongLists } from "./long-lists.ts";

const POLICIES = `maxMemory: 256MiB
policies: { api: { limits: [{ algorithm: token-bucket, capacity: 30000, refill: 1/d }] } }`;
const NAMES = ["in memory only", "saved"] as const;
/** Several saves, and with all keys in use a part of a snapshot. */
const TURN_MS = 3_000;

export const savedCountsBenchmark: Benchmark = {
  name: "saved-counts",
  page: "saved-counts.md",
  async *run(effort) {
    const keys = effort.quick ? 50_000 : 1_000_000;
    const directory = mkdtempSync(join(tmpdir(), "tidegate-counts-"));
    const yaml = `data: { directory: ${directory} }\n${POLICIES}`;
    const nodes = [
      await fill(`data: { counts: false }\n${POLICIES}`, keys),
      await fill(yaml, keys),
    ];
    try {
      for (const used of [10_000, keys]) yield await compare(nodes, { keys, used }, effort);
      for (const node of nodes) await node.stop();
      yield await measureStarts(yaml, nodes[1]!.httpPort, keys);
      yield await measureLongLists(keys);
    } finally {
      for (const node of nodes) await node.stop();
      rmSync(directory, { recursive: true });
    }
  },
};

async function fill(yaml: string, keys: number) {
  const turnPort = await freePort();
  const preload = new URL(`./longest-turn.ts?${turnPort}`, import.meta.url);
  const service = await startTidegate(yaml, undefined, undefined, [`--import=${preload}`]);
  const longestTurn = async () =>
    Number(await (await fetch(`http://127.0.0.1:${turnPort}`)).text());
  const file = new URL("./load.ts", import.meta.url);
  const load = await startContender("the load", file, [String(service.grpcPort)]);
  while ((await load.measure({ sliceMs: 1_000, keys, fills: 1 })).sent! < keys);
  const probe = new Worker(new URL("../changes/probe.ts", import.meta.url), {
    workerData: service.httpPort,
  });
  return {
    httpPort: service.httpPort,
    /** Returns the calls per second of processor time, the slowest answer, and the longest turn of the event loop. */
    async turn(used: number) {
      const slowest = () =>
        new Promise<number>((resolve) => probe.once("message", resolve).postMessage(""));
      const before = await readTotals(service);
      await Promise.all([slowest(), longestTurn()]);
      await load.measure({ sliceMs: TURN_MS, keys: used });
      const [slowestMs, turnMs] = await Promise.all([slowest(), longestTurn()]);
      const { decisions, seconds } = await readTotals(service);
      return {
        rate: (decisions - before.decisions) / (seconds - before.seconds),
        slowestMs,
        turnMs,
      };
    },
    async stop() {
      await probe.terminate();
      await load.stop();
      await service.stop();
    },
  };
}

type Node = Awaited<ReturnType<typeof fill>>;

async function compare(
  nodes: readonly Node[],
  { keys, used }: { readonly keys: number; readonly used: number },
  { rounds }: Effort,
): Promise<Section> {
  const turns = nodes.map((): Awaited<ReturnType<Node["turn"]>>[] => []);
  for (let round = 0; round < rounds; round += 1)
    for (const at of round % 2 === 0 ? [0, 1] : [1, 0])
      turns[at]!.push(await nodes[at]!.turn(used));
  return {
    title: `gRPC, with calls for ${count(used)} of ${count(keys)} keys`,
    how:
      "Calls per second of the service's processor time. A turn of the event loop is in processor time too, and " +
      "includes the calls and the garbage collector. The slowest answer is in real time, as another client sees it.",
    comparator: NAMES[0],
    measurements: turns.map((own, at) => ({
      contender: NAMES[at]!,
      unit: "per second",
      values: own.map(({ rate }) => rate),
      columns: [
        { title: "longest turn", unit: "ms", value: Math.max(...own.map(({ turnMs }) => turnMs)) },
        {
          title: "slowest answer",
          unit: "ms",
          value: Math.max(...own.map(({ slowestMs }) => slowestMs)),
        },
      ],
    })),
  };
}

async function measureStarts(yaml: string, httpPort: number, keys: number): Promise<Section> {
  const measurements: Section["measurements"][number][] = [];
  for (const contender of ["after a kill under load", "after an orderly stop"]) {
    const service = await restartTidegate(yaml, httpPort);
    const ms = cpuMsOf(service.pid);
    await service.drain();
    measurements.push({ contender, unit: "ms", values: [ms] });
  }
  return {
    title: `A start with ${count(keys)} keys`,
    how: "The service runs from its sources. Each key has one token bucket.",
    valuesTitle: "processor time until it is ready",
    measurements,
  };
}
