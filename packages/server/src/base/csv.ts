// Writes CSV that is safe to open in a spreadsheet. Keys come from strangers, and a spreadsheet would run a cell such
// as =HYPERLINK(...) as a formula, even in quotes. So such a cell gets an apostrophe in front.

import { isNull } from "tidegate-schema/table";

/** If such a cell has apostrophes in front already, it gets one more, so that the escape is reversible. */
const FORMULA = /^['\s]*[=+\-@＝＋－＠]/;
/** A cell with only these characters needs no quotes, whichever delimiter the spreadsheet expects. */
const PLAIN_CELL = /^[\w.:@/*|+-]*$/;

/** Returns a line with its line break, in which no cell is a formula. Undefined is an empty cell. */
export function writeCsvLine(cells: readonly (string | number | undefined)[]): string {
  const written = cells.map((cell = "") => (typeof cell === "number" ? cell : writeText(cell)));
  return `${written.join()}\n`;
}

/** Whether writeCsvLine() puts an apostrophe in front of a cell. */
export function looksLikeFormula(text: string): boolean {
  return FORMULA.test(text);
}

function writeText(text: string): string {
  const escaped = FORMULA.test(text) ? `'${text}` : text;
  const isPlain = PLAIN_CELL.test(escaped) && !isNull(escaped);
  return isPlain ? escaped : `"${escaped.replaceAll('"', '""')}"`;
}

/** Removes the apostrophe that writeCsvLine() has added to a cell. */
export function unescapeFormula(cell: string): string {
  return cell.startsWith("'") && FORMULA.test(cell) ? cell.slice(1) : cell;
}
