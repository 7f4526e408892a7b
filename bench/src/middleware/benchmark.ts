// Measures the time that a middleware adds to a request, beside the usual limiter of each framework.

import type { Benchmark } from "../benchmark.ts";
import { measureInTurn } from "../process/contender.ts";
import { barsOf, showGain } from "../report/figures.ts";
import { ratio } from "../report/section.ts";

const FILE = new URL("./contender.ts", import.meta.url);
const PAIRS = [
  ["Express", "tidegate/express", "express-rate-limit"],
  ["Fastify", "tidegate/fastify", "@fastify/rate-limit"],
] as const;

export const middlewareBenchmark: Benchmark = {
  name: "middleware",
  async *run({ rounds, sliceMs }) {
    for (const [framework, ...names] of PAIRS) {
      // Two processes of the same code differ by a tenth, so each round has new ones.
      const options = { file: FILE, names, args: [], rounds: 1, request: { sliceMs: sliceMs / 2 } };
      const starts: Record<string, number>[][][] = [];
      while (starts.length < rounds) starts.push(await measureInTurn(options));
      yield {
        title: `Middleware in ${framework}`,
        how: `The time that each middleware adds to a request in ${framework}. Less is better.`,
        measurements: names.map((contender, index) => ({
          contender,
          unit: "µs",
          values: starts.map((start) => start[index]![0]!.us!),
        })),
        comparator: names[0],
      };
    }
  },
  answer(sections) {
    const comparisons = PAIRS.map(([framework, ours, other], index) => {
      return {
        work: `${framework} middleware alone`,
        other,
        ratio: ratio(sections[index]!, other, ours),
      };
    });
    const [express, fastify] = comparisons.map((one) => one.ratio);
    return [
      {
        question: "How much time does a middleware add?",
        text:
          `In Express, Tidegate's middleware is ${showGain(express!, "as fast as express-rate-limit")}. In ` +
          `Fastify, it is ${showGain(fastify!, "as fast as @fastify/rate-limit")}. All of them count in memory ` +
          "and set their headers. The times cover only the middleware, and not the rest of the request.",
        name: "middleware",
        chart: {
          title: "Time per request",
          hint: "less is better",
          groups: sections.map((section) => barsOf(section)),
        },
        section: sections[0]!,
        comparisons,
      },
    ];
  },
};
