// Compares credit with one Redis call per tick and with the usual recipe: five nodes, one Redis, busy keys.

import type { Answer, Benchmark, Effort } from "../benchmark.ts";
import { count, show, showCost } from "../report/figures.ts";
import { figure, type Measurement, type Section } from "../report/section.ts";
import { percentile } from "../report/statistics.ts";
import { MAX_COMMANDS } from "./many-users.ts";
import { type RunResult, runWorkload } from "./run-workload.ts";
import { CONTENDERS, type ContenderName, WORKLOADS, type Workload } from "./workloads.ts";

const NODES = 5;
const PER_SECOND = 15_000;
/** Long enough for the nodes to count each other, and to pay the debts of the warm-up. */
const SETTLE_MS = 3_500;
const FULL = { durationMs: 5_000, warmUpMs: 1_500, settleMs: SETTLE_MS, seed: 1 };
const QUICK = { durationMs: 2_000, warmUpMs: 300, settleMs: SETTLE_MS, seed: 1 };

const NAMES: Readonly<Record<ContenderName, string>> = {
  central: "central",
  recipe: "the usual recipe",
  hybrid: "hybrid",
};
const OVER = "units over the limit";
const COMMANDS = "Redis commands per request";
const REDIS_TIME = "Redis CPU per request";
const UPDATES = "key updates per request";

export const hybridBenchmark: Benchmark = {
  name: "hybrid",
  page: "hybrid.md",
  async *run(effort) {
    for (const workload of WORKLOADS) yield await runContenders(workload, effort);
  },
  answer: (sections) => [answerOf(sections)],
};

async function runContenders(workload: Workload, { quick }: Effort): Promise<Section> {
  const results = new Map<ContenderName, RunResult>();
  for (const contender of CONTENDERS) {
    const load = { nodes: NODES, perSecond: PER_SECOND, ...(quick ? QUICK : FULL) };
    results.set(contender, await runWorkload({ contender, workload, ...load }));
  }
  const deciders = [...results].map(([name, result]) => `- ${NAMES[name]}: ${decidersOf(result)}.`);
  const lateMs = Math.max(...[...results.values()].map((one) => percentile(one.latenessMs, 0.99)));
  return {
    title: workload.title,
    how: describe(workload, [...results.values()]),
    valuesTitle: "allowed ÷ ideal",
    measurements: [...results].map(([name, result]) => row(NAMES[name], result)),
    bounds: [
      {
        title: `${workload.title}, hybrid: ${COMMANDS}`,
        contender: NAMES.hybrid,
        column: COMMANDS,
        atMost: MAX_COMMANDS,
      },
    ],
    remarks: [
      `The load generator sent 99 % of the requests at most ${lateMs.toFixed(1)} ms late. The decisions came from ` +
        "these sources:",
      deciders.join("\n"),
    ],
  };
}

function answerOf(sections: readonly Section[]): Answer {
  const allowed = sections.map((one) => figure(one, NAMES.hybrid).value);
  const formatTime = (section: Section) => {
    const [hybrid, central] = [NAMES.hybrid, NAMES.central].map(
      (name) => figure(section, name, REDIS_TIME).value,
    );
    return `- ${section.title}: ${showCost(hybrid! / central!, "that of `central`")}`;
  };
  const bar = (section: Section, contender: string) => {
    const { value, unit } = figure(section, contender, REDIS_TIME);
    const tone = contender === NAMES.hybrid ? ("ours" as const) : ("other" as const);
    return { label: `${section.title}, ${contender}`, value, text: show(value, unit), tone };
  };
  return {
    question: "How much work does hybrid save Redis?",
    text:
      "With the [coordination](coordination.md) `central`, Redis decides every check. With `hybrid`, each " +
      `process, or *node*, decides most checks itself and reports them to Redis later. At ${count(PER_SECOND)} ` +
      `requests a second on ${NODES} nodes, \`hybrid\` costs Redis this much processor time:\n\n` +
      `${sections.map(formatTime).join("\n")}\n\n` +
      `The price is accuracy. The nodes allow ${show(Math.min(...allowed), "of ideal")} to ` +
      `${show(Math.max(...allowed), "of ideal")} as many requests as one exact limiter, and more than 1 × ` +
      "is over the limit. See also [a million users](measurements/hybrid.md#a-million-users).",
    name: "hybrid",
    chart: {
      title: REDIS_TIME,
      hint: "less is better",
      groups: sections.map((section) => [bar(section, NAMES.hybrid), bar(section, NAMES.central)]),
    },
    section: sections[0]!,
  };
}

function describe(workload: Workload, results: readonly RunResult[]): string {
  const { keys, zipf, capacity, refillPerSecond } = workload;
  const slowest = Math.min(...results.map(({ perSecond }) => perSecond));
  return (
    `The nodes got ${count(slowest)} requests a second for ${count(keys)} ${keys === 1 ? "key" : "keys"}` +
    `${zipf === 0 ? "" : ", of which a few get most"}. The limit is a token bucket of ` +
    `${count(capacity)} that refills at ${count(refillPerSecond)} a second.`
  );
}

function row(contender: string, result: RunResult): Measurement {
  const { requests, redis, latencyMs, nodeCpuUs } = result;
  const us = (title: string, value: number) => ({ title, unit: "µs", value }) as const;
  const each = (title: string, value: number) => {
    return { title, unit: "per request", value: value / requests } as const;
  };
  return {
    contender,
    unit: "of ideal",
    values: [result.allowed / result.ideal],
    columns: [
      { title: OVER, unit: "units", value: result.over },
      each(COMMANDS, redis.calls),
      each(UPDATES, redis.updates),
      us(REDIS_TIME, redis.cpuUs / requests),
      us("node CPU per request", nodeCpuUs / requests),
      us("p50", 1_000 * percentile(latencyMs, 0.5)),
      us("p99", 1_000 * percentile(latencyMs, 0.99)),
      us("p99.9", 1_000 * percentile(latencyMs, 0.999)),
    ],
  };
}

/** Describes the share of each source in the decisions. */
function decidersOf({ bySource, requests }: RunResult): string {
  const shares = Object.entries(bySource).map(([source, answers]) => {
    return `${((100 * answers) / requests).toFixed(1)} % from \`${source}\``;
  });
  return shares.join(", ");
}
