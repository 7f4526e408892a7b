// Formats the report of a simulation for a terminal: a table with a column for each configuration. If the terminal is
// too narrow, the columns are split into several tables.

import { formatCount } from "./format-counts.ts";
import { describeDenied, describePeak, listDenied } from "./denied-callers.ts";
import { describeFault, describeWhen } from "./fault-marks.ts";
import { formatPeriod } from "./log-times.ts";
import type { Report } from "./report.ts";
import { createRows, describeFailures } from "./report-rows.ts";

const MARGIN = "  ";
const LISTED_CALLERS = 10;

/**
 * Returns the report as text.
 * @param columns width of the terminal. A table always has at least one configuration, even if that is wider.
 * @example
 * console.log(formatReport(report));
 */
export function formatReport(report: Report, columns: number = Number.POSITIVE_INFINITY): string {
  const { scenario, nodes, durationMs, seed, faults } = report;
  const length = report.isReplay
    ? formatPeriod(report, durationMs)
    : `${durationMs / 1_000} s of traffic`;
  const about = [
    scenario,
    `${formatCount(nodes, "node")}, ${length}, seed ${seed}`,
    ...faults.map((fault) => `${describeWhen(fault)}: ${describeFault(fault)}`),
    "",
  ];
  const [first, ...others] = report.configurations;
  const denials = (report.log ? [first!] : report.configurations).flatMap((configuration) => [
    ...(report.log ? configuration.limits : [configuration.name]),
    describeDenied(configuration),
    ...describePeak(report, configuration),
    "",
    ...alignColumns(listDenied(report, configuration, LISTED_CALLERS)),
  ]);
  const head = [...(report.log ? [] : about), ...(report.isReplay ? denials : [])];
  const indent = (line: string) => (MARGIN + line).trimEnd();
  return [
    "",
    ...head.map(indent),
    ...(report.log && others.length === 0 ? [] : formatTables(report, columns)),
    ...report.notes.map(indent),
    ...describeFailures(report).map((failure) => `  FAILED ${failure}`),
    "",
  ].join("\n");
}

/** Returns the lines of a table, and an empty one after them. */
function alignColumns(rows: readonly string[][]): string[] {
  const widthOf = (column: number) => Math.max(...rows.map((row) => row[column]!.length));
  const lines = rows.map((row) =>
    row.map((cell, column) => cell.padEnd(widthOf(column))).join("   "),
  );
  return rows.length === 0 ? [] : [...lines, ""];
}

/** Returns the lines of the tables, with an empty line after each. */
function formatTables(report: Report, columns: number): string[] {
  const rows = createRows(report);
  const names = report.configurations.map(({ name }) => name);
  const labelWidth = Math.max(...rows.map(({ label }) => label.length));
  const widths = names.map((name, index) => {
    return Math.max(name.length, ...rows.map(({ values }) => values[index]!.length));
  });
  const tables = splitColumns(widths, columns - MARGIN.length - labelWidth);
  return tables.flatMap((indexes) => {
    const line = (label: string, values: readonly string[]) => {
      const cells = indexes.map((index) => `${MARGIN}${values[index]!.padStart(widths[index]!)}`);
      return `${MARGIN}${label.padEnd(labelWidth)}${cells.join("")}`;
    };
    const lines = rows.map(({ label, values }) => line(label, values));
    return [line("", names), ...lines, ""];
  });
}

/** Splits columns into tables that fit in `room`, with at least one column each. Returns the indexes of the columns. */
function splitColumns(widths: readonly number[], room: number): number[][] {
  const tables: number[][] = [];
  let left = 0;
  widths.forEach((width, index) => {
    left -= MARGIN.length + width;
    if (tables.length === 0 || left < 0) {
      tables.push([]);
      left = room - MARGIN.length - width;
    }
    tables.at(-1)!.push(index);
  });
  return tables;
}
