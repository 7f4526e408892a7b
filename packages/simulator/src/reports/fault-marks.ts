// Marks the faults of a scenario on a chart: a shaded area for the duration, and a name above the chart.

import { describeFault } from "./describe-fault.ts";
import { escapeHtml } from "./escape-html.ts";
import type { FaultReport } from "./report.ts";

/** Height of a line of names, in SVG units. */
export const NAMES_HEIGHT = 16;
/** Estimated width of a letter in SVG units; common fonts are not wider on average. */
const LETTER_WIDTH = 7;
const BETWEEN_NAMES = 8;
const ABOVE_PLOT = 8;
/** Maximum lines of names above a chart. Names without room are only at the top of the page. */
const MAX_LINES = 6;
const MIN_MARK_WIDTH = 2;

/** Position of the plot area, in SVG units. */
export interface Plot {
  readonly left: number;
  readonly right: number;
  readonly top: number;
  readonly height: number;
  /** Returns the x coordinate of a time. */
  readonly x: (ms: number) => number;
}

/** The name of a fault and its position. Line 0 is next to the plot; `line` is undefined if there is no room. */
export interface FaultName {
  readonly fault: FaultReport;
  readonly words: string;
  readonly x: number;
  readonly line: number | undefined;
}

/** Places each name above the start of its fault. A name that would overlap another one moves to the next line. */
export function placeNames(
  faults: readonly FaultReport[],
  { left, right, x }: Pick<Plot, "left" | "right" | "x">,
): FaultName[] {
  const maxLetters = Math.floor((right - left) / LETTER_WIDTH);
  const takenByLine: { from: number; to: number }[][] = Array.from({ length: MAX_LINES }, () => []);
  const names: FaultName[] = [];

  for (const fault of faults) {
    const words = shorten(describeFault(fault), maxLetters);
    const width = words.length * LETTER_WIDTH;
    const from = Math.max(left, Math.min(x(fault.fromMs), right - width));
    const to = from + width + BETWEEN_NAMES;

    const line = takenByLine.findIndex((taken) =>
      taken.every((other) => other.to <= from || to <= other.from),
    );
    takenByLine[line]?.push({ from, to });
    names.push({ fault, words, x: from, line: line < 0 ? undefined : line });
  }
  return names;
}

/** Returns the number of lines that the names need. */
export function linesOf(names: readonly FaultName[]): number {
  return names.reduce((max, { line = -1 }) => Math.max(max, line + 1), 0);
}

/** Returns the shaded area and the name of a fault as SVG. */
export function markFault({ fault, words, x: nameX, line }: FaultName, plot: Plot): string {
  const { top, height, x } = plot;
  const from = x(fault.fromMs);
  const width = Math.max(round(x(fault.untilMs) - from), MIN_MARK_WIDTH);
  const shade = `<rect class="fault" x="${from}" y="${top}" width="${width}" height="${height}"/>`;
  if (line === undefined) return shade;

  const y = top - ABOVE_PLOT - NAMES_HEIGHT * line;
  return `${shade}<text class="fault-name" x="${round(nameX)}" y="${y}">${escapeHtml(words)}</text>`;
}

function shorten(words: string, letters: number): string {
  return words.length <= letters ? words : `${words.slice(0, letters - 1)}…`;
}

/** Rounds a coordinate to two decimals, which keeps the page small. */
export function round(number: number): number {
  return Math.round(number * 100) / 100;
}
