// Decisions in one Redis: Tidegate's one script call per turn of the event loop, beside one call per request.

import { startRedis } from "../../../test/support/redis-server.ts";
import type { Answer, Benchmark } from "../benchmark.ts";
import { measureInTurn } from "../process/contender.ts";
import { barsOf, count, show } from "../report/figures.ts";
import { type Goal, ratio, type Section } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import { FLEXIBLE, PING, TIDEGATE } from "./names.ts";

const FILE = new URL("./contender.ts", import.meta.url);
const KEYS = 10_000;
const IN_FLIGHT = 1_024;
/** A load that all contenders handle with ease. */
const CALM_PER_SECOND = 5_000;
const ONE_AT_A_TIME: Goal = {
  title: "checks a second in Redis, one at a time ÷ rate-limiter-flexible",
  contender: TIDEGATE,
  against: FLEXIBLE,
  atLeast: 0.85,
};

export const centralBenchmark: Benchmark = {
  name: "central",
  async *run({ rounds, sliceMs }) {
    const redis = await startRedis();
    const measure = (names: readonly string[], request: Record<string, number>) => {
      const args = [String(redis.port), String(KEYS)];
      return measureInTurn({ file: FILE, names, args, rounds, request });
    };
    try {
      for (const concurrency of [IN_FLIGHT, 1]) {
        const request = { sliceMs: 2 * sliceMs, concurrency };
        yield throughputSection(concurrency, await measure([TIDEGATE, FLEXIBLE], request));
      }
      const request = { sliceMs: 3 * sliceMs, perSecond: CALM_PER_SECOND };
      yield latencySection(await measure([TIDEGATE, FLEXIBLE, PING], request));
    } finally {
      await redis.stop();
    }
  },
  answer: ([many, one, latency]) => [answerThroughput(many!, one!), answerLatency(latency!)],
};

function throughputSection(concurrency: number, results: Record<string, number>[][]): Section {
  return {
    title: `One Redis, ${count(concurrency)} in flight`,
    how:
      `One process sends checks for ${count(KEYS)} keys through one ioredis client, ${count(concurrency)} at a time. ` +
      "None is denied. Tidegate has a token bucket with `central`, and rate-limiter-flexible its fixed window.",
    measurements: [TIDEGATE, FLEXIBLE].map((contender, index) => {
      const all = (field: string) => results[index]!.map((result) => result[field]!);
      const columns = [
        { title: "Redis CPU per check", unit: "µs", value: median(all("redisUs")) },
        { title: "Node CPU per check", unit: "µs", value: median(all("nodeUs")) },
      ] as const;
      return { contender, unit: "per second", values: all("perSecond"), columns };
    }),
    comparator: FLEXIBLE,
    goals: concurrency === 1 ? [ONE_AT_A_TIME] : [],
  };
}

function latencySection(results: Record<string, number>[][]): Section {
  return {
    title: "One Redis, latency",
    how:
      `${count(CALM_PER_SECOND)} requests/s, evenly spaced. Latency counts from the time at which a request was due, ` +
      "so it includes up to a millisecond of the load generator's timer.",
    valuesTitle: "p99, median [min – max]",
    measurements: [TIDEGATE, FLEXIBLE, PING].map((contender, index) => ({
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

function answerThroughput(many: Section, one: Section): Answer {
  const cases = [
    { section: many, load: `${count(IN_FLIGHT)} at once` },
    { section: one, load: "one at a time" },
  ];
  const comparisons = cases.map(({ section, load }) => {
    return { work: `Redis, ${load}`, other: FLEXIBLE, ratio: ratio(section, TIDEGATE, FLEXIBLE) };
  });
  const [busy, idle] = comparisons.map((comparison) => show(comparison.ratio, "ratio"));
  return {
    question: "How fast is a check in Redis?",
    text:
      `Under load, one process decides **${busy}** as many checks as with rate-limiter-flexible. Tidegate sends ` +
      `concurrent checks in one call. If checks come one at a time, that saves nothing, and the ratio is **${idle}**.`,
    name: "redis",
    chart: {
      title: "Checks in one Redis",
      hint: "more is better",
      groups: cases.map(({ section, load }) => {
        return barsOf(section).map((bar) => ({ ...bar, label: `${bar.label}, ${load}` }));
      }),
    },
    section: many,
    comparisons,
  };
}

function answerLatency(section: Section): Answer {
  return {
    question: "How long does a check in Redis take?",
    text:
      `At ${count(CALM_PER_SECOND)} checks a second, Tidegate's p99 is ` +
      `**${show(ratio(section, TIDEGATE, FLEXIBLE), "ratio")}** that of rate-limiter-flexible. Redis is on the same ` +
      "machine, so add the round trip of your network. PING shows the share of the load generator and the client.",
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
