// 110,000 requests at 3,000 a second to a service, sent by ghz from 50 callers over one connection.

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { startRedis } from "tidegate-test-support/redis-server";
import { startTidegate, type TidegateProcess } from "tidegate-test-support/tidegate-process";
import type { Benchmark } from "../benchmark.ts";
import { count } from "../report/figures.ts";
import type { Measurement } from "../report/section.ts";
import { programOf } from "./peers.ts";

const PER_SECOND = 3_000;
const REQUESTS = 110_000;
/** A tenth of the requests are sent before, for V8 to optimize the service's code. */
const WARM_UP = 0.1;

/** The part of ghz' JSON report that the benchmark shows. Times are in nanoseconds. */
interface Report {
  readonly average: number;
  readonly latencyDistribution: readonly { percentage: number; latency: number }[];
  readonly statusCodeDistribution: Readonly<Record<string, number>>;
}

export const latencyBenchmark: Benchmark = {
  name: "latency",
  async *run({ quick }) {
    const requests = quick ? PER_SECOND : REQUESTS;
    const redis = await startRedis();
    try {
      yield {
        title: `Service at ${count(PER_SECOND)} requests a second`,
        how:
          "The time that Tidegate's service takes to answer under a steady load. Less is better. The load is " +
          `\`ghz --rps ${PER_SECOND} -n ${requests} -c 50\` over one gRPC connection, with 1,000 keys. Here the ` +
          "service, Redis and the load generator share the machine's cores. No call failed.",
        valuesTitle: "average latency",
        measurements: [
          await measure(requests, "in memory", "store: memory"),
          await measure(requests, "with Redis", `store: ${redis.url}`),
        ],
      };
    } finally {
      await redis.stop();
    }
  },
};

async function measure(
  requests: number,
  contender: string,
  settings: string,
): Promise<Measurement> {
  const service = await startTidegate(configurationOf(settings));
  try {
    await load(service, WARM_UP * requests);
    const { average, latencyDistribution, statusCodeDistribution } = await load(service, requests);
    if (statusCodeDistribution.OK !== requests)
      throw new Error(`some calls failed: ${JSON.stringify(statusCodeDistribution)}`);
    const column = (percentage: number) => {
      const { latency } = latencyDistribution.find((one) => one.percentage === percentage)!;
      return { title: `p${percentage}`, unit: "ms", value: latency / 1e6 } as const;
    };
    const columns = [column(50), column(99)];
    return { contender, unit: "ms", values: [average / 1e6], columns };
  } finally {
    await service.stop();
  }
}

function configurationOf(settings: string): string {
  return `
${settings}
policies:
  api:
    limits:
      - { algorithm: token-bucket, capacity: 100, refill: 100/s }
`;
}

async function load(service: TidegateProcess, requests: number): Promise<Report> {
  const { stdout } = await promisify(execFile)(
    programOf("ghz"),
    [
      "--insecure",
      "--call",
      "tidegate.v1.RateLimiter/CheckLimit",
      "--format",
      "json",
      "--data",
      '{"policy":"api","key":"user:{{randomInt 0 1000}}"}',
      "--rps",
      String(PER_SECOND),
      "-n",
      String(requests),
      "-c",
      "50",
      "--connections",
      "1",
      `127.0.0.1:${service.grpcPort}`,
    ],
    { maxBuffer: 2 ** 28 },
  );
  return JSON.parse(stdout) as Report;
}
