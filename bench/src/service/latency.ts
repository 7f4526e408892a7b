// Measures services at a steady 3,000 requests a second, sent by ghz from 50 callers over one connection: Tidegate
// alone for 110,000 requests, and then beside envoyproxy/ratelimit.

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { startRedis } from "tidegate-test-support/redis-server";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { HERE } from "../against/checkout.ts";
import type { Benchmark, Effort } from "../benchmark.ts";
import { CHECK_LIMIT_PATH } from "../grpc/messages.ts";
import { count } from "../report/figures.ts";
import type { Column, Measurement, Section } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import { AMPLE } from "./limits.ts";
import { CPU, observe, ratioBound, verify } from "./measure.ts";
import { ENVOY_ONE, ENVOY_RATELIMIT } from "./names.ts";
import { programOf } from "./peers.ts";
import { asService, configurationOf, type Peer, startEnvoyRatelimit } from "./servers.ts";
import { checkLimitTarget, ENVOY_PATH, envoyTarget, type Target } from "./targets.ts";

const PER_SECOND = 3_000;
const REQUESTS = 110_000;
/** A tenth as many requests are sent before, for V8 to optimize the service's code. */
const WARM_UP = 0.1;
const P99 = "p99";

/** ghz picks one of 1,000 keys for each call. */
const KEY = "user:{{randomInt 0 1000}}";
const CHECK_LIMIT_CALL = {
  path: CHECK_LIMIT_PATH,
  data: { policy: AMPLE.name, key: KEY },
};
const ENVOY_CALL = {
  // envoyproxy/ratelimit has no reflection, from which ghz could read the schema.
  proto: `${HERE}packages/server/proto/envoy/service/ratelimit/v3/rls.proto`,
  path: ENVOY_PATH,
  data: { domain: "edge", descriptors: [{ entries: [{ key: AMPLE.name, value: KEY }] }] },
};

/** A target, and its call as ghz sends it. */
interface Subject {
  readonly target: Target;
  readonly port: number;
  readonly call: { readonly proto?: string; readonly path: string; readonly data: object };
}

/** The part of ghz' JSON report that the benchmark shows. Times are in nanoseconds. */
interface Report {
  readonly average: number;
  readonly rps: number;
  readonly latencyDistribution: readonly { percentage: number; latency: number }[];
  readonly statusCodeDistribution: Readonly<Record<string, number>>;
}

export const latencyBenchmark: Benchmark = {
  name: "latency",
  async *run(effort) {
    const servers: { stop(): Promise<void> }[] = [];
    const keep = <Started extends (typeof servers)[number]>(server: Started) => {
      servers.push(server);
      return server;
    };
    const startService = async (yaml: string) => {
      const service = asService(keep(await startTidegate(yaml)));
      return { ...service, port: service.grpcPort };
    };
    try {
      const inMemory = await startService(configurationOf());
      const onRedis = await startService(configurationOf(keep(await startRedis())));
      const subjects = Object.entries({ "in memory": inMemory, "with Redis": onRedis }).map(
        ([name, service]): Subject => {
          const target = { ...checkLimitTarget(service), name };
          return { target, port: service.port, call: CHECK_LIMIT_CALL };
        },
      );
      yield await longSection(subjects, effort);

      const envoy = keep(await startEnvoyRatelimit(keep(await startRedis()), { isPinned: false }));
      yield await comparisonSection(onRedis, envoy, effort);
    } finally {
      for (const server of servers.toReversed()) await server.stop();
    }
  },
};

async function longSection(subjects: readonly Subject[], { quick }: Effort): Promise<Section> {
  const requests = quick ? PER_SECOND : REQUESTS;
  return {
    title: `Service at ${count(PER_SECOND)} requests a second`,
    how:
      "The time that Tidegate's service takes to answer under a steady load. Less is better. The load is " +
      `\`ghz --rps ${PER_SECOND} -n ${requests} -c 50\` over one gRPC connection, with 1,000 keys. Here the ` +
      "service, Redis and the load generator share the machine's cores. No call failed, and none was allowed " +
      "without a count. With Redis, the policy has a `timeout` of one second.",
    valuesTitle: "mean latency",
    measurements: await measureSteady(subjects, { rounds: 1, requests }),
    bounds: subjects.map(({ target: { name } }) => {
      const title = `${name}, ${count(requests)} calls without an error: mean latency`;
      return { title, contender: name, atMost: 2 };
    }),
  };
}

