// Compares this checkout with another one in the same run, to show that a change makes nothing slower. The other
// checkout takes part twice, so that the table also shows the difference between two processes of the same code.

import { startRedis } from "tidegate-test-support/redis-server";
import { measureServers, SERVERS_METHOD } from "../batching/measure.ts";
import { EXPRESS, GRPC_FRONTEND, type ServerKind } from "../batching/servers.ts";
import type { Benchmark, Effort } from "../benchmark.ts";
import { type RunResult, runWorkload } from "../hybrid/run-workload.ts";
import { MIXED_WORKLOAD } from "../hybrid/workloads.ts";
import { BURST_METHOD, measureBurst } from "../jobs/measure.ts";
import { BURST_LIMITS } from "../jobs/workloads.ts";
import { type Contender, STARTS, startContender, verifyContender } from "../process/contender.ts";
import type { Measurement, Section } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import { entryPointOf, HERE, NO_SLOWER } from "./checkout.ts";
import { type GrpcSubject, measureGrpc, measureManyKeys, measureStart } from "./grpc.ts";
import { runBundle, runColdStart, runScript } from "./loading.ts";
import { type Names, namesOf, TITLE } from "./names.ts";

const CONTENDER_FILE = new URL("./contender.ts", import.meta.url);
const CONCURRENCY = 1_024;

const NODE_CPU = "Node CPU per request";

const ALGORITHMS = [
  { name: "token bucket", which: "token-bucket" },
  { name: "fixed window", which: "fixed-window" },
];

type Part = (path: string, names: Names, effort: Effort) => Promise<Section | Section[]>;

/** The parts by their names on the command line. */
export const PARTS: Readonly<Record<string, Part>> = {
  memory: (path, names, effort) => runAlgorithms({ path, names, keys: 100_000 }, effort),
  grpc: runGrpc,
  "many-keys": runManyKeys,
  start: runServiceStart,
  async redis(path, names, effort) {
    const { port, stop } = await startRedis();
    return runAlgorithms({ path, names, keys: 10_000, port }, effort).finally(stop);
  },
  "grpc-redis": (path, names, effort) => runServer(GRPC_FRONTEND, path, names, effort),
  "express-redis": (path, names, effort) => runServer(EXPRESS, path, names, effort),
  hybrid: runHybrid,
  jobs: runJobs,
  "cold-start": runColdStart,
  script: runScript,
  bundle: runBundle,
};

/**
 * Creates the benchmark "against".
 * @param parts names of PARTS; all if empty.
 * @throws if `path` is not a checkout of this repository.
 */
export function createAgainstBenchmark(path: string, parts: readonly string[]): Benchmark {
  entryPointOf(path, ".");
  return {
    name: "against",
    async *run(effort) {
      const names = namesOf(path);
      for (const part of parts.length > 0 ? parts : Object.keys(PARTS))
        yield* [await PARTS[part]!(path, names, effort)].flat();
    },
  };
}

interface Scenario {
  readonly name: string;
  readonly which: string;
  readonly path: string;
  readonly names: Names;
  readonly keys: number;
  /** Port of Redis. Default: measures in memory. */
  readonly port?: number;
}

async function runAlgorithms(place: Omit<Scenario, "name" | "which">, effort: Effort) {
  const sections: Section[] = [];
  for (const algorithm of ALGORITHMS)
    sections.push(await runPlace({ ...algorithm, ...place }, effort));
  return sections;
}

async function runPlace(scenario: Scenario, effort: Effort): Promise<Section> {
  const { name, names, keys, port } = scenario;
  const order = [names.there, names.here, names.again];
  const values = new Map(order.map((contender) => [contender, [] as number[]]));
  for (let start = 0; start < (effort.quick ? 1 : STARTS); start += 1) {
    await runStart(scenario, effort, values);
  }
  return {
    title: `Against another checkout: ${name}, ${port === undefined ? "in memory" : "one Redis"}`,
    how:
      (port === undefined
        ? `One loop that awaits each decision before the next, over ${keys.toLocaleString("en-US")} keys in turn. `
        : `One process keeps ${CONCURRENCY.toLocaleString("en-US")} requests in flight over ` +
          `${keys.toLocaleString("en-US")} keys, through one ioredis client. `) +
      "None is ever denied. Each checkout's library in a process of its own, measured in turn, in " +
      "the other direction every other round, and with new processes three times. The ratio of " +
      "the other checkout to itself shows the size of random differences.",
    measurements: order.map((contender): Measurement => {
      return { contender, unit: "per second", values: values.get(contender)! };
    }),
    comparator: names.there,
    bounds: [{ title: TITLE, contender: names.here, against: names.there, atLeast: NO_SLOWER }],
  };
}

