// The text of docs/benchmarks.md. Words such as "ahead" follow from the figures.

import type { Answer, Comparison, Run } from "../benchmark.ts";
import { type Chart, describeChart } from "../report/chart.ts";
import { NOISE, ratioBar, show } from "../report/figures.ts";
import { anchorOf } from "../report/markdown.ts";
import type { Section } from "../report/section.ts";
import { summarizePromises } from "./promises-page.ts";

/** An answer, and the page in docs/measurements that has its table. */
type PlacedAnswer = Answer & { readonly page: string };

/** Returns the page. */
export function mainPage(
  { day, commit, machine, command }: Run,
  answers: readonly PlacedAnswer[],
  sections: readonly Section[],
): string {
  const { leading, others } = comparisonsOf(answers);
  const all = [...leading, ...others];
  const line = (word: string, isIn: (ratio: number) => boolean) => {
    const some = all.filter(({ ratio }) => isIn(ratio)).map(describe);
    return some.length === 0 ? [] : [`- It is **${word}** in ${some.length}:`, ...some];
  };
  const summary = [
    `- Tidegate is **ahead** in ${all.filter(({ ratio }) => ratio > 1 + NOISE).length} of these ${all.length} ` +
      "comparisons.",
    ...line(`level, within ${100 * NOISE} %`, (ratio) => ratio >= 1 - NOISE && ratio <= 1 + NOISE),
    ...line("behind", (ratio) => ratio < 1 - NOISE),
    summarizePromises(sections, "measurements/promises.md"),
  ];
  const blocks = [
    "# Benchmarks",
    "How fast is Tidegate beside other rate limiters, and how well does it keep a limit? The first chart divides " +
      "Tidegate's result by that of another limiter. Above 1 ×, Tidegate is better, and below 1 ×, it is worse.",
    "Its upper group measures the [first example](../README.md#a-first-limit), `{ limit, window }`, beside the " +
      "first example of each other limiter. Ours is a sliding window, and theirs are fixed windows. Each check " +
      "has a new key string, and the keys have been busy for a whole window.",
    picture(ratiosChart(answers), "ratios"),
    summary.join("\n"),
    `This page is written from one run of \`${command}\` on ${day}, at commit ${commit}: ${machine}.`,
    "All processes share that machine, so trust the ratios more than the rates. Contenders run in turn, over several " +
      "rounds. Each ratio is the median over those rounds, so it can differ from the ratio of two bars.",
    "Ratios vary with the machine and the version of Node: between 0.8 and 1.3 ×, one run does not show which " +
      "limiter is faster.",
    ...answers.flatMap(({ question, text, name, chart, section, page }) => [
      `## ${question}`,
      `${text} [Details](measurements/${page}#${anchorOf(section.title)}).`,
      picture(chart, `benchmarks/${name}`),
    ]),
  ];
  return `${blocks.join("\n\n")}\n`;
}

/** Returns the chart of all comparisons: the leading ones, and then the others from the best on. */
export function ratiosChart(answers: readonly Answer[]): Chart {
  const { leading, others } = comparisonsOf(answers);
  return {
    title: "Tidegate ÷ others",
    hint: "speed, unless stated; further right is better; logarithmic scale",
    groups: [leading, others].map((group) => {
      return group.map(({ work, other, ratio }) => ratioBar(`${work} ÷ ${other}`, ratio));
    }),
    isRatios: true,
  };
}

function comparisonsOf(answers: readonly Answer[]) {
  const all = answers.flatMap(({ comparisons = [] }) => comparisons);
  return {
    leading: all.filter(({ headline }) => headline),
    others: all.filter(({ headline }) => !headline).sort((a, b) => b.ratio - a.ratio),
  };
}

function describe({ work, other, ratio }: Comparison): string {
  return `  - ${work}: ${show(ratio, "ratio")} the result of ${other}`;
}

function picture(chart: Chart, name: string): string {
  return `![${describeChart(chart)}](pictures/${name}.svg)`;
}
