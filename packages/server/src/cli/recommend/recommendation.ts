// The result of `tidegate recommend`, and its text: a table of the limits that were tried, and advice.

import { formatDuration, formatNumber, formatPercent } from "../../base/words.ts";
import { quote } from "../admin/admin-report.ts";
import type { Rung } from "./ladder.ts";

/** With --json, it is printed as it is. The last three fields are null if every limit denies too many callers. */
export interface Recommendation {
  readonly requests: number;
  readonly callers: number;
  readonly durationMs: number;
  /** A rung for each limit that was tried, highest first. */
  readonly ladder: readonly Rung[];
  /** Units per window. */
  readonly recommended: number | null;
  /** Creates a shadow policy with that limit. */
  readonly command: string | null;
  readonly simulateCommand: string | null;
}

/** The options of the command that the text repeats. */
interface ShownFlags {
  readonly window: string;
  readonly algorithm: string;
  /** The percentage of the callers that may be denied. */
  readonly deny: number;
}

const CALLERS_PER_RUNG = 3;

export function writeRecommendation(result: Recommendation, flags: ShownFlags): string {
  const { requests, callers, durationMs, ladder } = result;
  const traffic = `${formatNumber(requests)} requests of ${formatNumber(callers)} callers`;
  const heading = `${traffic} in ${formatDuration(durationMs)}, against a ${flags.algorithm} for each caller:`;

  const table = alignColumns([
    [`  per ${flags.window}`, "callers denied", "requests denied", "hit first at this limit"],
    ...ladder.flatMap((rung) => toRows(rung, result)),
  ]);
  return `${heading}\n\n${table}\n\n${writeAdvice(result, flags)}\n`;
}

/** Returns the row of a rung, and one more for each further caller that it lists. */
function toRows(rung: Rung, { callers, requests, recommended }: Recommendation): string[][] {
  const [firstCaller = "", ...otherCallers] = rung.hitFirst
    .slice(0, CALLERS_PER_RUNG)
    .map(
      (caller) =>
        `${quote(caller.key)}: ${formatNumber(caller.denied)} of ${formatNumber(caller.requests)}`,
    );
  const marker = rung.units === recommended ? ">" : " ";

  return [
    [
      `${marker} ${formatNumber(rung.units)}`,
      formatShare(rung.deniedCallers, callers),
      formatShare(rung.deniedRequests, requests),
      firstCaller,
    ],
    ...otherCallers.map((caller) => ["", "", "", caller]),
  ];
}

function formatShare(denied: number, total: number): string {
  return `${formatPercent(denied / total)} (${formatNumber(denied)})`;
}

function alignColumns(rows: readonly string[][]): string {
  const widthOf = (column: number) => Math.max(...rows.map((row) => row[column]?.length ?? 0));
  const lines = rows.map((row) =>
    row.map((cell, column) => cell.padEnd(widthOf(column))).join("   "),
  );
  return lines.map((line) => line.trimEnd()).join("\n");
}

function writeAdvice(result: Recommendation, { window, deny }: ShownFlags): string {
  const { recommended, command, simulateCommand } = result;
  const bound = `at most ${deny} % of the callers`;
  if (recommended === null) {
    return `None of these limits denies ${bound}. Pass higher ones in --ladder, or raise --deny.`;
  }

  return `${formatNumber(recommended)} per ${window} is the lowest of these limits that denies ${bound}.
Look at its share of requests: busy callers may be your best customers.
To try it on live traffic, create a shadow policy and check it along with the current one:

  ${command}

To see who is denied, and when:

  ${simulateCommand}`;
}
