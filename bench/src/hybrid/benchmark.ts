// Compares leases with one Redis call per turn and with the usual recipe: five nodes, one Redis, four workloads. Then
// measures the cost of a lease in its own process.

import type { Benchmark, Effort } from "../benchmark.ts";
import type { Goal, Measurement, Section } from "../report/section.ts";
import { throughputSection } from "./in-process.ts";
import { type RunOptions, type RunResult, runWorkload } from "./run-workload.ts";
import {
  CONTENDERS,
  type ContenderName,
  WARM_KEYS,
  WORKLOADS,
  type Workload,
} from "./workloads.ts";

const NODES = 5;
const PER_SECOND = 15_000;
const WARM_PER_SECOND = 50_000;
/** Longer than a lease, so that all leases of the warm-up have ended. */
const SETTLE_MS = 2_500;
const FULL = { durationMs: 20_000, warmUpMs: 2_000, settleMs: SETTLE_MS, seed: 1 };
const QUICK = { durationMs: 5_000, warmUpMs: 1_000, settleMs: SETTLE_MS, seed: 1 };
/** After this time all frequent keys are warm. */
const WARM_FROM_MS = 2_000;

const NAMES: Readonly<Record<ContenderName, string>> = {
  central: "central",
  recipe: "the usual recipe",
  hybrid: "hybrid",
};
const OVER = "units over the limit";
const COMMANDS = "Redis commands per request";
const REDIS_CPU = "Redis CPU per request";
const NODE_CPU = "node CPU per request";
/**
 * The ideal limiter decides when a request is sent. Redis decides later by the travel time, which admits slightly more.
 */
const EQUAL = 1.0005;

export const hybridBenchmark: Benchmark = {
  name: "hybrid",
  page: "measurements/hybrid.md",
  async *run(effort) {
    for (const workload of WORKLOADS) yield await runContenders(workload, effort);
    yield await runWarm(effort);
    yield await throughputSection(effort);
  },
};

async function runContenders(workload: Workload, effort: Effort): Promise<Section> {
  const results = new Map<ContenderName, RunResult>();
  for (const contender of CONTENDERS) {
    const options = { contender, workload, nodes: NODES, perSecond: PER_SECOND, latencyFromMs: 0 };
    results.set(contender, await runAnswered(options, effort));
  }
  const { hybrid } = NAMES;
  const deciders = [...results].map(([name, result]) => `- ${NAMES[name]}: ${decidersOf(result)}.`);
  return {
    title: workload.title,
    how: describe(workload, [...results.values()]),
    valuesTitle: "admitted ÷ ideal",
    measurements: [...results].map(([name, result]) => row(NAMES[name], result)),
    goals: [
      { contender: hybrid, atLeast: 0.99 },
      { contender: hybrid, atMost: EQUAL },
      { contender: hybrid, column: OVER, atMost: 0 },
      // The goal is relative to one call per request.
      { contender: hybrid, column: COMMANDS, atMost: workload.commandsAtMost },
      ...costGoals(results.get("central")!),
    ],
    remarks: [`${savingsOf(results)}\n\n${deciders.join("\n")}`],
  };
}

/** Leases may take as much processor time as central, and 5 ms more at p99: lease requests wait that long. */
function costGoals({ latency }: RunResult): Goal[] {
  const { hybrid: contender, central: against } = NAMES;
  return [
    { contender, against, column: REDIS_CPU, atMost: 1 },
    { contender, against, column: NODE_CPU, atMost: 1 },
    { contender, column: "p99", atMost: 1_000 * (latency.percentile(0.99) + 5) },
  ];
}

/** Describes how many commands leases save, compared with one per request and with central. */
function savingsOf(results: ReadonlyMap<ContenderName, RunResult>): string {
  const each = ({ redis, requests }: RunResult) => redis.calls / requests;
  const hybrid = each(results.get("hybrid")!);
  const central = each(results.get("central")!);
  return (
    `hybrid sends ${fewer(hybrid)} fewer commands than one per request, and ${fewer(hybrid / central)} ` +
    `fewer than central, which decides ${(1 / central).toFixed(1)} requests per command.`
  );
}

