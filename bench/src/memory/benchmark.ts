// Measures `check` in memory beside rate-limiter-flexible.

import type { Benchmark } from "../benchmark.ts";
import { measureInTurn } from "../process/contender.ts";
import { barsOf, showGain } from "../report/figures.ts";
import { ratio, type Section } from "../report/section.ts";
import { CHECK, FLEXIBLE, NOW } from "./names.ts";

const NAMES = [CHECK, NOW, FLEXIBLE];
const FILE = new URL("./contender.ts", import.meta.url);

const SCENARIOS = [
  {
    title: "In memory, 100,000 keys",
    how:
      "Checks a second, one at a time, over 100,000 existing keys in turn. More is better. Tidegate uses a " +
      "token bucket, and rate-limiter-flexible its fixed window. `checkNow` is Tidegate's check without a " +
      "promise.",
    args: ["100000", "allow"],
  },
  {
    title: "In memory, 1 key",
    how: "Checks a second if all are for the same key. More is better.",
    args: ["1", "allow"],
  },
  {
    title: "In memory, 100,000 keys, all denied",
    how:
      "Checks a second if every check is denied. More is better. rate-limiter-flexible reports a denial by " +
      "rejecting its promise.",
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
    const speed = (section: Section) => ratio(section, CHECK, FLEXIBLE);
    return [
      {
        question: "How fast is a check in memory?",
        text:
          "Compared with rate-limiter-flexible, `check` is:\n\n" +
          `- ${showGain(speed(many!), "as fast")} over 100,000 keys\n` +
          `- ${showGain(speed(one!), "as fast")} on a single key\n` +
          `- ${showGain(speed(denied!), "as fast")} if it denies the requests\n\n` +
          "The chart also shows `checkNow`, the synchronous form of `check`.",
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
