// Formats the report of a simulation for a terminal: a table with a column for each configuration. If the terminal is
// too narrow, the columns are split into several tables.

import { describeDenied, describePeak, listDenied } from "./denied-callers.ts";
import { describeFault, describeWhen } from "./describe-fault.ts";
import { formatCount } from "./format-counts.ts";
import { formatPeriod } from "./log-times.ts";
import type { ConfigurationReport, Report } from "./report.ts";
import { createRows } from "./report-rows.ts";

const MARGIN = "  ";
const LISTED_CALLERS = 10;

/**
 * Returns the report as text.
 * @param columns width of the terminal. A table always has at least one configuration, even if that is wider.
 * @example
 * console.log(formatReport(report));
 */
export function formatReport(report: Report, columns: number = Number.POSITIVE_INFINITY): string {
  const indent = (line: string) => (MARGIN + line).trimEnd();
  // The report on a log without a scenario has a table only if it compares coordinations with the exact limiter.
  const hasTables = !report.log || report.configurations.length > 1;
  return [
    "",
    ...formatHead(report).map(indent),
    ...(hasTables ? formatTables(report, columns) : []),
    ...report.notes.map(indent),
    ...formatFailures(report),
    "",
  ].join("\n");
}

function formatHead(report: Report): string[] {
  const { configurations } = report;
  if (report.log) {
    const exact = configurations[0]!;
    return [...exact.limits, ...formatDenials(report, exact)];
  }

  const { scenario, nodes, durationMs, seed, faults, isReplay } = report;
  const length = isReplay ? formatPeriod(report, durationMs) : `${durationMs / 1_000} s of traffic`;
  const lines = [
    scenario,
    `${formatCount(nodes, "node")}, ${length}, seed ${seed}`,
    ...faults.map((fault) => `${describeWhen(fault)}: ${describeFault(fault)}`),
    "",
  ];
  if (!isReplay) return lines;
  return [...lines, ...configurations.flatMap((run) => [run.name, ...formatDenials(report, run)])];
}

function formatDenials(report: Report, configuration: ConfigurationReport): string[] {
  return [
    describeDenied(configuration),
    ...describePeak(report, configuration),
    "",
    ...alignColumns(listDenied(report, configuration, LISTED_CALLERS)),
  ];
}

function formatFailures({ configurations }: Report): string[] {
  return configurations.flatMap(({ name, verdicts }) => {
    const failed = verdicts.filter(({ held }) => !held);
    return failed.map(({ check, detail }) => `${MARGIN}FAILED ${name}, ${check}: ${detail}`);
  });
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
  let used = 0;
  for (const [index, width] of widths.entries()) {
    const needed = MARGIN.length + width;
    const table = tables.at(-1);
    if (table !== undefined && used + needed <= room) {
      table.push(index);
      used += needed;
    } else {
      tables.push([index]);
      used = needed;
    }
  }
  return tables;
}
