// 110,000 requests at 3,000 a second to a service, sent by ghz from 50 callers over one connection.

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { startRedis } from "../../../test/support/redis-server.ts";
import { startTidegate, type TidegateProcess } from "../../../test/support/tidegate-process.ts";
import type { Effort } from "../benchmark.ts";
import { profileService } from "../process/profile-service.ts";
import type { Measurement, Section } from "../report/section.ts";
import type { PeerProgram } from "./peers.ts";

const PER_SECOND = 3_000;
const REQUESTS = 110_000;
/** Time for V8 to optimize the service's code. */
const WARM_UP_S = 10;

const ON_REDIS = "with Redis";
const PROFILE = "the service with Redis";

/** The part of ghz' JSON report that the benchmark shows. Times are in nanoseconds. */
interface Report {
  readonly average: number;
  readonly latencyDistribution: readonly { percentage: number; latency: number }[];
  readonly statusCodeDistribution: Readonly<Record<string, number>>;
}

export async function runModelLoad(ghz: PeerProgram, { quick }: Effort): Promise<Section> {
  const title = `Service: ${PER_SECOND.toLocaleString("en-US")} requests a second`;
  if (ghz.path === undefined) {
    return { title, how: `ghz is missing: ${ghz.problem}.`, measurements: [], goals: [] };
  }
  const redis = await startRedis();
  const requests = quick ? 3 * PER_SECOND : REQUESTS;
  const url = `redis://127.0.0.1:${redis.port}`;
  try {
    return {
      title,
      how:
        `\`ghz --rps ${PER_SECOND} -n ${requests} -c 50\` over one connection, with 1,000 keys. The service, Redis ` +
        "and the load generator share the machine.",
      valuesTitle: "average",
      isInReadme: true,
      measurements: [
        await measure(ghz.path, requests, "in memory", "store: memory"),
        await measure(ghz.path, requests, ON_REDIS, `store: ${url}`),
      ],
      profiles: [
        await profileService(
          { contender: PROFILE, yaml: configurationOf(`store: ${url}`) },
          (service) => load(ghz.path, service, WARM_UP_S * PER_SECOND),
        ),
      ],
      goals: [
        {
          contender: ON_REDIS,
          atMost: 0.6,
          profile: PROFILE,
          whenMissed: [
            "Two thirds of the service's time are the kernel's, for the writes to the client and to Redis. Each of " +
              "the four hops between three processes wakes one up. In memory there are two.",
            "The figures are those of the machine too: compare the rows. With hybrid coordination the average was no " +
              "lower, as 1,000 keys with 3 requests a second each need as many leases as checks.",
          ],
        },
        { contender: ON_REDIS, column: "p99", atMost: 4, profile: PROFILE },
      ],
    };
  } finally {
    await redis.stop();
  }
}

async function measure(
  ghz: string,
  requests: number,
  contender: string,
  settings: string,
): Promise<Measurement> {
  const service = await startTidegate(configurationOf(settings));
  try {
    await load(ghz, service, WARM_UP_S * PER_SECOND);
    const { average, latencyDistribution, statusCodeDistribution } = await load(
      ghz,
      service,
      requests,
    );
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

async function load(ghz: string, service: TidegateProcess, count: number): Promise<Report> {
  const { stdout } = await promisify(execFile)(
    ghz,
    [
      ...["--insecure", "--call", "tidegate.v1.RateLimiter/CheckLimit", "--format", "json"],
      ...["--data", '{"policy":"api","key":"user:{{randomInt 0 1000}}"}'],
      ...["--rps", String(PER_SECOND), "-n", String(count), "-c", "50", "--connections", "1"],
      `127.0.0.1:${service.grpcPort}`,
    ],
    { maxBuffer: 2 ** 28 },
  );
  return JSON.parse(stdout) as Report;
}
