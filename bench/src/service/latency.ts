// Measures services on Redis at a steady 3,000 gRPC calls a second: Tidegate with two senders, and then beside
// envoyproxy/ratelimit.

import { startRedis } from "tidegate-test-support/redis-server";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import type { Answer, Benchmark, Effort } from "../benchmark.ts";
import { CHECK_LIMIT_PATH } from "../grpc/messages.ts";
import { startContender } from "../process/contender.ts";
import { startIdleMeter } from "../process/cpu-time.ts";
import { barsOf, count, showCost, shown } from "../report/figures.ts";
import { type Column, type Measurement, ratio, type Section } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import { CPU, observe, verify } from "./measure.ts";
import { ENVOY_ONE, ENVOY_RATELIMIT } from "./names.ts";
import type { Load, Timing } from "./senders.ts";
import {
  asService,
  configurationOf,
  type Peer,
  type Service,
  startEnvoyRatelimit,
} from "./servers.ts";
import { checkLimitTarget, ENVOY_PATH, envoyTarget, type Target } from "./targets.ts";

const SENDERS_FILE = new URL("./senders.ts", import.meta.url);
const PER_SECOND = 3_000;
const MAX_MEAN_MS = 1.57;
/** V8 optimizes the code of the service and of the sender during these calls. */
const WARM_UP_CALLS = 15_000;
const P99 = "p99";
const LIGHT = "Tidegate, from a light sender";
const GHZ = "Tidegate, from ghz";

/** A target, and the load that it gets. */
interface Subject extends Pick<Load, "sender" | "port" | "path"> {
  readonly target: Target;
}

export const latencyBenchmark: Benchmark = {
  name: "latency",
  async *run(effort) {
    await using cleanUps = new AsyncDisposableStack();
    const keep = <Started extends { stop(): Promise<void> }>(server: Started) =>
      cleanUps.adopt(server, () => server.stop());

    const service = asService(keep(await startTidegate(configurationOf(keep(await startRedis())))));
    yield await sendersSection(service, effort);

    const envoy = keep(await startEnvoyRatelimit(keep(await startRedis()), { isPinned: false }));
    yield await comparisonSection({ ...service, port: service.grpcPort }, envoy, effort);
  },
  answer: ([senders, comparison]) => [answerLatency(senders!, comparison!)],
};

async function sendersSection(service: Service, { quick }: Effort): Promise<Section> {
  const call = { port: service.grpcPort, path: CHECK_LIMIT_PATH };
  const subjects: Subject[] = [
    { ...call, sender: "light", target: { ...checkLimitTarget(service), name: LIGHT } },
    { ...call, sender: "ghz", target: { ...checkLimitTarget(service), name: GHZ } },
  ];
  const size = quick ? { rounds: 1, calls: PER_SECOND } : { rounds: 5, calls: 22_000 };
  return {
    title: `Service at ${count(PER_SECOND)} requests a second`,
    how:
      "The time that the service takes to answer `CheckLimit` with Redis, under a steady load. Less is better. " +
      `Each sender makes ${count(size.rounds * size.calls)} calls for 1,000 keys over one connection, with up to ` +
      "50 in flight. No call failed, and none was allowed without a count.\n\nThe service, Redis and the sender " +
      "share the machine's cores, so a latency includes the sender's own work and its wait for a core. ghz is a " +
      "whole gRPC client. The light sender writes ready-made frames once a millisecond. If the cores are " +
      "hardly idle, the figures show the queue for them, and not the service.",
    valuesTitle: "mean latency, median [min–max]",
    measurements: await measureSteady(subjects, size),
    bounds: [LIGHT, GHZ].map((contender) => {
      return {
        title: `${contender}: mean latency at ${count(PER_SECOND)} gRPC calls a second`,
        contender,
        atMost: MAX_MEAN_MS,
      };
    }),
  };
}

async function comparisonSection(ours: Peer, envoy: Peer, effort: Effort): Promise<Section> {
  const call = { sender: "light", path: ENVOY_PATH } as const;
  const subjects = [
    { ...call, target: envoyTarget(ENVOY_ONE, ours), port: ours.port },
    { ...call, target: envoyTarget(ENVOY_RATELIMIT, envoy), port: envoy.port },
  ];
  const size = effort.quick ? { rounds: 1, calls: PER_SECOND } : { rounds: 5, calls: 9_000 };
  return {
    title: `Service at ${count(PER_SECOND)} requests a second, beside ${ENVOY_RATELIMIT}`,
    how:
      "The same load from the light sender, with calls of Envoy's rate limit API. Less is better. Each server " +
      `counts in a Redis of its own, whose processor time is not included. A round has ${count(size.calls)} calls.`,
    valuesTitle: "mean latency, median [min–max]",
    measurements: await measureSteady(subjects, size),
    comparator: ENVOY_ONE,
    isInverse: true,
  };
}

/** Measures the subjects in turn, in the other direction every other round. A round has so many calls. */
async function measureSteady(
  subjects: readonly Subject[],
  { rounds, calls }: { readonly rounds: number; readonly calls: number },
): Promise<Measurement[]> {
  await using cleanUps = new AsyncDisposableStack();
  const senders = await startContender("senders", SENDERS_FILE, []);
  cleanUps.defer(senders.stop);
  const send = async ({ target, ...call }: Subject, calls: number) => {
    const load: Load = { ...call, calls, perSecond: PER_SECOND };
    const readIdlePercent = startIdleMeter();
    const { result, cpuUs } = await observe(target, calls, () => senders.measure({ load }));
    return { ...(result as Timing), cpuUs, idlePercent: readIdlePercent() };
  };

  for (const subject of subjects) {
    await verify(subject.target);
    await send(subject, Math.min(WARM_UP_CALLS, calls));
  }

  const rows = subjects.map((subject) => ({ subject, results: [] as Result[] }));
  for (let round = 0; round < rounds; round += 1) {
    for (const { subject, results } of round % 2 === 0 ? rows : rows.toReversed())
      results.push(await send(subject, calls));
  }
  return rows.map(({ subject, results }) => summarize(subject.target.name, results));
}

type Result = Timing & { readonly cpuUs: number; readonly idlePercent: number };

function summarize(contender: string, results: readonly Result[]): Measurement {
  const all = (field: keyof Result) => results.map((result) => result[field]);
  const columns: Column[] = [
    { title: "p50", unit: "ms", value: median(all("p50Ms")) },
    { title: P99, unit: "ms", value: median(all("p99Ms")) },
    { title: CPU, unit: "µs", value: median(all("cpuUs")) },
    { title: "sender CPU per request", unit: "µs", value: median(all("senderUs")) },
    { title: "cores idle", unit: "%", value: median(all("idlePercent")) },
    { title: "rate reached", unit: "per second", value: median(all("perSecond")) },
  ];
  return { contender, unit: "ms", values: all("meanMs"), columns };
}

function answerLatency(senders: Section, comparison: Section): Answer {
  return {
    question: "How long does the service take to answer?",
    text:
      `At ${count(PER_SECOND)} gRPC calls a second with Redis, a call takes **${shown(senders, LIGHT)}** on ` +
      `average. ghz measures ${shown(senders, GHZ)}, which includes more work of its own on the same cores. ` +
      "With calls of Envoy's API, the mean is " +
      `${showCost(ratio(comparison, ENVOY_ONE, ENVOY_RATELIMIT), `that of ${ENVOY_RATELIMIT}`)}.`,
    name: "grpc-latency",
    chart: {
      title: "Mean latency with Redis",
      hint: "less is better",
      groups: [barsOf(senders), barsOf(comparison)],
    },
    section: senders,
  };
}