function fewer(ratio: number): string {
  return `${(100 * (1 - ratio)).toFixed(1)} %`;
}

/** @throws if a check rejected; none may. */
async function runAnswered(
  options: Omit<RunOptions, keyof typeof FULL>,
  effort: Effort,
): Promise<RunResult> {
  const result = await runWorkload({ ...options, ...(effort.quick ? QUICK : FULL) });
  if (result.rejection === undefined) return result;
  throw new Error(`a check rejected: ${result.rejection}`);
}

function describe(workload: Workload, results: readonly RunResult[]): string {
  const { keys, zipf, capacity, refillPerSecond } = workload;
  const slowest = Math.min(...results.map(({ perSecond }) => perSecond));
  return (
    `${count(keys)} ${keys === 1 ? "key" : "keys"}` +
    `${zipf === 0 ? "" : ", the k-th with 1/k of the requests of the first"}; a token bucket of ` +
    `${count(capacity)} that is refilled at ${count(refillPerSecond)}/s; ` +
    `${count(slowest)} requests/s were sent.`
  );
}

function row(contender: string, result: RunResult): Measurement {
  const { requests, redis, latency, nodeCpuUs } = result;
  const us = (title: string, value: number) => ({ title, unit: "µs", value }) as const;
  const each = (title: string, value: number) => {
    return { title, unit: "per request", value: value / requests } as const;
  };
  return {
    contender,
    unit: "of ideal",
    values: [result.admitted / result.ideal],
    columns: [
      { title: OVER, unit: "units", value: result.over },
      each(COMMANDS, redis.calls),
      each("key updates per request", redis.updates),
      us(REDIS_CPU, redis.cpuUs / requests),
      us(NODE_CPU, nodeCpuUs / requests),
      us("p50", 1_000 * latency.percentile(0.5)),
      us("p99", 1_000 * latency.percentile(0.99)),
      us("p99.9", 1_000 * latency.percentile(0.999)),
    ],
  };
}

/** Describes who decided how many requests, and the delay of the load. */
function decidersOf({ bySource, requests, lateness }: RunResult): string {
  const shares = Object.entries(bySource).map(([source, answers]) => {
    return `${((100 * answers) / requests).toFixed(1)} % by \`${source}\``;
  });
  const late = lateness.percentile(0.99).toFixed(1);
  return `${shares.join(", ")}; 99 % were sent within ${late} ms after they were due`;
}

async function runWarm(effort: Effort): Promise<Section> {
  const load = { workload: WARM_KEYS, nodes: 1, perSecond: WARM_PER_SECOND };
  const options = { ...load, latencyFromMs: WARM_FROM_MS };
  const hybrid = await runAnswered({ contender: "hybrid", ...options }, effort);
  // The node's own bucket admits all of these requests, so this measures the memory limiter alone.
  const local = await runAnswered({ contender: "recipe", ...options }, effort);
  const value = (contender: string, result: RunResult, share: number): Measurement => {
    return { contender, unit: "µs", values: [1_000 * result.latency.percentile(share)] };
  };
  const writes = (hybrid.redis.updates * hybrid.perSecond) / hybrid.requests;
  return {
    title: WARM_KEYS.title,
    how:
      `${describe(WARM_KEYS, [hybrid, local])} One node, and Redis beside it. All decisions after the first ` +
      `${WARM_FROM_MS / 1_000} s are counted, while leases are renewed in the background with ${count(writes)} ` +
      "writes/s in Redis; the clock is read before and after each. For comparison, the memory limiter under the " +
      "same load.",
    valuesTitle: "from asking to the answer",
    measurements: [
      value("p50", hybrid, 0.5),
      value("p99", hybrid, 0.99),
      value("p99.9", hybrid, 0.999),
      value("p50 in memory", local, 0.5),
      value("p99 in memory", local, 0.99),
      value("p99.9 in memory", local, 0.999),
    ],
    goals: [
      { contender: "p50", atMost: 1 },
      { contender: "p99", atMost: 20 },
    ],
    remarks: [`Of the decisions ${decidersOf(hybrid)}.`],
  };
}

function count(number: number): string {
  return Math.round(number).toLocaleString("en-US");
}
