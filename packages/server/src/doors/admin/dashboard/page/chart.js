// Traffic over time, drawn by uPlot in the colours of the style sheet.

import { useLayoutEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import { short } from "./format.js";
import { html } from "./html.js";

/** @import { TrafficPoint } from "../../../../node/resources.ts" */

/**
 * @typedef {object} Line
 * @property {string} label
 * @property {string} tone name of a colour
 * @property {Exclude<keyof TrafficPoint, "at"> | number} value a member of the points, or a limit
 */

/** @typedef {{ title: string, points: readonly TrafficPoint[], lines: Line[], isSmall?: boolean }} Props */

/** @type {Line[]} */
export const OUTCOMES = [
  { label: "Admitted", tone: "accent", value: "allowed" },
  { label: "Denied", tone: "bad", value: "denied" },
];

const DARK = matchMedia("(prefers-color-scheme: dark)");

/** @param {Props} props */
export function Chart(props) {
  if (props.points.length === 0) {
    return html`<p class="empty ${props.isSmall ? "small-chart" : ""}">No traffic to draw yet.</p>`;
  }
  return html`<${Plot} key=${props.lines.map(({ label }) => label).join()} ...${props} />`;
}

/** @param {Props} props */
function Plot({ title, points, lines, isSmall = false }) {
  const element = useRef(/** @type {HTMLElement | null} */ (null));
  const plot = useRef(/** @type {uPlot | undefined} */ (undefined));
  const columns = lines.map(({ value }) =>
    points.map((point) => (typeof value === "number" ? value : point[value])),
  );
  /** @type {uPlot.AlignedData} */
  const data = [points.map(({ at }) => Date.parse(at) / 1_000), ...columns];
  useLayoutEffect(() => plot.current?.setData(data));
  useLayoutEffect(() => {
    const parent = /** @type {HTMLElement} */ (element.current);
    const size = () => ({ width: parent.clientWidth, height: isSmall ? 64 : 220 });
    const created = new uPlot({ ...size(), ...plotOptions(lines, isSmall) }, data, parent);
    plot.current = created;
    // A resize inside the observer's callback would trigger the observer again.
    const observer = new ResizeObserver(() =>
      requestAnimationFrame(() => plot.current?.setSize(size())),
    );
    observer.observe(parent);
    const redraw = () => created.redraw();
    DARK.addEventListener("change", redraw);
    return () => {
      DARK.removeEventListener("change", redraw);
      observer.disconnect();
      created.destroy();
      plot.current = undefined;
    };
  }, []);
  const latest = lines.map(({ label }, index) => `${label} ${short(columns[index]?.at(-1) ?? 0)}`);
  return html`<div class="chart" ref=${element} role="img" aria-label="${title}, per second: ${latest.join(", ")}" />`;
}

/** @param {Line[]} lines @param {boolean} isSmall @returns {Omit<uPlot.Options, "width" | "height">} */
function plotOptions(lines, isSmall) {
  /** @param {string} name */
  const colour = (name) => getComputedStyle(document.body).getPropertyValue(`--${name}`);
  /** @param {number} seconds */
  const clock = (seconds) => new Date(seconds * 1_000).toLocaleTimeString("en-GB");
  /** Without a cursor, the legend has the latest values. @type {(format: typeof clock) => uPlot.Series.Value} */
  const legend = (format) => (plot, value, series) =>
    format(value ?? plot.data[series]?.at(-1) ?? 0);
  const axis = {
    show: !isSmall,
    font: "12px system-ui",
    stroke: () => colour("muted"),
    grid: { stroke: () => colour("border"), width: 1 },
    ticks: { show: false },
  };
  return {
    padding: isSmall ? [4, 4, 4, 4] : [12, 20, 0, 0],
    legend: {
      show: !isSmall,
      markers: { width: 0, fill: (_, series) => `var(--${lines[series - 1]?.tone})` },
    },
    cursor: { show: !isSmall, y: false, drag: { x: false } },
    scales: {
      x: { range: (plot) => timeRange(plot.data[0]) },
      y: { range: (_plot, _min, max) => [0, max * 1.1 || 1] },
    },
    axes: [
      {
        ...axis,
        size: 30,
        space: 70,
        incrs: [60, 120, 300, 600],
        values: (_, ticks) => ticks.map((tick) => clock(tick).slice(0, 5)),
      },
      { ...axis, size: 48, values: (_, ticks) => ticks.map(short) },
    ],
    series: [
      { label: "Time", value: legend(clock) },
      ...lines.map(({ label, tone, value }) => ({
        label,
        value: legend(short),
        width: 2,
        stroke: () => colour(tone),
        points: { show: (/** @type {uPlot} */ plot) => plot.data[0].length === 1 },
        ...(typeof value === "number" ? { dash: [8, 6] } : { fill: () => `${colour(tone)}18` }),
      })),
    ],
  };
}

/** At least a minute, so that the axis has a label. @param {uPlot.AlignedData[0]} times @returns {[number, number]} */
function timeRange(times) {
  const last = times.at(-1) ?? 0;
  return [Math.min(times[0] ?? 0, last - 60), last];
}
