// The text of docs/measurements/promises.md. Each bound of the whole run is a promise to users.

import { verdictsTable } from "../report/markdown.ts";
import { judge, type Section } from "../report/section.ts";

/** Returns the page. */
export function promisesPage(sections: readonly Section[], origin: string): string {
  const blocks = [
    "# Promises, measured",
    `Does Tidegate keep its [promises](../promises.md) under load? All figures are ${origin}. ` +
      "The [tables](tables.md) describe each method.",
    verdictsTable(sections.flatMap(judge)),
  ];
  return `${blocks.join("\n\n")}\n`;
}

/** Returns an item of a list, with a link to the page at `path`. */
export function summarizePromises(sections: readonly Section[], path: string): string {
  const verdicts = sections.flatMap(judge);
  const passed = `${verdicts.filter(({ met }) => met).length} of ${verdicts.length} checks passed`;
  return `- **[Promises](${path})**, such as "never over the limit": ${passed}.`;
}