async function comparisonSection(ours: Peer, envoy: Peer, effort: Effort): Promise<Section> {
  const subjects = [
    { target: envoyTarget(ENVOY_ONE, ours), port: ours.port, call: ENVOY_CALL },
    { target: envoyTarget(ENVOY_RATELIMIT, envoy), port: envoy.port, call: ENVOY_CALL },
  ];
  const requests = (PER_SECOND * 10 * effort.sliceMs) / 1_000;
  const load = `with Redis, at ${count(PER_SECOND)} a second`;
  const pair = { contender: ENVOY_ONE, against: ENVOY_RATELIMIT };
  return {
    title: `Service at ${count(PER_SECOND)} requests a second, beside ${ENVOY_RATELIMIT}`,
    how:
      "The same steady load, with calls of Envoy's rate limit API. Less is better. Each server counts in a " +
      `Redis of its own, whose processor time is not included. A round has ${count(requests)} calls.`,
    valuesTitle: "mean latency, median [min – max]",
    measurements: await measureSteady(subjects, { rounds: effort.rounds, requests }),
    comparator: ENVOY_ONE,
    isInverse: true,
    bounds: [
      ratioBound(`${load}: CPU`, { ...pair, column: CPU, atMost: 1 }),
      ratioBound(`${load}: mean latency`, { ...pair, atMost: 1.3 }),
      ratioBound(`${load}: p99`, { ...pair, column: P99, atMost: 2 }),
    ],
  };
}

/** Measures the subjects in turn, in the other direction every other round. A round has so many requests. */
async function measureSteady(
  subjects: readonly Subject[],
  { rounds, requests }: { readonly rounds: number; readonly requests: number },
): Promise<Measurement[]> {
  for (const subject of subjects) {
    await verify(subject.target);
    await sendSteadily(subject, Math.round(WARM_UP * rounds * requests));
  }

  const rows = subjects.map((subject) => ({ subject, results: [] as Result[] }));
  for (let round = 0; round < rounds; round += 1) {
    for (const { subject, results } of round % 2 === 0 ? rows : rows.toReversed())
      results.push(await sendSteadily(subject, requests));
  }

  return rows.map(({ subject, results }) => {
    const all = (field: keyof Result) => results.map((result) => result[field]);
    const columns: Column[] = [
      { title: "p50", unit: "ms", value: median(all("p50Ms")) },
      { title: P99, unit: "ms", value: median(all("p99Ms")) },
      { title: CPU, unit: "µs", value: median(all("cpuUs")) },
      { title: "rate reached", unit: "per second", value: median(all("perSecond")) },
    ];
    return { contender: subject.target.name, unit: "ms", values: all("meanMs"), columns };
  });
}

type Result = Record<"meanMs" | "p50Ms" | "p99Ms" | "cpuUs" | "perSecond", number>;

async function sendSteadily(subject: Subject, requests: number): Promise<Result> {
  const { result, cpuUs } = await observe(subject.target, requests, () => ghz(subject, requests));
  const percentileMs = (percentage: number) => {
    return result.latencyDistribution.find((one) => one.percentage === percentage)!.latency / 1e6;
  };
  const meanMs = result.average / 1e6;
  return { meanMs, p50Ms: percentileMs(50), p99Ms: percentileMs(99), cpuUs, perSecond: result.rps };
}

async function ghz({ port, call }: Subject, requests: number): Promise<Report> {
  const args = [
    "--insecure",
    "--format=json",
    ...(call.proto === undefined ? [] : [`--proto=${call.proto}`]),
    `--call=${call.path.slice(1)}`,
    `--data=${JSON.stringify(call.data)}`,
    `--rps=${PER_SECOND}`,
    `--total=${requests}`,
    "--concurrency=50",
    "--connections=1",
    `127.0.0.1:${port}`,
  ];
  const { stdout } = await promisify(execFile)(programOf("ghz"), args, { maxBuffer: 2 ** 28 });
  const report = JSON.parse(stdout) as Report;
  if (report.statusCodeDistribution.OK !== requests)
    throw new Error(`some calls failed: ${JSON.stringify(report.statusCodeDistribution)}`);
  return report;
}
