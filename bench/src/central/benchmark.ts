// Checks a second in Redis, beside rate-limiter-flexible: from a quiet process to a busy one, and on a Cluster.

import { startRedis, startRedisCluster } from "tidegate-test-support/redis-server";
import type { Answer, Benchmark } from "../benchmark.ts";
import { measureInTurn, STARTS } from "../process/contender.ts";
import { barsOf, count, ratioBar, showCost, showGain } from "../report/figures.ts";
import { figure, ratio, type Section } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import { BUCKET, FLEXIBLE, PING, SLIDING, TWO_LIMITS, UNION } from "./names.ts";

const FILE = new URL("./contender.ts", import.meta.url);
const KEYS = 1_000;
/** A load that all contenders handle with ease. */
const CALM_PER_SECOND = 5_000;

interface Load {
  readonly inFlight: number;
  readonly isCluster?: boolean;
  /** Whether most users have such a load. */
  readonly isUsual?: boolean;
}

const LOADS: readonly Load[] = [
  { inFlight: 1, isUsual: true },
  { inFlight: 4, isUsual: true },
  { inFlight: 64, isUsual: true },
  { inFlight: 64, isCluster: true, isUsual: true },
  { inFlight: 1_024 },
];

const PAIRS = [
  { ours: BUCKET, other: FLEXIBLE },
  { ours: SLIDING, other: FLEXIBLE },
  { ours: TWO_LIMITS, other: UNION },
] as const;

/** The order of a round: each of Tidegate's contenders runs directly before or after its counterpart. */
const CONTENDERS = [BUCKET, FLEXIBLE, SLIDING, TWO_LIMITS, UNION];

export const centralBenchmark: Benchmark = {
  name: "central",
  async *run({ rounds, sliceMs, quick }) {
    const rates: Section[] = [];
    for (const load of LOADS) {
      const request = { sliceMs, concurrency: load.inFlight };
      const options = { ...load, names: CONTENDERS, rounds, request };
      const starts = load.isUsual && !quick ? STARTS : 1;
      rates.push(throughputSection(load, await measure({ ...options, starts })));
    }
    yield ratiosSection(rates);
    yield* rates;
    const request = { sliceMs: 3 * sliceMs, perSecond: CALM_PER_SECOND };
    yield latencySection(await measure({ names: [BUCKET, FLEXIBLE, PING], rounds, request }));
  },
  answer: (sections) => [answerThroughput(sections[0]!), answerLatency(sections.at(-1)!)],
};

/** Measures contenders in turn, on a new Redis or Cluster. Each start has new processes, and all rounds. */
async function measure(options: {
  readonly isCluster?: boolean;
  readonly names: readonly string[];
  readonly rounds: number;
  readonly starts?: number;
  readonly request: Record<string, unknown>;
}): Promise<Record<string, number>[][]> {
  const redis = await (options.isCluster ? startRedisCluster() : startRedis());
  const ports = ("nodes" in redis ? redis.nodes : [redis]).map(({ port }) => port);
  const args = [KEYS, ...ports].map(String);
  // With few checks in flight, V8 still compiles after two seconds, in each contender.
  const warmUpRounds = options.rounds + 1;
  const all = options.names.map((): Record<string, number>[] => []);
  try {
    for (let start = 0; start < (options.starts ?? 1); start += 1) {
      const results = await measureInTurn({ ...options, file: FILE, args, warmUpRounds });
      for (const [index, own] of results.entries()) all[index]!.push(...own);
    }
    return all;
  } finally {
    await redis.stop();
  }
}

function nameOf({ inFlight, isCluster }: Load): string {
  return `${isCluster ? "Redis Cluster" : "Redis"}, ${count(inFlight)} in flight`;
}

function labelOf(load: Load, ours: string): string {
  return ours.replace("Tidegate,", `${nameOf(load)}:`);
}

function throughputSection(load: Load, results: Record<string, number>[][]): Section {
  const store = load.isCluster ? "a Cluster" : "one Redis";
  return {
    title: nameOf(load),
    how: `Checks a second with ${count(load.inFlight)} in flight on ${store}. More is better.`,
    measurements: CONTENDERS.map((contender, index) => {
      const all = (field: string) => results[index]!.map((result) => result[field]!);
      const columns = [
        { title: "Redis CPU per check", unit: "µs", value: median(all("redisUs")) },
        { title: "Node CPU per check", unit: "µs", value: median(all("nodeUs")) },
      ] as const;
      return { contender, unit: "per second", values: all("perSecond"), columns };
    }),
    comparator: FLEXIBLE,
  };
}

