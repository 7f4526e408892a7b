// Formats the report of a simulation for a terminal: a table with a column for each configuration. If the terminal is
// too narrow, the columns are split into several tables.

import { sayCount } from "./counts.ts";
import { sayFault, sayWhen } from "./fault-marks.ts";
import type { Report } from "./report.ts";
import { createRows, sayFailures } from "./report-rows.ts";

const MARGIN = "  ";

/**
 * Returns the report as text.
 * @param columns width of the terminal. A table always has at least one configuration, even if that is wider.
 * @example
 * console.log(sayReport(report));
 */
export function sayReport(report: Report, columns: number = Number.POSITIVE_INFINITY): string {
  const { scenario, nodes, durationMs, seed, faults } = report;
  const about = `${sayCount(nodes, "node")}, ${durationMs / 1_000} s of traffic, seed ${seed}`;
  const said = faults.map((fault) => `  ${sayWhen(fault)}: ${sayFault(fault)}`);
  return [
    "",
    `  ${scenario}`,
    `  ${about}`,
    ...said,
    "",
    ...sayTables(report, columns),
    ...sayFailures(report).map((failure) => `  FAILED ${failure}`),
    "",
  ].join("\n");
}

/** Returns the lines of the tables, with an empty line after each. */
function sayTables(report: Report, columns: number): string[] {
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
