// Measures `check` in memory beside rate-limiter-flexible.

import type { Benchmark } from "../benchmark.ts";
import { measureInTurn } from "../process/contender.ts";
import { barsOf, show } from "../report/figures.ts";
import { ratio, type Section } from "../report/section.ts";
import { CHECK, FLEXIBLE, NOW } from "./names.ts";

const NAMES = [CHECK, NOW, FLEXIBLE];
const FILE = new URL("./contender.ts", import.meta.url);

const SCENARIOS = [
  {
    title: "In memory, 100,000 keys",
    how:
      "One loop that awaits each decision before the next, over the keys in turn. None is denied, and none is new. " +
      "Tidegate has a token bucket, and rate-limiter-flexible its fixed window.",
    args: ["100000", "allow"],
  },
  { title: "In memory, 1 key", how: "The same loop on one key.", args: ["1", "allow"] },
  {
    title: "In memory, 100,000 keys, all denied",
    how: "The same loop if every decision is a denial. rate-limiter-flexible rejects its promise for each.",
    args: ["100000", "deny"],
  },
];

export const memoryBenchmark: Benchmark = {
  name: "memory",
  async *run({ rounds, sliceMs }) {
    for (const { title, how, args } of SCENARIOS) {
      const request = { sliceMs };
      const results = await measureInTurn({ file: FILE, names: NAMES, args, rounds, request });
      yield {
        title,
        how,
        measurements: NAMES.map((contender, index) => ({
          contender,
          unit: "per second",
          values: results[index]!.map(({ perSecond }) => perSecond!),
        })),
        comparator: FLEXIBLE,
      };
    }
  },
  answer([many, one, denied]) {
    const times = (section: Section) => show(ratio(section, CHECK, FLEXIBLE), "ratio");
    return [
      {
        question: "How fast is a check in memory?",
        text:
          `Over 100,000 keys, \`check\` runs at **${times(many!)}** the speed of rate-limiter-flexible. On one key ` +
          `the ratio is ${times(one!)}, and for denials ${times(denied!)}. \`checkNow\` decides without a promise.`,
        name: "memory",
        chart: { title: "Checks in memory", hint: "more is better", groups: [barsOf(many!)] },
        section: many!,
        comparisons: [
          { work: "checks in memory", other: FLEXIBLE, ratio: ratio(many!, CHECK, FLEXIBLE) },
        ],
      },
    ];
  },
};
