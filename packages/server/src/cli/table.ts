// Formats a table of two columns for a terminal.

/** A label with its lines. A row without lines is not shown. */
export type TableRow = readonly [label: string, lines: readonly string[]];

/** Formats labelled lines in two columns. A label appears once, and not at all if it has no lines. */
export function writeTable(rows: readonly TableRow[]): string {
  const width = Math.max(...rows.map(([label, lines]) => (lines.length > 0 ? label.length : 0)));
  return rows
    .flatMap(([label, lines]) => {
      return lines.map((line, index) => `  ${(index === 0 ? label : "").padEnd(width)}  ${line}\n`);
    })
    .join("");
}
