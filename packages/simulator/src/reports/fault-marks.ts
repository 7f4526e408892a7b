// Marks the faults of a scenario on a chart: a shaded area for the duration, and a name above the chart.

import { escapeHtml } from "./escape-html.ts";
import type { FaultReport } from "./report.ts";

/** Height of a line of names, in SVG units. */
export const NAMES_HEIGHT = 16;
/** Estimated width of a letter in SVG units; common fonts are not wider on average. */
const LETTER_WIDTH = 7;
const BETWEEN_NAMES = 8;
/** Maximum lines of names above a chart. Names without room are only at the top of the page. */
const LINES_MAX = 6;
const MARK_WIDTH_MIN = 2;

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
  const lines: { from: number; to: number }[][] = [];
  return faults.map((fault) => {
    const words = shorten(describeFault(fault), Math.floor((right - left) / LETTER_WIDTH));
    const width = words.length * LETTER_WIDTH;
    const from = Math.max(left, Math.min(x(fault.fromMs), right - width));
    const room = { from, to: from + width + BETWEEN_NAMES };
    let line = lines.findIndex((others) => {
      return others.every((other) => other.to <= room.from || room.to <= other.from);
    });
    if (line < 0 && lines.length === LINES_MAX) return { fault, words, x: from, line: undefined };
    if (line < 0) line = lines.push([]) - 1;
    lines[line]!.push(room);
    return { fault, words, x: from, line };
  });
}

/** Returns the number of lines that the names need. */
export function linesOf(names: readonly FaultName[]): number {
  return names.reduce((max, { line = -1 }) => Math.max(max, line + 1), 0);
}

/** Returns the shaded area and the name of a fault as SVG. */
export function markFault({ fault, words, x: at, line }: FaultName, plot: Plot): string {
  const { top, height, x } = plot;
  const from = x(fault.fromMs);
  const width = Math.max(round(x(fault.untilMs) - from), MARK_WIDTH_MIN);
  const shade = `<rect class="fault" x="${from}" y="${top}" width="${width}" height="${height}"/>`;
  if (line === undefined) return shade;
  const y = top - 8 - NAMES_HEIGHT * line;
  return `${shade}<text class="fault-name" x="${round(at)}" y="${y}">${escapeHtml(words)}</text>`;
}

/**
 * Describes a fault: "store hangs", "crash, node 2", "partition, nodes 1 to 3 and store | 4, 5", "network, loss 0.5".
 * If the store is on no side of a partition between nodes, all nodes reach it.
 */
export function describeFault(fault: FaultReport): string {
  const { nodes, sides, storeSide } = fault;
  const said = [fault.fault.replace("-", " ")];
  if (nodes.length > 0) {
    const groups = (sides ?? [nodes]).map((side, index) => {
      return `${describeNodes(side)}${index + 1 === storeSide ? " and store" : ""}`;
    });
    const all = groups.join(" | ");
    const store = fault.fault === "partition" && sides === undefined ? "store | " : "";
    said.push(`${store}node${nodes.length === 1 ? "" : "s"} ${all}`);
  }
  return [...said, ...describeOwn(fault)].join(", ");
}

/** Returns the time of a fault: "4 s to 6 s", or "4 s" if it has no duration. */
export function describeWhen({ fromMs, untilMs }: FaultReport): string {
  return `${fromMs / 1_000} s${untilMs > fromMs ? ` to ${untilMs / 1_000} s` : ""}`;
}

function describeOwn({ lost, forgets, losesMs, network = {}, stepMs }: FaultReport): string[] {
  const { betweenRegions = {}, ...everywhere } = network;
  const values = (options: object) =>
    Object.entries(options).map(([name, value]) => `${name} ${value}`);
  return [
    ...(lost === undefined || lost === "both" ? [] : [lost]),
    ...(forgets === true ? ["comes back empty"] : []),
    ...(losesMs === undefined ? [] : [`fails over without its last ${losesMs} ms`]),
    ...values(everywhere),
    ...values(betweenRegions).map((said) => `${said} between regions`),
    ...(stepMs === undefined ? [] : [`${stepMs > 0 ? "+" : ""}${stepMs} ms`]),
  ];
}

/** Lists node numbers, and shortens three or more in a row: "1 to 3, 5". */
function describeNodes(nodes: readonly number[]): string {
  const rows: number[][] = [];
  for (const node of nodes) {
    if (rows.at(-1)?.at(-1) === node - 1) rows.at(-1)!.push(node);
    else rows.push([node]);
  }
  return rows
    .map((row) => (row.length < 3 ? row.join(", ") : `${row[0]} to ${row.at(-1)}`))
    .join(", ");
}

function shorten(words: string, letters: number): string {
  return words.length <= letters ? words : `${words.slice(0, letters - 1)}…`;
}

export function round(number: number): number {
  return Math.round(number * 100) / 100;
}