async function runGrpc(path: string, names: Names, effort: Effort): Promise<Section> {
  const withToken = `${names.here}, with a token`;
  const subjects: GrpcSubject[] = [
    { contender: names.there, checkout: path, values: [] },
    { contender: names.here, checkout: HERE, values: [] },
    { contender: withToken, checkout: HERE, hasToken: true, values: [] },
    { contender: names.again, checkout: path, values: [] },
  ];
  for (let start = 0; start < (effort.quick ? 1 : STARTS); start += 1)
    await measureGrpc(subjects, effort);
  return {
    title: "Against another checkout: unary gRPC, in memory",
    how:
      "h2load repeats one call, 32 at once on each of 4 connections. The figures are decisions per second of " +
      "the service's processor time, so that a slow load generator hides no difference.",
    measurements: subjects.map(({ contender, values }) => ({
      contender,
      unit: "per second",
      values,
    })),
    comparator: names.there,
    bounds: [names.here, withToken].map((contender) => ({
      title: `${contender} ÷ the other one`,
      contender,
      against: names.there,
      atLeast: NO_SLOWER,
    })),
  };
}

async function runManyKeys(path: string, names: Names, effort: Effort): Promise<Section> {
  const keys = effort.quick ? 50_000 : 1_000_000;
  const subjects = [names.there, names.here, names.again].map((contender): GrpcSubject => {
    return { contender, checkout: contender === names.here ? HERE : path, values: [] };
  });
  const times = await measureManyKeys(subjects, keys, effort);
  return {
    title: `Against another checkout: unary gRPC, with ${keys.toLocaleString("en-US")} keys in use`,
    how:
      "Decisions per second of the service's processor time, over all its turns and the pauses between them. A " +
      "service saves its counts if that is the default of its checkout.",
    measurements: subjects.map(({ contender, values }, at) => ({
      columns: [
        { title: "p99", unit: "ms", value: times[at]!.p99Ms },
        { title: "start", unit: "ms", value: times[at]!.startMs },
      ],
      contender,
      unit: "per second",
      values,
    })),
    comparator: names.there,
    bounds: [{ title: TITLE, contender: names.here, against: names.there, atLeast: NO_SLOWER }],
  };
}

async function runServer(
  server: ServerKind,
  path: string,
  names: Names,
  effort: Effort,
): Promise<Section> {
  const subjects = [names.there, names.here, names.again].map((contender) => {
    return { contender, server, checkout: contender === names.here ? HERE : path };
  });
  return {
    title: `Against another checkout: ${server.name} on Redis`,
    how: SERVERS_METHOD,
    measurements: await measureServers(subjects, effort, effort.quick ? 1 : STARTS),
    comparator: names.there,
    bounds: [{ title: TITLE, contender: names.here, against: names.there, atLeast: NO_SLOWER }],
  };
}

async function runServiceStart(path: string, names: Names, { rounds }: Effort): Promise<Section> {
  const order = [names.there, names.here, names.again];
  const values = new Map(order.map((contender) => [contender, [] as number[]]));
  // The first round fills the compile cache.
  for (let round = 0; round <= STARTS * rounds; round += 1) {
    for (const name of round % 2 === 0 ? order : order.toReversed()) {
      const readyMs = await measureStart(name === names.here ? HERE : path);
      if (round > 0) values.get(name)!.push(readyMs);
    }
  }
  return {
    title: "Against another checkout: from start to ready",
    how: "The service from its sources, with a configuration file and the memory store. The checkouts start in turn.",
    measurements: order.map((contender): Measurement => {
      return { contender, unit: "ms", values: values.get(contender)! };
    }),
    comparator: names.there,
    bounds: [{ title: TITLE, contender: names.here, against: names.there, atMost: 1 / NO_SLOWER }],
  };
}

