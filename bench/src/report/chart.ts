// Draws horizontal bars as SVG. The background is part of the picture, so it is legible on light and dark pages.

import { DARK, escaped, LIGHT } from "../../../docs/pictures/generator/svg.ts";

/** One bar. */
export interface Bar {
  readonly label: string;
  readonly value: number;
  /** The value as text. */
  readonly text: string;
  /** Tidegate, a result in which it is behind, or another contender. */
  readonly tone: "ours" | "behind" | "other";
}

/** Content of a chart. */
export interface Chart {
  readonly title: string;
  readonly hint: string;
  /** Groups of bars, with a gap between them. All have the same scale. */
  readonly groups: readonly (readonly Bar[])[];
  /** Whether the values are ratios. Their scale is logarithmic, and the bars start at a line at 1 ×. */
  readonly isRatios?: boolean;
}

const WIDTH = 800;
const TOP = 44;
const ROW = 24;
const BAR = 16;
const GAP = 10;
/** Leaves room for the longest label in DejaVu Sans, the wide font that stands in for Arial on many Linux systems. */
const LABELS_END = 390;
/** Room for the text beside the longest bar. */
const TEXT = 112;

function colors({ ground, edge, text, muted, allowed, denied }: typeof LIGHT): string {
  return (
    `.ground{fill:${ground};stroke:${edge}}text{fill:${text}}.hint,.other{fill:${muted}}` +
    `.ours{fill:${allowed}}.behind{fill:${denied}}path{stroke:${text}}`
  );
}

/** Returns the content of a chart in words, for screen readers. */
function describeChart({ title, groups }: Chart): string {
  const bars = groups.flat().map(({ label, text }) => `${label}: ${text}`);
  return `${title}. ${bars.join("; ")}.`;
}

/** Draws a chart. @throws if a value has no place on the scale. */
export function drawChart(chart: Chart): string {
  const x = scaleOf(chart);
  const origin = x(chart.isRatios ? 1 : 0);
  const parts: string[] = [];
  let top = TOP;
  for (const group of chart.groups) {
    for (const { label, value, text, tone } of group) {
      const left = Math.min(origin, x(value));
      const width = Math.max(Math.abs(x(value) - origin), 1);
      parts.push(
        `<text x="${LABELS_END}" y="${top + 13}" text-anchor="end">${escaped(label)}</text>`,
        `<rect class="${tone}" x="${left}" y="${top}" width="${width}" height="${BAR}"/>`,
        `<text x="${left + width + 6}" y="${top + 13}" font-weight="bold">${escaped(text)}</text>`,
      );
      top += ROW;
    }
    top += GAP;
  }
  if (chart.isRatios) {
    parts.push(
      `<path d="M${origin} ${TOP - 4}V${top - GAP}"/>`,
      `<text class="hint" x="${origin}" y="${top + 4}" text-anchor="middle">1 ×</text>`,
    );
    top += 16;
  }
  const lines = [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${top}" width="${WIDTH}" height="${top}" ` +
      'role="img" font-family="Helvetica,Arial,sans-serif" font-size="13">',
    `<title>${escaped(describeChart(chart))}</title>`,
    `<style>${colors(LIGHT)}@media(prefers-color-scheme:dark){${colors(DARK)}}</style>`,
    `<rect class="ground" x=".5" y=".5" width="${WIDTH - 1}" height="${top - 1}" rx="6"/>`,
    `<text x="20" y="27"><tspan font-size="15" font-weight="bold">${escaped(chart.title)}</tspan>` +
      `<tspan class="hint" dx="12">${escaped(chart.hint)}</tspan></text>`,
    ...parts,
    "</svg>",
  ];
  return `${lines.join("\n")}\n`;
}

/** Returns the function from a value to its horizontal position. */
function scaleOf({ title, groups, isRatios }: Chart): (value: number) => number {
  const scaled = (value: number) => (isRatios ? Math.log(value) : value);
  const values = groups.flat().map(({ label, value }) => {
    if (!Number.isFinite(scaled(value))) throw new Error(`${title}: "${label}" is ${value}`);
    return scaled(value);
  });
  const min = Math.min(0, ...values);
  const range = Math.max(0, ...values) - min || 1;
  const left = LABELS_END + 12;
  return (value) => Math.round(left + ((WIDTH - TEXT - left) * (scaled(value) - min)) / range);
}
