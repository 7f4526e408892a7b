// Writes the pages and charts of a run. docs/benchmarks.md has two parts: the first example, and everything else. Each
// names its own run, so that the first example can be measured again without the rest.

import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Benchmark, Run } from "../benchmark.ts";
import { EVERYTHING_ELSE, FIRST_EXAMPLE } from "../benchmarks.ts";
import { drawChart } from "../report/chart.ts";
import { foldVerdicts, linkToVerdicts, sectionToMarkdown } from "../report/markdown.ts";
import { replacePart } from "../report/page.ts";
import type { Section } from "../report/section.ts";
import { wrapProse } from "../report/wrap.ts";
import { headline } from "./headline.ts";
import { formatAnswer, type PlacedAnswer, ratiosChart, summarizePart } from "./main-page.ts";
import { promisesPage, summarizePromises } from "./promises-page.ts";
import { requireGroups, tablesPage } from "./tables-page.ts";

const MAIN_PAGE = "docs/benchmarks.md";
/** Each names the place of a part in the main page, and the folder of its charts. */
const FIRST_PART = "first-example";
const SECOND_PART = "benchmarks";

/** Checks that the handwritten pages have their places, before a run takes its time. @throws if one is missing. */
export function requirePlaces(root: string, benchmarks: readonly Benchmark[]): void {
  requireGroups(benchmarks);
  withPart(root, "README.md", "headline", "");
  for (const part of [FIRST_PART, SECOND_PART]) withPart(root, MAIN_PAGE, part, "");
  for (const { name, page } of benchmarks) {
    if (page !== undefined) withPart(root, `docs/measurements/${page}`, name, "");
  }
}

/** Writes the first example's part of the main page below `root`, its tables, and the figures of the README. */
export function writeFirstExample(root: string, run: Run): void {
  const answers = collectAnswers(FIRST_EXAMPLE, run);
  writePart(root, FIRST_PART, run, answers, []);
  write(root, "README.md", withPart(root, "README.md", "headline", headline(answers)));

  // The page of these tables names their run once.
  for (const benchmark of FIRST_EXAMPLE) {
    writeTables(root, benchmark, "", run.sections[benchmark.name]!);
  }
}

/** Writes the other part of the main page below `root`, and its tables. */
export function writeEverythingElse(root: string, wholeRun: Run): void {
  const entries = EVERYTHING_ELSE.map(({ name }) => [name, wholeRun.sections[name]!] as const);
  const run = { ...wholeRun, sections: Object.fromEntries(entries) };
  const sections = Object.values(run.sections).flat();
  const promises = summarizePromises(sections, "measurements/promises.md");
  writePart(root, SECOND_PART, run, collectAnswers(EVERYTHING_ELSE, run), [promises]);

  const origin = "from the same run as the [benchmarks](../benchmarks.md#everything-else)";
  write(root, "docs/measurements/promises.md", wrapProse(promisesPage(run, origin)));
  write(root, "docs/measurements/tables.md", wrapProse(tablesPage(run, origin)));
  for (const benchmark of EVERYTHING_ELSE.filter(({ page }) => page !== undefined)) {
    const tables = run.sections[benchmark.name]!;
    writeTables(root, benchmark, `These tables are ${origin}.`, tables, linkToVerdicts);
  }
}

/** Writes the tables of a benchmark to their place in its handwritten page. */
export function writeTables(
  root: string,
  { name, page }: Benchmark,
  origin: string,
  sections: readonly Section[],
  formatVerdicts = foldVerdicts,
): void {
  const path = `docs/measurements/${page}`;
  const tables = sections.map((section) => sectionToMarkdown(section, formatVerdicts));
  const text = [origin, ...tables].join("\n\n").trimStart();
  write(root, path, withPart(root, path, name, text));
}

function collectAnswers(benchmarks: readonly Benchmark[], run: Run): PlacedAnswer[] {
  return benchmarks.flatMap(({ name, page = "tables.md", answer }) => {
    return (answer?.(run.sections[name]!) ?? []).map((one) => ({ ...one, page }));
  });
}

function writePart(
  root: string,
  part: string,
  run: Run,
  answers: readonly PlacedAnswer[],
  moreItems: readonly string[],
): void {
  const comparisons = answers.flatMap((answer) => answer.comparisons ?? []);
  const blocks = [
    summarizePart(run, comparisons, part, moreItems),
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
