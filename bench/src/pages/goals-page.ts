// The text of docs/measurements/goals.md: the goals of all benchmarks, and their checks of promises.

import { table, verdictRow } from "../report/markdown.ts";
import { judge, type Section } from "../report/section.ts";

/** Goals that a run cannot measure, and the reasons. */
const UNMEASURED = [
  ["a key under gossip, on each of three nodes", "≤ 500 bytes", "the mean, by a test"],
  [
    "speed in memory and on Redis: a check, unary gRPC, hybrid; the start ÷ an earlier commit",
    "≥ 0.95 ×",
    "by `npm run bench -- against`",
  ],
  [
    "speed of HTTP, Envoy's frontend and forward auth ÷ an earlier commit",
    "≥ 0.95 ×",
    "by `npm run bench -- frontends`",
  ],
  ["the bundle of the client, compressed", "≤ 30,000 bytes", "by a test"],
];

/** Returns the page. */
export function goalsPage(sections: readonly Section[], origin: string): string {
  const { goals, promises } = verdictsOf(sections);
  const blocks = [
    "# Goals, measured",
    `Which goals of speed and size does Tidegate meet? All figures are ${origin}. ` +
      "The [tables](tables.md) describe each method.",
    "## Goals",
    table(
      ["work", "goal", "measured", "result"],
      [...goals.map(verdictRow), ...UNMEASURED.map((row) => [...row, "not measured"])],
    ),
    "## Promises",
    "The run also checks some [promises](../promises.md) under load.",
    table(["check", "bound", "measured", "result"], promises.map(verdictRow)),
  ];
  return `${blocks.join("\n\n")}\n`;
}

/** Returns an item of a list, with a link to the page at `path`. */
export function summarizePromises(sections: readonly Section[], path: string): string {
  const { promises } = verdictsOf(sections);
  const passed = `${promises.filter(({ met }) => met).length} of ${promises.length} checks passed`;
  return `- **[Promises](${path}#promises)**, such as "never over the limit": ${passed}.`;
}

function verdictsOf(sections: readonly Section[]) {
  const verdicts = sections.flatMap(judge);
  return {
    goals: verdicts.filter(({ goal }) => !goal.isPromise),
    promises: verdicts.filter(({ goal }) => goal.isPromise),
  };
}
