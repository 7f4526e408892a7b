// The figures in README.md: the first example, beside the first example of each peer.

import type { Answer } from "../benchmark.ts";
import { show } from "../report/figures.ts";

/** Returns a sentence and a table, with a row for each setting. */
export function headline(answers: readonly Answer[]): string {
  const leading = answers
    .flatMap(({ comparisons = [] }) => comparisons)
    .flatMap(({ headline, other, ratio }) => (headline ? [{ ...headline, other, ratio }] : []));
  const rows = Array.from(
    Map.groupBy(leading, ({ setting }) => setting),
    ([setting, loads]) => {
      const speeds = loads.map(({ load, ratio }) => `**${show(ratio, "ratio")}** with ${load}`);
      return `| ${setting} | ${loads[0]!.other} | ${speeds.join(", ")} |`;
    },
  );
  return [
    "The first example above is a sliding window, and those of the other limiters are fixed windows. *Real visitors* " +
      "send a few requests and go. Below 1 ×, Tidegate is slower. See [all results](docs/benchmarks.md), and " +
      "[where others are ahead](docs/coming-from/README.md#where-tidegate-is-behind).",
    "",
    "| first example | beside | Tidegate's speed |",
    "|---|---|---|",
    ...rows,
  ].join("\n");
}
