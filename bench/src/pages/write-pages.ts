// Writes the pages and charts of a run. docs/benchmarks.md has two parts: the first example, and everything else. Each
// names its own run, so that the first example can be measured again without the rest.

import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Benchmark, Run } from "../benchmark.ts";
import { EVERYTHING_ELSE, FIRST_EXAMPLE } from "../benchmarks.ts";
import { drawChart } from "../report/chart.ts";
import { sectionToMarkdown, verdictsTable } from "../report/markdown.ts";
import { replacePart } from "../report/page.ts";
import { judge, type Section } from "../report/section.ts";
import { wrapProse } from "../report/wrap.ts";
import { headline } from "./headline.ts";
import { formatAnswer, type PlacedAnswer, ratiosChart, summarizePart } from "./main-page.ts";
import { requireGroups, tablesPage } from "./tables-page.ts";

const MAIN_PAGE = "docs/benchmarks.md";
const TARGETS_PAGE = "docs/measurements/promises.md";
/** Each names the place of a part in those two pages, and the folder of its charts. */
const FIRST_PART = "first-example";
const SECOND_PART = "benchmarks";

/** Checks that the handwritten pages have their places, before a run takes its time. @throws if one is missing. */
export function requirePlaces(root: string, benchmarks: readonly Benchmark[]): void {
  requireGroups(benchmarks);
  withPart(root, "README.md", "headline", "");
  for (const page of [MAIN_PAGE, TARGETS_PAGE]) {
    for (const part of [FIRST_PART, SECOND_PART]) withPart(root, page, part, "");
  }
  for (const { name, page } of benchmarks) {
    if (page !== undefined) withPart(root, `docs/measurements/${page}`, name, "");
  }
}

/** Writes the first example's part of the main page below `root`, its tables, and the figures of the README. */
export function writeFirstExample(root: string, run: Run): void {
  writePart(root, FIRST_PART, run, FIRST_EXAMPLE);
  const answers = collectAnswers(FIRST_EXAMPLE, run);
  write(root, "README.md", withPart(root, "README.md", "headline", headline(answers)));

  // The page of these tables names their run once.
  for (const benchmark of FIRST_EXAMPLE) {
    writeTables(root, benchmark, "", run.sections[benchmark.name]!);
  }
}

/** Writes the other part of the main page below `root`, and its tables. */
export function writeEverythingElse(root: string, run: Run): void {
  writePart(root, SECOND_PART, run, EVERYTHING_ELSE);

  const origin = "from the same run as the [benchmarks](../benchmarks.md#everything-else)";
  write(root, "docs/measurements/tables.md", wrapProse(tablesPage(run, origin)));
  for (const benchmark of EVERYTHING_ELSE.filter(({ page }) => page !== undefined)) {
    const tables = run.sections[benchmark.name]!;
    writeTables(root, benchmark, `These tables are ${origin}.`, tables);
  }
}

/** Writes the tables of a benchmark to their place in its handwritten page. */
export function writeTables(
  root: string,
  { name, page }: Benchmark,
  origin: string,
  sections: readonly Section[],
): void {
  const path = `docs/measurements/${page}`;
  const tables = sections.map(sectionToMarkdown);
  const text = [origin, ...tables].join("\n\n").trimStart();
  write(root, path, withPart(root, path, name, text));
}

function collectAnswers(benchmarks: readonly Benchmark[], run: Run): PlacedAnswer[] {
  return benchmarks.flatMap(({ name, page = "tables.md", answer }) => {
    return (answer?.(run.sections[name]!) ?? []).map((one) => ({ ...one, page }));
  });
}

function writePart(root: string, part: string, run: Run, benchmarks: readonly Benchmark[]): void {
  const verdicts = benchmarks.flatMap(({ name }) => run.sections[name]!).flatMap(judge);
  write(root, TARGETS_PAGE, withPart(root, TARGETS_PAGE, part, verdictsTable(verdicts)));

  const answers = collectAnswers(benchmarks, run);
  const comparisons = answers.flatMap((answer) => answer.comparisons ?? []);
  const blocks = [
    summarizePart(run, comparisons, verdicts, part),
    ...answers.map((answer) => formatAnswer(answer, part)),
  ];
  write(root, MAIN_PAGE, withPart(root, MAIN_PAGE, part, blocks.join("\n\n")));

  const folder = `docs/pictures/${part}`;
  rmSync(join(root, folder), { recursive: true, force: true });
  for (const { name, chart } of [{ name: "ratios", chart: ratiosChart(comparisons) }, ...answers]) {
    write(root, `${folder}/${name}.svg`, drawChart(chart));
  }
}

function withPart(root: string, path: string, name: string, text: string): string {
  return replacePart({ path, text: readFileSync(join(root, path), "utf8") }, name, wrapProse(text));
}

function write(root: string, path: string, text: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
}