/**
 * Compares the processor time of "hybrid". The load is light, so the checkouts run at once, and a slow moment of the
 * machine affects all of them. One after another, the same code differed from itself by 5 %.
 */
async function runHybrid(path: string, names: Names, effort: Effort): Promise<Section> {
  const workload = MIXED_WORKLOAD;
  const order = [names.there, names.here, names.again];
  const results = new Map(order.map((contender) => [contender, [] as RunResult[]]));
  const times = effort.quick ? 1 : effort.rounds;
  for (let seed = 1; seed <= times; seed += 1) {
    const runs = (seed % 2 === 1 ? order : order.toReversed()).map(async (name) => {
      const result = await runWorkload({
        contender: "hybrid",
        workload,
        nodes: 1,
        perSecond: 5_000,
        seed,
        warmUpMs: 2_000,
        settleMs: 2_500,
        durationMs: effort.quick ? 3_000 : 10_000,
        checkout: name === names.here ? HERE : path,
      });
      results.get(name)!.push(result);
    });
    await Promise.all(runs);
  }
  const noSlower = { contender: names.here, against: names.there, atMost: 1 / NO_SLOWER };
  return {
    title: "Against another checkout: hybrid on Redis",
    how:
      `${workload.title}, as in the tables of hybrid, but 5,000 requests/s to one node. The checkouts run at the ` +
      "same time, each with a Redis of its own.",
    valuesTitle: "Redis CPU per request, median [min–max]",
    measurements: Array.from(results, ([contender, own]): Measurement => {
      const values = own.map(({ redis, requests }) => redis.cpuUs / requests);
      const value = median(own.map(({ nodeCpuUs, requests }) => nodeCpuUs / requests));
      return { contender, unit: "µs", values, columns: [{ title: NODE_CPU, unit: "µs", value }] };
    }),
    comparator: names.there,
    bounds: [
      { ...noSlower, title: `Redis CPU, ${TITLE}` },
      { ...noSlower, title: `Node CPU, ${TITLE}`, column: NODE_CPU },
    ],
  };
}

async function runJobs(path: string, names: Names): Promise<Section[]> {
  const sections: Section[] = [];
  for (const limit of BURST_LIMITS) {
    const measurements = await measureBurst({
      [names.there]: { library: "Tidegate", limit, checkout: path },
      [names.here]: { library: "Tidegate", limit, checkout: HERE },
      [names.again]: { library: "Tidegate", limit, checkout: path },
    });
    sections.push({
      title: `Against another checkout: a burst of jobs under ${limit}`,
      how: BURST_METHOD,
      measurements,
      comparator: names.there,
      bounds: [{ title: TITLE, contender: names.here, against: names.there, atLeast: NO_SLOWER }],
    });
  }
  return sections;
}

/** Starts all contenders again, and measures them in turn. */
async function runStart(
  { which, path, names, keys, port }: Scenario,
  { rounds, sliceMs }: Effort,
  values: ReadonlyMap<string, number[]>,
): Promise<void> {
  const contenders: Contender[] = [];
  const request = { sliceMs, concurrency: CONCURRENCY };
  try {
    for (const name of values.keys()) {
      const checkout = name === names.here ? HERE : path;
      const args = [checkout, which, String(keys), ...(port === undefined ? [] : [String(port)])];
      await verifyContender(name, CONTENDER_FILE, args);
      contenders.push(await startContender(name, CONTENDER_FILE, args));
    }
    for (let round = -2; round < rounds; round += 1) {
      const inTurn = round % 2 === 0 ? contenders : contenders.toReversed();
      for (const contender of inTurn) {
        const { perSecond } = await contender.measure(request);
        // The first two rounds are a warm-up.
        if (round >= 0) values.get(contender.name)!.push(perSecond!);
      }
    }
  } finally {
    await Promise.all(contenders.map((contender) => contender.stop()));
  }
}
