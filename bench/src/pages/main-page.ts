// The text of a part of docs/benchmarks.md. Words such as "ahead" follow from the figures.

import type { Answer, Comparison, Run } from "../benchmark.ts";
import type { Chart } from "../report/chart.ts";
import { NOISE, ratioBar, show } from "../report/figures.ts";
import { anchorOf } from "../report/markdown.ts";
import type { Verdict } from "../report/section.ts";

/** An answer, and the page in docs/measurements that has its table. */
export type PlacedAnswer = Answer & { readonly page: string };

/**
 * Returns the chart of all comparisons, a summary of it, and the origin of the figures.
 * @param folder the folder of the part's charts, in docs/pictures.
 */
export function summarizePart(
  { day, commit, machine, command }: Omit<Run, "sections">,
  comparisons: readonly Comparison[],
  verdicts: readonly Verdict[],
  folder: string,
): string {
  const all = groupComparisons(comparisons).flat();
  const line = (word: string, isIn: (ratio: number) => boolean) => {
    const some = all.filter(({ ratio }) => isIn(ratio)).map(describe);
    return some.length === 0 ? [] : [`- It is **${word}** in ${some.length}:`, ...some];
  };
  const summary = [
    `- Tidegate is **ahead** in ${all.filter(({ ratio }) => ratio > 1 + NOISE).length} of these ${all.length} ` +
      "comparisons.",
    ...line(`level, within ${100 * NOISE} %`, (ratio) => ratio >= 1 - NOISE && ratio <= 1 + NOISE),
    ...line("behind", (ratio) => ratio < 1 - NOISE),
    `- It meets ${verdicts.filter(({ isMet }) => isMet).length} of its ${verdicts.length} ` +
      "**[targets](measurements/promises.md)**.",
  ];
  return [
    picture(ratiosChart(comparisons), `${folder}/ratios`),
    summary.join("\n"),
    `This part is written from one run of \`${command}\` on ${day}, at commit ${commit}: ${machine}.`,
  ].join("\n\n");
}

/** Returns a question with its answer and its chart. */
export function formatAnswer(answer: PlacedAnswer, folder: string): string {
  const { question, text, name, chart, section, page } = answer;
  return [
    `### ${question}`,
    `${text} [Details](measurements/${page}#${anchorOf(section.title)}).`,
    picture(chart, `${folder}/${name}`),
  ].join("\n\n");
}

export function ratiosChart(comparisons: readonly Comparison[]): Chart {
  return {
    title: "Tidegate ÷ others",
    hint: "speed, unless stated; further right is better; logarithmic scale",
    groups: groupComparisons(comparisons).map((group) => {
      return group.map(({ work, other, ratio }) => ratioBar(`${work} ÷ ${other}`, ratio));
    }),
    isRatios: true,
  };
}

/** Returns the comparisons of the README, if there are any, and then the others from the best on. */
function groupComparisons(all: readonly Comparison[]): Comparison[][] {
  const leading = all.filter(({ headline }) => headline);
  const others = all.filter(({ headline }) => !headline).sort((a, b) => b.ratio - a.ratio);
  return [leading, others].filter((group) => group.length > 0);
}

function describe({ work, other, ratio }: Comparison): string {
  return `  - ${work}: ${show(ratio, "ratio")} the result of ${other}`;
}

/** The text around a chart has its figures, or links to their table. */
function picture(chart: Chart, name: string): string {
  return `![Bar chart: ${chart.title}](pictures/${name}.svg)`;
}
