// Formats the report of a replay for a terminal.

import { describeDenied, describePeak, listDenied } from "./denied-callers.ts";
import type { Report } from "./report.ts";

const LISTED_CALLERS = 10;

/** The text lacks the description of the log, because the command prints that before the replay. */
export function formatReport(report: Report): string {
  const lines = [
    ...report.limits,
    describeDenied(report),
    ...describePeak(report),
    "",
    ...alignColumns(listDenied(report, LISTED_CALLERS)),
    ...report.notes,
  ];
  return ["", ...lines.map((line) => `  ${line}`.trimEnd()), ""].join("\n");
}

/** Returns the lines of a table, and an empty one after them. */
function alignColumns(rows: readonly string[][]): string[] {
  const widthOf = (column: number) => Math.max(...rows.map((row) => row[column]!.length));
  const lines = rows.map((row) =>
    row.map((cell, column) => cell.padEnd(widthOf(column))).join("   "),
  );
  return rows.length === 0 ? [] : [...lines, ""];
}