/** Returns one table of all loads. @param rates the table of each load. */
function ratiosSection(rates: readonly Section[]): Section {
  return {
    title: "Checks a second in Redis",
    how:
      "Each cell divides Tidegate's checks a second by those of rate-limiter-flexible, so above 1 × Tidegate " +
      `is faster. One process checks ${count(KEYS)} keys through one ioredis client, on one Redis or on a ` +
      "Cluster of three. Tidegate uses `central`, in which Redis decides each check. rate-limiter-flexible " +
      "uses its fixed window, or in the last row a union of two limiters, which is not atomic.\n\nThe next " +
      "five tables give the rates behind these columns, and the processor time of a check in Redis and in " +
      `Node. With up to 64 in flight, each contender is measured in ${STARTS} processes, one after another.`,
    measurements: PAIRS.map(({ ours, other }) => ({
      contender: ours,
      unit: "ratio",
      values: [],
      columns: rates.map((section) => {
        return { title: section.title, unit: "ratio", value: ratio(section, ours, other) };
      }),
    })),
  };
}

function latencySection(results: Record<string, number>[][]): Section {
  return {
    title: "One Redis, latency",
    how:
      `The time that a check takes at a steady ${count(CALM_PER_SECOND)} requests a second. Less is better. ` +
      "The time counts from the moment when a request was due, so it includes up to a millisecond of delay " +
      "in the load generator. The last row sends only a `PING`, for comparison.",
    valuesTitle: "p99, median [min – max]",
    measurements: [BUCKET, FLEXIBLE, PING].map((contender, index) => ({
      contender,
      unit: "ms",
      values: results[index]!.map(({ p99 }) => p99!),
      columns: [
        { title: "p50", unit: "ms", value: median(results[index]!.map(({ p50 }) => p50!)) },
      ],
    })),
    comparator: FLEXIBLE,
  };
}

function answerThroughput(section: Section): Answer {
  const ratioAt = (load: Load, ours: string) => figure(section, ours, nameOf(load)).value;
  const comparisons = LOADS.map((load) => {
    const leads = load.isUsual === true;
    const checks =
      load.inFlight === 1 ? "one check at a time" : `${count(load.inFlight)} concurrent checks`;
    return {
      work: `${checks} on ${load.isCluster ? "a Cluster" : "Redis"}`,
      other: FLEXIBLE,
      ratio: ratioAt(load, BUCKET),
      leads,
    };
  });
  const [one, few, many, cluster, max] = comparisons.map((each) => each.ratio);
  return {
    question: "How fast is a check in Redis?",
    text:
      "That depends on how many checks a process has in flight, because Tidegate sends concurrent checks in " +
      "one call. Most applications have only a few. Compared with rate-limiter-flexible, Tidegate's token " +
      "bucket is:\n\n" +
      `- ${showGain(one!, "as fast")} with one check at a time\n` +
      `- ${showGain(few!, "as fast")} with 4 in flight\n` +
      `- ${showGain(many!, "as fast")} with 64 in flight\n` +
      `- ${showGain(max!, "as fast")} with 1,024 in flight\n` +
      `- ${showGain(cluster!, "as fast")} with 64 in flight on a Redis Cluster, where each key needs its own ` +
      "call\n\n" +
      "The chart also shows a policy with two limits, a bucket and a monthly quota. For that case, " +
      "rate-limiter-flexible combines two limiters in a `RateLimiterUnion`.",
    name: "redis",
    chart: {
      title: "Checks a second ÷ rate-limiter-flexible",
      hint: "further right is better; logarithmic scale",
      groups: LOADS.map((load) => {
        return PAIRS.map(({ ours }) => {
          return ratioBar(labelOf(load, ours), ratioAt(load, ours));
        });
      }),
      isRatios: true,
    },
    section,
    comparisons,
  };
}

function answerLatency(section: Section): Answer {
  return {
    question: "How long does a check in Redis take?",
    text:
      `The p99 is the time within which 99 % of the checks finish. At ${count(CALM_PER_SECOND)} checks a ` +
      "second, Tidegate's p99 is " +
      `${showCost(ratio(section, BUCKET, FLEXIBLE), "that of rate-limiter-flexible")}.\n\n` +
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
