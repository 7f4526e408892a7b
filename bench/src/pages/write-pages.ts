// Writes the pages and charts of one whole run.

import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Benchmark, Run } from "../benchmark.ts";
import { drawChart } from "../report/chart.ts";
import { foldVerdicts, linkToVerdicts, sectionToMarkdown } from "../report/markdown.ts";
import { replacePart } from "../report/page.ts";
import type { Section } from "../report/section.ts";
import { wrapProse } from "../report/wrap.ts";
import { headline } from "./headline.ts";
import { mainPage, ratiosChart } from "./main-page.ts";
import { promisesPage } from "./promises-page.ts";
import { requireGroups, tablesPage } from "./tables-page.ts";

const SAME_RUN = "from the same run as the [benchmarks](../benchmarks.md)";

/** Checks that the handwritten pages have their places, before a run takes its time. @throws if one is missing. */
export function requirePlaces(root: string, benchmarks: readonly Benchmark[]): void {
  requireGroups(benchmarks);
  withPart(root, "README.md", "headline", "");
  for (const { name, page } of benchmarks) {
    if (page !== undefined) withPart(root, `docs/measurements/${page}`, name, "");
  }
}

/** Writes all pages and charts below `root`. */
export function writePages(root: string, benchmarks: readonly Benchmark[], run: Run): void {
  const sectionsOf = ({ name }: Benchmark) => run.sections[name]!;
  const answers = benchmarks.flatMap((benchmark) => {
    const page = benchmark.page ?? "tables.md";
    return (benchmark.answer?.(sectionsOf(benchmark)) ?? []).map((one) => ({ ...one, page }));
  });
  const sections = benchmarks.flatMap(sectionsOf);
  write(root, "docs/benchmarks.md", wrapProse(mainPage(run, answers, sections)));
  write(root, "README.md", withPart(root, "README.md", "headline", headline(answers)));
  write(root, "docs/pictures/ratios.svg", drawChart(ratiosChart(answers)));
  rmSync(join(root, "docs/pictures/benchmarks"), { recursive: true, force: true });
  for (const { name, chart } of answers) {
    write(root, `docs/pictures/benchmarks/${name}.svg`, drawChart(chart));
  }
  write(root, "docs/measurements/promises.md", wrapProse(promisesPage(run, SAME_RUN)));
  write(root, "docs/measurements/tables.md", wrapProse(tablesPage(run)));
  for (const benchmark of benchmarks.filter(({ page }) => page !== undefined)) {
    writeTables(
      root,
      benchmark,
      `These tables are ${SAME_RUN}.`,
      sectionsOf(benchmark),
      linkToVerdicts,
    );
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
  const text = [origin, ...tables].join("\n\n");
  write(root, path, withPart(root, path, name, text));
}

function withPart(root: string, path: string, name: string, text: string): string {
  return replacePart({ path, text: readFileSync(join(root, path), "utf8") }, name, wrapProse(text));
}

function write(root: string, path: string, text: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
}
