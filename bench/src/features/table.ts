// Turns the rows of the benchmark into its table.

import { show } from "../report/figures.ts";
import { showResult, table } from "../report/markdown.ts";
import type { Section } from "../report/section.ts";

/** The most that a row may cost: as a multiple of the plain check or of the peer, or in scripts for each request. */
export interface Target {
  readonly atMost: number;
  readonly of: "plain" | "peer" | "scripts";
}

/** Plain data, so that other languages can supply rows too. */
export interface Row {
  readonly feature: string;
  readonly via: string;
  readonly input: string;
  readonly microseconds: number;
  readonly plainMicroseconds: number;
  readonly peer?: { readonly name: string; readonly microseconds: number } | undefined;
  readonly target?: Target | undefined;
  /** Scripts that a request sends to Redis. */
  readonly scripts?: number | undefined;
  /** The ratio to the plain check in the other checkout. */
  readonly otherRatio?: number | undefined;
}

/** @param other the commit of the other checkout, if there is one. */
export function toSection(rows: readonly Row[], other?: string): Section {
  const otherHead = other === undefined ? [] : [`÷ plain at ${other}`];
  const head = ["feature", "interface", "input", "processor time", "÷ plain", ...otherHead];
  const cells = rows.map((row) => [
    row.feature,
    row.via,
    row.input,
    show(row.microseconds, "µs"),
    showRatio(figureOf(row, "plain")),
    ...otherHead.map(() => showRatio(row.otherRatio)),
    row.peer === undefined ? "" : `${showRatio(figureOf(row, "peer"))} ${row.peer.name}`,
    showTarget(row),
  ]);

  const targets = rows.filter(({ target }) => target !== undefined);
  const summary = `Targets met: ${targets.filter(isMet).length} of ${targets.length}.`;
  return {
    title: "Each feature through each interface",
    how: targets.length === 0 ? "" : summary,
    measurements: [],
    remarks: [table([...head, "÷ peer", "target"], cells)],
  };
}

function figureOf(row: Row, of: Target["of"]): number {
  if (of === "scripts") return row.scripts ?? Number.NaN;
  // A server that gets no call may spend no time at all, for the peer too.
  if (row.microseconds === 0) return 0;
  const divisor = of === "plain" ? row.plainMicroseconds : row.peer?.microseconds;
  return row.microseconds / (divisor ?? Number.NaN);
}

function isMet(row: Row): boolean {
  return row.target !== undefined && figureOf(row, row.target.of) <= row.target.atMost;
}

function showRatio(ratio: number | undefined): string {
  if (ratio === undefined) return "";
  // Two digits would make a miss of the smallest target look like that target.
  return show(ratio, ratio < 0.1 ? "of ideal" : "ratio");
}

function showTarget(row: Row): string {
  if (row.target === undefined) return "";
  const { atMost, of } = row.target;
  const result = showResult(isMet(row));
  if (of !== "scripts") return `≤ ${atMost} × ${of}: ${result}`;
  return `≤ ${atMost} script: ${result}, with ${show(figureOf(row, of), "commands")}`;
}
