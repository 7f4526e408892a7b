// The text of docs/measurements/tables.md: an introduction, and the tables in groups.

import type { Benchmark, Run } from "../benchmark.ts";
import { sectionToMarkdown } from "../report/markdown.ts";

const INTRODUCTION = [
  "## How to read a table",
  "Each row is a *contender*, which runs in a process of its own. Unless a caption says otherwise, the " +
    "limits are so high that no check is denied.",
];

const LEGEND = [
  "- **median [min–max]** is the median of several rounds, followed by the lowest and the highest " +
    "round.",
  "- **this ÷ X** divides the row's figure by that of contender X. So 2.00 × means twice as fast in a " +
    "table of rates, but twice as slow in a table of times. Ratios are taken within each round, so they " +
    "can differ a little from the ratio of two medians.",
  "- **In flight** is the number of checks that run at the same time.",
  "- **CPU** is processor time, and less is always better.",
  "- **p50** and **p99** are latencies: half of the checks, and 99 % of them, took at most this long.",
];

/** The parts of the page. Each has the tables of some benchmarks, and a text that applies to all of them. */
const GROUPS = [
  {
    title: "The library with Redis",
    benchmarks: ["broadcast"],
    text: "Checks that run at the same time share one call to Redis.",
  },
  {
    title: "A limit shared by two processes",
    benchmarks: ["exactness"],
    text: "This test measures correctness instead of speed: do concurrent requests get past a limit in Redis?",
  },
  {
    title: "The service",
    benchmarks: ["service", "latency"],
    text:
      "The service is Tidegate as a separate server. throttlecrab, gubernator and envoyproxy/ratelimit are " +
      "other such servers. Tidegate has a token bucket. Unless a caption says otherwise, each server counts in " +
      "memory and has one core, and the load generator has another. Each contender must allow a request and " +
      "deny one before it is timed, " +
      "and the run fails unless it counts every timed request. Compare only the rows of one table, since the " +
      "machine's speed varies between tables.\n\n**The ratios in this group put Tidegate " +
      "first:** they divide the figure of the first row by that of each other row. In a table of rates, 2.00 × " +
      "beside throttlecrab means that Tidegate is twice as fast, and 0.50 × that it is half as fast.",
  },
  {
    title: "Memory use",
    benchmarks: ["heap"],
    text: "For the counts, see the [bytes per key](first-example.md#bytes-per-key-in-memory).",
  },
];

/** Checks that each benchmark without a page of its own is in a group. @throws if one is not. */
export function requireGroups(benchmarks: readonly Benchmark[]): void {
  const grouped = GROUPS.flatMap((group) => group.benchmarks);
  for (const { name, page } of benchmarks) {
    if (page === undefined && !grouped.includes(name))
      throw new Error(`the benchmark ${name} needs a page, or a group in tables-page.ts`);
  }
}

/** Returns the page. */
export function tablesPage(run: Run, origin: string): string {
  const body: string[] = [];
  for (const { title, benchmarks, text } of GROUPS) {
    const sections = benchmarks.flatMap((name) => run.sections[name] ?? []);
    body.push(`## ${title}`, text, ...sections.map(sectionToMarkdown));
  }

  const blocks = [
    "# Speed and size, measured",
    `These figures are ${origin}, which name the machine. [The first example](first-example.md) has its own page.`,
    ...INTRODUCTION,
    LEGEND.join("\n"),
    ...body,
  ];
  return `${blocks.join("\n\n")}\n`;
}
