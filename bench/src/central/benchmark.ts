// Checks a second in Redis, beside rate-limiter-flexible: from a quiet process to a busy one, and on a Cluster.

import { startRedis, startRedisCluster } from "tidegate-test-support/redis-server";
import type { Answer, Benchmark, Effort } from "../benchmark.ts";
import { planRounds } from "../first-example/rounds.ts";
import { BUCKET, FLEXIBLE, PAGE, PING, SLIDING } from "../first-example/settings.ts";
import type { Request } from "../process/answer.ts";
import { measureInTurn } from "../process/contender.ts";
import { barsOf, count, ratioBar, showCost, showGain } from "../report/figures.ts";
import { ratio, type Section } from "../report/section.ts";
import { boundSpeed } from "../report/speed-bound.ts";
import { median } from "../report/statistics.ts";

const FILE = new URL("./contender.ts", import.meta.url);
/** Few enough that each key has a check in every turn, so its sliding window is full. */
const KEYS = 250;
/** A load that all contenders handle with ease. */
const CALM_PER_SECOND = 5_000;
const MAX_P99_MS = 2;

interface Load {
  readonly inFlight: number;
  readonly isCluster?: boolean;
  /** The speed that the sliding window should reach, divided by the peer's. */
  readonly target?: number;
}

const LOADS: readonly Load[] = [
  { inFlight: 1, target: 0.8 },
  { inFlight: 4 },
  { inFlight: 16, target: 1 },
  { inFlight: 64, target: 2 },
  { inFlight: 64, isCluster: true },
];

/** The order of a round: each of Tidegate's contenders runs directly before or after the peer. */
const CONTENDERS = [SLIDING, FLEXIBLE, BUCKET];
const LATENCY_CONTENDERS = [SLIDING, FLEXIBLE, PING];

export const centralBenchmark: Benchmark = {
  name: "central",
  page: PAGE,
  async *run(effort) {
    for (const load of LOADS) {
      const request = { concurrency: load.inFlight };
      yield throughputSection(load, await measure(CONTENDERS, request, effort, load.isCluster));
    }
    yield latencySection(await measure(LATENCY_CONTENDERS, { perSecond: CALM_PER_SECOND }, effort));
  },
  answer: (sections) => [answerThroughput(sections), answerLatency(sections.at(-1)!)],
};

/** Measures contenders in turn, on a new Redis or Cluster. */
async function measure(
  names: readonly string[],
  request: Request,
  effort: Effort,
  isCluster = false,
): Promise<Record<string, number>[][]> {
  const redis = await (isCluster ? startRedisCluster() : startRedis());
  const ports = ("nodes" in redis ? redis.nodes : [redis]).map(({ port }) => port);
  const args = [KEYS, ...ports].map(String);
  const { sliceMs, rounds, warmUpRounds } = planRounds(names.length, effort);
  const options = { file: FILE, names, args, rounds, warmUpRounds };
  return measureInTurn({ ...options, request: { ...request, sliceMs } }).finally(() =>
    redis.stop(),
  );
}

function nameOf({ inFlight, isCluster }: Load): string {
  return `${isCluster ? "Redis Cluster" : "Redis"}, ${count(inFlight)} in flight`;
}

function throughputSection(load: Load, results: Record<string, number>[][]): Section {
  const store = load.isCluster ? "a Cluster of three" : "one Redis";
  return {
    title: nameOf(load),
    how: `Checks a second over ${KEYS} keys on ${store}. More is better.`,
    measurements: CONTENDERS.map((contender, index) => {
      const all = (field: string) => results[index]!.map((result) => result[field]!);
      const columns = [
        { title: "Redis CPU per check", unit: "µs", value: median(all("redisUs")) },
        { title: "Node CPU per check", unit: "µs", value: median(all("nodeUs")) },
      ] as const;
      return { contender, unit: "per second", values: all("perSecond"), columns };
    }),
    comparator: FLEXIBLE,
    bounds: boundSpeed(
      `\`check\` on ${nameOf(load)}`,
      { ours: SLIDING, other: FLEXIBLE },
      load.target,
      "rates",
    ),
  };
}

function latencySection(results: Record<string, number>[][]): Section {
  return {
    title: "One Redis, latency",
    how:
      `The time that a check takes at a steady ${count(CALM_PER_SECOND)} requests a second. Less is better. ` +
      "The time counts from the moment when a request was due, so it includes up to a millisecond of delay " +
      "in the load generator. The last row sends only a `PING`, for comparison.",
    valuesTitle: "p99, median [min–max]",
    measurements: LATENCY_CONTENDERS.map((contender, index) => ({
      contender,
      unit: "ms",
      values: results[index]!.map(({ p99 }) => p99!),
      columns: [
        { title: "p50", unit: "ms", value: median(results[index]!.map(({ p50 }) => p50!)) },
      ],
    })),
    comparator: FLEXIBLE,
    bounds: [
      {
        title: `\`check\` on Redis: p99 at ${count(CALM_PER_SECOND)} a second`,
        contender: SLIDING,
        atMost: MAX_P99_MS,
      },
    ],
  };
}

function answerThroughput(sections: readonly Section[]): Answer {
  const loads = LOADS.map((load, index) => ({
    name: nameOf(load),
    speedOf: (ours: string) => ratio(sections[index]!, ours, FLEXIBLE),
  }));
  const rows = loads.map(({ name, speedOf }) => {
    const cells = [SLIDING, BUCKET].map((ours) => showGain(speedOf(ours), "as fast"));
    return `| ${name} | ${cells.join(" | ")} |`;
  });
  return {
    question: "How fast is a check in Redis?",
    text:
      "That depends on how many checks a process has in flight, because Tidegate sends concurrent checks in " +
      "one call. Compared with rate-limiter-flexible, `check` is:\n\n" +
      `| load | sliding window | token bucket |\n|---|---|---|\n${rows.join("\n")}\n\n` +
      "On a Redis Cluster, each key needs a call of its own.",
    name: "redis",
    chart: {
      title: "Checks a second ÷ rate-limiter-flexible",
      hint: "further right is better; logarithmic scale",
      groups: loads.map(({ name, speedOf }) =>
        [SLIDING, BUCKET].map((ours) =>
          ratioBar(ours.replace("Tidegate,", `${name}:`), speedOf(ours)),
        ),
      ),
      isRatios: true,
    },
    section: sections[0]!,
    comparisons: loads.map(({ name, speedOf }) => {
      return { work: `check on ${name}`, other: FLEXIBLE, ratio: speedOf(SLIDING) };
    }),
  };
}

function answerLatency(section: Section): Answer {
  return {
    question: "How long does a check in Redis take?",
    text:
      `The p99 is the time within which 99 % of the checks finish. At ${count(CALM_PER_SECOND)} checks a ` +
      "second, the p99 of Tidegate's sliding window is " +
      `${showCost(ratio(section, SLIDING, FLEXIBLE), "that of rate-limiter-flexible")}.\n\n` +
      "The bars for PING show how long the same setup takes without any limiter. Redis is on the same machine, " +
      "so add the round trip of your network.",
    name: "redis-latency",
    chart: {
      title: "Latency with Redis",
      hint: "less is better",
      groups: [
        barsOf(section, "p50").map((bar) => ({ ...bar, label: `${bar.label}, p50` })),
        barsOf(section).map((bar) => ({ ...bar, label: `${bar.label}, p99` })),
      ],
    },
    section,
  };
}
