// The text of docs/measurements/promises.md. Each bound of the whole run is a promise to users.

import { verdictsTable } from "../report/markdown.ts";
import { judge, type Section } from "../report/section.ts";

/** Returns the page. */
export function promisesPage(sections: readonly Section[], origin: string): string {
  const verdicts = sections.flatMap(judge);
  const passed = verdicts.filter(({ met }) => met).length;
  const blocks = [
    "# Promises, measured",
    "Does Tidegate keep its [promises](../promises.md) under load? " +
      `In the last run of the benchmarks, it met ${passed} of its ${verdicts.length} targets.`,
    "Each row is one target. The column *check* names the scenario and the quantity, *bound* is the target, and " +
      '*measured* is the figure of this run. A check with "÷" is a ratio: 0.5 × means half as much as the thing ' +
      "after that sign. The *ideal* is a single, exact limiter that receives every request.",
    `All figures are ${origin}. The scenarios are described on the pages about [hybrid](hybrid.md), ` +
      "[gossip](gossip.md), and [speed and size](tables.md).",
    verdictsTable(verdicts),
  ];
  return `${blocks.join("\n\n")}\n`;
}

/** Returns an item of a list, with a link to the page at `path`. */
export function summarizePromises(sections: readonly Section[], path: string): string {
  const verdicts = sections.flatMap(judge);
  const passed = `${verdicts.filter(({ met }) => met).length} of ${verdicts.length} checks passed`;
  return `- **[Promises](${path})**, such as "never over the limit": ${passed}.`;
}
