// Formats figures. Tables, charts and sentences all use these functions, so a figure reads the same everywhere.

import type { Bar } from "./chart.ts";
import { figure, type Section, type Unit } from "./section.ts";

/** Two runs of the same code differ by this share. */
export const NOISE = 0.05;

/** Returns a value with its unit. */
export function show(value: number, unit: Unit): string {
  // This contender has no such figure.
  if (Number.isNaN(value)) return "–";
  if (unit === "ratio") return `${value.toFixed(value < 10 ? 2 : 1)} ×`;
  if (unit === "per second") return `${count(Number(value.toPrecision(3)))}/s`;
  if (unit === "bytes") return `${count(value)} bytes`;
  if (unit === "units") return count(value);
  if (unit === "commands") return value.toFixed(2);
  if (unit === "of ideal") return `${value.toFixed(4)} ×`;
  if (unit === "per request") return value.toFixed(4);
  return `${value.toFixed(value < 10 || unit === "%" ? 2 : value < 100 ? 1 : 0)} ${unit}`;
}

/** Describes a ratio of which more is better, as in "**0.85 ×** as fast (worse)". */
export function showGain(ratio: number, words: string): string {
  return `**${show(ratio, "ratio")}** ${words} (${judgeRatio(ratio, "worse", "better")})`;
}

/** Describes a ratio of which less is better, as in "**0.64 ×** the instructions (better)". */
export function showCost(ratio: number, words: string): string {
  return `**${show(ratio, "ratio")}** ${words} (${judgeRatio(ratio, "better", "worse")})`;
}

function judgeRatio(ratio: number, ifLess: string, ifMore: string): string {
  if (ratio < 1 - NOISE) return ifLess;
  return ratio > 1 + NOISE ? ifMore : "about the same";
}

/** Returns a whole number with separators. */
export function count(value: number): string {
  return Math.round(value).toLocaleString("en-US");
}

/** Returns a contender's median, or its figure in a column, as text. */
export function shown(section: Section, contender: string, column?: string): string {
  const { value, unit } = figure(section, contender, column);
  return show(value, unit);
}

/** Returns a contender's bar. Its colour depends on whether the contender's name contains "Tidegate". */
export function barOf(section: Section, contender: string, column?: string): Bar {
  const { value, unit } = figure(section, contender, column);
  const tone = /tidegate/i.test(contender) ? "ours" : "other";
  return { label: contender, value, text: show(value, unit), tone };
}

/** Returns the bar of Tidegate's ratio to another contender. */
export function ratioBar(label: string, ratio: number): Bar {
  return { label, value: ratio, text: show(ratio, "ratio"), tone: ratio < 1 ? "behind" : "ours" };
}

/** Returns the bars of all contenders. */
export function barsOf(section: Section, column?: string): Bar[] {
  return section.measurements.map(({ contender }) => barOf(section, contender, column));
}
