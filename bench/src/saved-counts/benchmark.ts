// Gives two services a million keys each. Only one service saves its counts. Compares their speed and their slowest
// answer, and measures the longest writes and the start of the service that saves.

import { cpSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { Worker } from "node:worker_threads";
import { freePort } from "tidegate-test-support/free-port";
import { restartTidegate, startTidegate } from "tidegate-test-support/tidegate-process";
import { fillKeys, MANY_KEYS_POLICIES, readTotals } from "../against/grpc.ts";
import type { Benchmark, Effort } from "../benchmark.ts";
import { cpuMsOf } from "../process/cpu-time.ts";
import { count } from "../report/figures.ts";
import type { Section } from "../report/section.ts";
import { measureLongLists } from "./long-lists.ts";
import type { LongestTimes } from "./longest-tick.ts";
import { measureOverload } from "./overload.ts";

const NAMES = ["in memory only", "saved"] as const;
/** Several saves, and with all keys in use a part of a snapshot. */
const TURN_MS = 3_000;
const STARTS = 3;

export const savedCountsBenchmark: Benchmark = {
  name: "saved-counts",
  page: "saved-counts.md",
  async *run(effort) {
    const keys = effort.quick ? 50_000 : 1_000_000;
    const directory = mkdtempSync(join(tmpdir(), "tidegate-counts-"));
    const yaml = `data: { directory: ${directory} }\n${MANY_KEYS_POLICIES}`;
    const nodes = [
      await fill(`data: { counts: false }\n${MANY_KEYS_POLICIES}`, keys),
      await fill(yaml, keys),
    ];
    try {
      for (const used of [10_000, keys]) yield await compare(nodes, { keys, used }, effort);
      await nodes[0]!.stop();
      const saved = nodes[1]!;
      const folder = join(directory, `port-${saved.httpPort}`);
      await killAfterSnapshot(saved, folder, keys);
      yield describeWrites(saved.readings, keys);
      yield await measureStarts(yaml, { httpPort: saved.httpPort, folder, keys });
      yield await measureLongLists(keys);
      yield await measureOverload();
    } finally {
      for (const node of nodes) await node.stop();
      rmSync(directory, { recursive: true });
    }
  },
};

async function fill(yaml: string, keys: number) {
  const tickPort = await freePort();
  const preload = new URL(`./longest-tick.ts?${tickPort}`, import.meta.url);
  const nodeOptions = ["--conditions=@tidegate/source", `--import=${preload}`];
  const service = await startTidegate(yaml, undefined, undefined, nodeOptions);
  const readings: LongestTimes[] = [];
  const longestTick = async () => {
    readings.push((await (await fetch(`http://127.0.0.1:${tickPort}`)).json()) as LongestTimes);
    return readings.at(-1)!.tick;
  };
  const load = await fillKeys(service, keys);
  const probe = new Worker(new URL("../changes/probe.ts", import.meta.url), {
    workerData: service.httpPort,
  });
  return {
    httpPort: service.httpPort,
    readings,
    /** Returns the calls per second of processor time, the slowest answer, and the longest tick of the event loop. */
    async turn(used: number, sliceMs = TURN_MS) {
      const slowest = () =>
        new Promise<number>((resolve) => probe.once("message", resolve).postMessage(""));
      const before = await readTotals(service);
      await Promise.all([slowest(), longestTick()]);
      await load.measure({ sliceMs, keys: used });
      const [slowestMs, tickMs] = await Promise.all([slowest(), longestTick()]);
      const { decisions, seconds } = await readTotals(service);
      return {
        rate: (decisions - before.decisions) / (seconds - before.seconds),
        slowestMs,
        tickMs,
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
      "Calls per second of the service's processor time. A tick of the event loop is in processor time too, and " +
      "includes the calls and the garbage collector. The slowest answer is in real time, as another client sees it.",
    comparator: NAMES[0],
    measurements: turns.map((own, at) => ({
      contender: NAMES[at]!,
      unit: "per second",
      values: own.map(({ rate }) => rate),
      columns: [
        { title: "longest tick", unit: "ms", value: Math.max(...own.map(({ tickMs }) => tickMs)) },
        {
          title: "slowest answer",
          unit: "ms",
          value: Math.max(...own.map(({ slowestMs }) => slowestMs)),
        },
      ],
    })),
  };
}

/** Leaves the most that a start may have to read: a whole snapshot, and the earlier rows that it was to replace. */
async function killAfterSnapshot(node: Node, folder: string, keys: number): Promise<void> {
  const database = new DatabaseSync(join(folder, "tidegate.db"), { timeout: 60_000 });
  database.exec(`CREATE TABLE kept AS SELECT * FROM counts LIMIT 0;
    CREATE TRIGGER keep AFTER DELETE ON counts BEGIN INSERT INTO kept VALUES (old.id, old.checksum, old.page); END`);
  while (!database.prepare("SELECT id FROM kept").get()) await node.turn(keys, 500);
  await node.stop();
  database.exec("DROP TRIGGER keep; INSERT INTO counts SELECT * FROM kept; DROP TABLE kept");
  database.close();
}

function describeWrites(readings: readonly LongestTimes[], keys: number): Section {
  return {
    title: `The longest write, with ${count(keys)} keys`,
    how:
      "The most processor time that saving took from the event loop at once, under all the load above and during a " +
      "further snapshot. It includes the garbage collector.",
    valuesTitle: "longest write",
    measurements: (["snapshot", "changes"] as const).map((kind) => ({
      contender: kind,
      unit: "ms",
      values: [Math.max(...readings.map((one) => one[kind]))],
    })),
  };
}

async function measureStarts(
  yaml: string,
  { httpPort, folder, keys }: { httpPort: number; folder: string; keys: number },
): Promise<Section> {
  const times = { "after a kill": [] as number[], "after an orderly stop": [] as number[] };
  renameSync(folder, `${folder}.killed`);
  for (let start = 0; start < STARTS; start += 1) {
    cpSync(`${folder}.killed`, folder, { recursive: true });
    for (const values of Object.values(times)) {
      const service = await restartTidegate(yaml, httpPort);
      values.push(cpuMsOf(service.pid));
      await service.drain();
    }
    rmSync(folder, { recursive: true });
  }
  return {
    title: `A start with ${count(keys)} keys`,
    how:
      "The service runs from its sources. Each key has one token bucket. The kill comes under load and at the worst " +
      "moment, the end of a snapshot, when the rows have each key more than three times.",
    valuesTitle: "processor time until it is ready",
    measurements: Object.entries(times).map(([contender, values]) => ({
      contender,
      unit: "ms",
      values,
    })),
  };
}
