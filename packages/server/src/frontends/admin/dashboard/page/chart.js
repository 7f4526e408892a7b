// Traffic and events over time, drawn by uPlot in the colours of the style sheet. Dragging zooms.

import { useLayoutEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import { localTime, short } from "./format.js";
import { html } from "./html.js";
import { between, withRange } from "./range.js";

/** @import { History } from "../../../../node/history-resources.ts" */

/**
 * @typedef {object} Line
 * @property {string} label
 * @property {string} tone name of a colour
 * @property {number[] | number} values one for each step, or a limit
 * @property {boolean} [isPart] of other lines, so it may lie on top of one
 */

/** @typedef {{ title: string, history: History, lines: Line[], isSmall?: boolean }} Props */

const OUTCOMES = /** @type {const} */ ([
  ["allowed", "Allowed", "accent"],
  ["denied", "Denied", "bad"],
  ["degraded", "Degraded", "warn"],
  ["shadowDenied", "Shadow would deny", "muted"],
]);

/**
 * Returns the lines of the requests, added up. Rare outcomes have a line only if they occur.
 * @param {readonly { points: readonly Partial<Record<(typeof OUTCOMES)[number][0], number>>[] }[]} all
 * @returns {Line[]}
 */
export function outcomeLines(all) {
  return OUTCOMES.map(([name, label, tone], index) => {
    const values = (all[0]?.points ?? []).map((_, step) =>
      all.reduce((sum, { points }) => sum + (points[step]?.[name] ?? 0), 0),
    );
    return { label, tone, values, isPart: index >= 2 };
  }).filter(({ values, isPart }) => (isPart ? values.some(Boolean) : values.length > 0));
}

/** In seconds. */
const TICKS = [1, 2, 5, 10, 30, 60, 120, 180, 360, 720, 1_440, 2_880, 10_080, 43_200].map(
  (m) => 60 * m,
);

/** @param {string} name */
const colour = (name) => getComputedStyle(document.body).getPropertyValue(`--${name}`);
/** @param {string} iso */
const secondsOf = (iso) => Date.parse(iso) / 1_000;

const DARK = matchMedia("(prefers-color-scheme: dark)");

/** @param {Omit<Props, "history"> & { history: History | undefined }} props */
export function Chart(props) {
  if (props.history === undefined || props.lines.length === 0) {
    const text =
      props.history?.isOn && props.history.gaps.length === 0
        ? "Nothing to draw in this range."
        : "Unknown.";
    return html`<p class="empty ${props.isSmall ? "small-chart" : ""}">${text}</p>`;
  }
  const key = [props.history.isUnfinished, ...props.lines.map(({ label }) => label)].join();
  return html`<${Plot} key=${key} ...${props} />`;
}

/** @param {Props} props */
function Plot({ title, history, lines, isSmall = false }) {
  const element = useRef(/** @type {HTMLElement | null} */ (null));
  const plot = useRef(/** @type {uPlot | undefined} */ (undefined));
  const events = useRef(history.events);
  events.current = history.events;
  const from = secondsOf(history.from);
  const step = history.stepMs / 1_000;
  const steps = Math.round((secondsOf(history.to) - from) / step);
  // One more point ends the last step.
  const times = Array.from({ length: steps + 1 }, (_, index) => from + index * step);
  // If a part of the history is missing, an empty step is unknown, not zero.
  const isUnknown = (/** @type {number} */ index) =>
    history.gaps.length > 0 &&
    !lines.some(({ values }) => typeof values !== "number" && values[index]);
  // A line would drop at an unfinished step. So it ends before that step, whose count is a dot at the last point.
  const lastWhole = Math.max(steps - (history.isUnfinished ? 2 : 1), 0);
  const indexes = times.map((_, index) =>
    index === steps ? steps - 1 : Math.min(index, lastWhole),
  );
  const columns = lines.map(({ values }) =>
    indexes.map((index) =>
      typeof values === "number" ? values : isUnknown(index) ? null : (values[index] ?? 0),
    ),
  );
  /** @type {uPlot.AlignedData} */
  const data = [times, ...columns];
  useLayoutEffect(() => plot.current?.setData(data));
  useLayoutEffect(() => {
    const parent = /** @type {HTMLElement} */ (element.current);
    const size = () => ({ width: parent.clientWidth, height: isSmall ? 96 : 200 });
    const hooks = {
      drawAxes: [(/** @type {uPlot} */ own) => drawEvents(own, events.current)],
      setSelect: [zoom],
    };
    const created = new uPlot(
      { ...size(), ...plotOptions(lines, isSmall, history.isUnfinished), hooks },
      data,
      parent,
    );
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
  const peaks = lines.map(
    ({ label }, index) => `${label} ${short(Math.max(...(columns[index] ?? []).map(Number)))}`,
  );
  return html`<div class="chart" ref=${element} role="img" aria-label="${title}, at most: ${peaks.join(", ")}" />`;
}

/** @param {uPlot} plot */
function zoom(plot) {
  const { left, width } = plot.select;
  const msAt = (/** @type {number} */ x) => Math.round(1_000 * plot.posToVal(x, "x"));
  if (width > 0) location.hash = withRange(between(msAt(left), msAt(left + width)));
}

/** @param {string} kind */
export const isFault = (kind) => kind === "outage" || kind === "loss";

/** Many changes or restarts must not hide an outage. @param {{ kind: string }} a @param {{ kind: string }} b */
export const outagesFirst = (a, b) => Number(isFault(b.kind)) - Number(isFault(a.kind));

/** An outage is a band, any other event a line. @param {uPlot} plot @param {History["events"]} events */
function drawEvents(plot, events) {
  const { ctx, bbox } = plot;
  const end = bbox.left + bbox.width;
  const xOf = (/** @type {string} */ at) =>
    Math.max(bbox.left, Math.min(end, plot.valToPos(secondsOf(at), "x", true)));
  /** @type {number[][]} */
  const labels = [];
  ctx.save();
  Object.assign(ctx, {
    font: `${11 * devicePixelRatio}px system-ui`,
    textAlign: "left",
    textBaseline: "bottom",
  });
  for (const { at, until, kind } of events.toSorted(outagesFirst)) {
    const x = xOf(at);
    const width = kind === "outage" ? (until ? xOf(until) : end) - x : 0;
    const tone = colour(isFault(kind) ? "warn" : "muted");
    ctx.fillStyle = `${tone}${width > 2 ? 20 : 80}`;
    ctx.fillRect(x, bbox.top, Math.max(width, devicePixelRatio), bbox.height);
    const textWidth = ctx.measureText(`${kind} `).width;
    const left = Math.min(x, ctx.canvas.width - textWidth);
    if (labels.some(([from = 0, to = 0]) => left < to && left + textWidth > from)) continue;
    ctx.fillStyle = tone;
    ctx.fillText(kind, left, bbox.top - 1);
    labels.push([left, left + textWidth]);
  }
  ctx.restore();
}

/**
 * @param {Line[]} lines @param {boolean} isSmall @param {boolean} isUnfinished
 * @returns {Omit<uPlot.Options, "width" | "height">}
 */
function plotOptions(lines, isSmall, isUnfinished) {
  /** At midnight, the day. @param {number} seconds */
  const clock = (seconds) => {
    const time = new Date(seconds * 1_000).toLocaleTimeString("en-GB").slice(0, 5);
    return time === "00:00"
      ? new Date(seconds * 1_000).toLocaleDateString("en-GB", { day: "numeric", month: "short" })
      : time;
  };
  /** Without a cursor, the legend has the last step. @type {(format: typeof clock) => uPlot.Series.Value} */
  const legend = (format) => (plot, _value, series, index) => {
    const isLast = (index ?? Infinity) >= plot.data[0].length - 2;
    const value = plot.data[series]?.at(isLast ? (series === 0 ? -2 : -1) : Number(index));
    if (typeof value !== "number") return "unknown";
    return format(value) + (series === 0 && isLast && isUnfinished ? ", so far" : "");
  };
  const axis = {
    font: "12px system-ui",
    stroke: () => colour("muted"),
    grid: { stroke: () => colour("border"), width: 1 },
    ticks: { show: false },
  };
  return {
    padding: [16, 20, 0, 0],
    legend: {
      show: !isSmall,
      markers: { width: 0, fill: (_, series) => `var(--${lines[series - 1]?.tone})` },
    },
    cursor: { y: false, drag: { setScale: false, dist: 3 } },
    scales: {
      y: { range: (_plot, _min, max) => [0, max * 1.1 || 1] },
    },
    axes: [
      {
        ...axis,
        size: 24,
        space: 70,
        incrs: TICKS,
        values: (_, ticks) => ticks.map(clock),
      },
      { ...axis, size: 48, space: 24, values: (_, ticks) => ticks.map(short) },
    ],
    series: [
      {
        label: "Time",
        value: legend((seconds) => localTime(new Date(seconds * 1_000).toISOString())),
      },
      ...lines.map((line) => ({ ...seriesOf(line, isUnfinished), value: legend(short) })),
    ],
  };
}

/** Lines have no area, because the colours of areas would mix. @param {Line} line @param {boolean} isUnfinished */
function seriesOf({ label, tone, values, isPart }, isUnfinished) {
  const isLimit = typeof values === "number";
  const hasDot = isUnfinished && !isLimit;
  const stepped = uPlot.paths.stepped?.({ align: 1 });
  return /** @satisfies {uPlot.Series} */ ({
    label,
    width: 2,
    dash: isLimit ? [8, 6] : isPart ? [3, 3] : [],
    stroke: () => colour(tone),
    points: {
      show: hasDot,
      size: 7,
      fill: () => colour("surface"),
      filter: ({ data }) => (hasDot ? [data[0].length - 1] : null),
    },
    paths: (plot, series, first, last) =>
      stepped?.(plot, series, first, last - Number(hasDot)) ?? null,
  });
}
