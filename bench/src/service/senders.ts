// The two senders of a steady load, ours and ghz, in a process of their own. The benchmark's process would add its own
// garbage collections to the latencies.

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { CHECK_LIMIT_PATH, encodeCheck } from "../grpc/messages.ts";
import { sendSteadily } from "../grpc/steady-sender.ts";
import { answerMeasurements } from "../process/answer.ts";
import { endedChildrenCpuMs } from "../process/cpu-time.ts";
import { percentile } from "../report/statistics.ts";
import { AMPLE } from "./limits.ts";
import { programOf } from "./peers.ts";
import { encodeEnvoyRequest } from "./targets.ts";

export interface Load {
  readonly sender: "light" | "ghz";
  readonly port: number;
  /** That of CheckLimit, or of Envoy's API. ghz only sends the former. */
  readonly path: string;
  readonly calls: number;
  readonly perSecond: number;
}

export type Timing = Record<"meanMs" | "p50Ms" | "p99Ms" | "perSecond" | "senderUs", number>;

const KEYS = Array.from({ length: 1_000 }, (_, index) => `user:${index}`);
const MAX_IN_FLIGHT = 50;

async function sendLightly(load: Load): Promise<Timing> {
  const messages = KEYS.map((key) =>
    load.path === CHECK_LIMIT_PATH
      ? encodeCheck(AMPLE.name, key)
      : encodeEnvoyRequest([AMPLE.name], key),
  );
  const before = process.cpuUsage();
  const startMs = performance.now();
  const latenciesMs = await sendSteadily({ ...load, messages, maxInFlight: MAX_IN_FLIGHT });
  const perSecond = (1_000 * load.calls) / (performance.now() - startMs);
  const { user, system } = process.cpuUsage(before);
  return {
    meanMs: latenciesMs.reduce((sum, ms) => sum + ms) / load.calls,
    p50Ms: percentile(latenciesMs, 0.5),
    p99Ms: percentile(latenciesMs, 0.99),
    perSecond,
    senderUs: (user + system) / load.calls,
  };
}

/** The part of ghz' JSON report that the benchmark shows. Times are in nanoseconds. */
interface Report {
  readonly average: number;
  readonly rps: number;
  readonly latencyDistribution: readonly { percentage: number; latency: number }[];
  readonly statusCodeDistribution: Readonly<Record<string, number>>;
}

async function sendWithGhz({ port, path, calls, perSecond }: Load): Promise<Timing> {
  const args = [
    "--insecure",
    "--format=json",
    `--call=${path.slice(1)}`,
    // With a template instead of a list, ghz would parse and encode each call anew.
    `--data=${JSON.stringify(KEYS.map((key) => ({ policy: AMPLE.name, key })))}`,
    `--rps=${perSecond}`,
    `--total=${calls}`,
    `--concurrency=${MAX_IN_FLIGHT}`,
    "--connections=1",
    `127.0.0.1:${port}`,
  ];
  const beforeMs = endedChildrenCpuMs();
  const { stdout } = await promisify(execFile)(programOf("ghz"), args, { maxBuffer: 2 ** 28 });
  const senderUs = (1_000 * (endedChildrenCpuMs() - beforeMs)) / calls;

  const report = JSON.parse(stdout) as Report;
  if (report.statusCodeDistribution.OK !== calls)
    throw new Error(`some calls failed: ${JSON.stringify(report.statusCodeDistribution)}`);
  const percentileMs = (percentage: number) =>
    report.latencyDistribution.find((one) => one.percentage === percentage)!.latency / 1e6;
  return {
    meanMs: report.average / 1e6,
    p50Ms: percentileMs(50),
    p99Ms: percentileMs(99),
    perSecond: report.rps,
    senderUs,
  };
}

answerMeasurements((request) => {
  const load = request.load as Load;
  return load.sender === "ghz" ? sendWithGhz(load) : sendLightly(load);
});
