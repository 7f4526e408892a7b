// Writes sections as Markdown, for the terminal and for docs/measurements. No figure is typed by hand.

import { show } from "./figures.ts";
import { type Measurement, ratio, type Section, type Verdict } from "./section.ts";
import { median } from "./statistics.ts";

/** Writes one section under a heading: its method and its table. */
export function sectionToMarkdown(section: Section): string {
  const blocks = [`### ${section.title}`, section.how];
  if (section.measurements.length > 0) blocks.push(measurementsTable(section));
  blocks.push(...(section.remarks ?? []));
  return blocks.filter((block) => block !== "").join("\n\n");
}

export function verdictsTable(verdicts: readonly Verdict[]): string {
  return table(["quantity", "target", "measured", "result"], verdicts.map(verdictRow));
}

/** Returns the anchor of a heading. */
export function anchorOf(title: string): string {
  return title
    .toLowerCase()
    .replace(/[^\p{L}\p{N} -]/gu, "")
    .replaceAll(" ", "-");
}

function verdictRow({ bound, value, unit, isMet }: Verdict): string[] {
  const { title, atLeast, atMost } = bound;
  const sign = atLeast === atMost ? "=" : atLeast === undefined ? "≤" : "≥";
  const limit = show((atLeast ?? atMost)!, unit).replace(/\.0+\b|(\.\d*[1-9])0+\b/, "$1");
  return [title, `${sign} ${limit}`, show(value, unit), showResult(isMet)];
}

export function showResult(isMet: boolean): string {
  return isMet ? "met" : "**missed**";
}

/** Writes a table with aligned columns. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const widths = head.map((cell, column) => {
    return Math.max(cell.length, 3, ...rows.map((row) => row[column]!.length));
  });
  const line = (cells: readonly string[]) => {
    return `| ${cells.map((cell, column) => cell.padEnd(widths[column]!)).join(" | ")} |`;
  };
  const rule = `|${widths.map((width) => "-".repeat(width + 2)).join("|")}|`;
  return [line(head), rule, ...rows.map(line)].join("\n");
}

function measurementsTable(section: Section): string {
  const { comparator, isInverse, measurements } = section;
  const hasValues = measurements.some(({ values }) => values.length > 0);
  const head = ["contender"];
  if (hasValues) head.push(section.valuesTitle ?? "median [min–max]");
  if (comparator !== undefined) head.push(`${comparator} ÷ this`);
  if (comparator !== undefined && !isInverse) head[2] = `this ÷ ${comparator}`;
  head.push(...(measurements[0]?.columns ?? []).map(({ title }) => title));
  const rows = measurements.map((measurement) => {
    const { contender, columns = [] } = measurement;
    const cells = hasValues ? [contender, spread(measurement)] : [contender];
    if (comparator !== undefined) {
      const [upper, lower] = isInverse ? [comparator, contender] : [contender, comparator];
      cells.push(show(ratio(section, upper, lower), "ratio"));
    }
    return [...cells, ...columns.map(({ value, unit }) => show(value, unit))];
  });
  return table(head, rows);
}

function spread({ values, unit }: Measurement): string {
  const middle = show(median(values), unit);
  if (values.length === 1) return middle;

  // The median has the unit.
  const [min, max] = [Math.min(...values), Math.max(...values)].map((value) =>
    show(value, unit).replace(/\D+$/, ""),
  );
  return `${middle} [${min}–${max}]`;
}
