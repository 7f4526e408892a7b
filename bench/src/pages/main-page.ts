// The text of docs/benchmarks.md, and the chart and the sentence of README.md. Words such as "ahead" follow from the
// figures.

import type { Answer, Comparison, Run } from "../benchmark.ts";
import { type Chart, describeChart } from "../report/chart.ts";
import { ratioBar, show } from "../report/figures.ts";
import type { Section } from "../report/section.ts";
import { summarizePromises } from "./promises-page.ts";

/** An answer, and the page in docs/measurements that has its table. */
type PlacedAnswer = Answer & { readonly page: string };

/** Two runs of the same code differ by this share. */
const NOISE = 0.05;

/** Returns the page. */
export function mainPage(
  { commit, machine, command }: Run,
  answers: readonly PlacedAnswer[],
  sections: readonly Section[],
): string {
  const { leading, others } = comparisonsOf(answers);
  const all = [...leading, ...others];
  const line = (word: string, isIn: (ratio: number) => boolean) => {
    const some = all.filter(({ ratio }) => isIn(ratio)).map(describe);
    return some.length === 0 ? [] : [`- **${word}:** ${some.join(", ")}.`];
  };
  const summary = [
    `- Tidegate is **ahead** in ${all.filter(({ ratio }) => ratio > 1 + NOISE).length} of these ${all.length} ` +
      "comparisons.",
    ...line(`Level, within ${100 * NOISE} %`, (ratio) => ratio >= 1 - NOISE && ratio <= 1 + NOISE),
    ...line("Behind", (ratio) => ratio < 1 - NOISE),
    summarizePromises(sections, "measurements/promises.md"),
  ];
  const blocks = [
    "# Benchmarks",
    "How fast is Tidegate beside other rate limiters, and how well does it keep a limit?",
    picture(ratiosChart(answers), "ratios"),
    summary.join("\n"),
    `This page is written from one run of \`${command}\` at commit ${commit}: ${machine}.`,
    "All processes share that machine, so trust the ratios more than the rates. Contenders run in turn, over several " +
      "rounds. A ratio is the median of the ratios within the rounds, so it can differ from the ratio of two bars.",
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

/** Returns the chart as text: each leading ratio, and the range of the other ratios to each limiter. */
export function readmeSentence(answers: readonly Answer[]): string {
  const { leading, others } = comparisonsOf(answers);
  const beside = (comparisons: readonly Comparison[], join: (ratios: string[]) => string) => {
    const byOther = Map.groupBy(comparisons, ({ other }) => other);
    return Array.from(byOther, ([other, own]) => {
      return `${other}: ${join(own.map(({ ratio, work }) => `${show(ratio, "ratio")} (${work})`))}`;
    }).join("; ");
  };
  const range = (ratios: string[]) => [...new Set([ratios.at(-1), ratios[0]])].join(" to ");
  return (
    "Most applications have many processes with a few checks each, or a Cluster. Checks a second in one process, " +
    `beside ${beside(leading, (ratios) => ratios.join(", "))}.\n\n` +
    `The [same run](docs/benchmarks.md) also measures other work. Beside ${beside(others, range)}.`
  );
}

function comparisonsOf(answers: readonly Answer[]) {
  const all = answers.flatMap(({ comparisons = [] }) => comparisons);
  return {
    leading: all.filter(({ leads }) => leads),
    others: all.filter(({ leads }) => !leads).sort((a, b) => b.ratio - a.ratio),
  };
}

function describe({ work, other, ratio }: Comparison): string {
  return `${show(ratio, "ratio")} ${other} (${work})`;
}

function picture(chart: Chart, name: string): string {
  return `![${describeChart(chart)}](pictures/${name}.svg)`;
}

function anchorOf(title: string): string {
  return title
    .toLowerCase()
    .replace(/[^\p{L}\p{N} -]/gu, "")
    .replaceAll(" ", "-");
}
