// Traffic and events over time, drawn by uPlot in the colours of the style sheet. Dragging zooms.

import { useLayoutEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import type { History } from "../src/node/history-resources.ts";
import { duration, localTime, short } from "./format.ts";
import { between, currentRange, withRange } from "./range.tsx";

interface Line {
  label: string;
  /** Name of a colour. */
  tone: string;
  /** One for each step, or a limit. */
  values: number[] | number;
  /** Of other lines, so it may lie on top of one. */
  isPart?: boolean;
}

interface Props {
  title: string;
  history: History;
  lines: Line[];
  isSmall?: boolean;
}

const OUTCOMES = [
  ["allowed", "Allowed", "accent"],
  ["denied", "Denied", "bad"],
  ["degraded", "Degraded", "warn"],
  ["shadowDenied", "Shadow would deny", "muted"],
] as const;

/** Returns the lines of the requests, added up. Rare outcomes have a line only if they occur. */
export function outcomeLines(
  all: readonly { points: readonly Partial<Record<(typeof OUTCOMES)[number][0], number>>[] }[],
): Line[] {
  return OUTCOMES.map(([name, label, tone], index) => {
    const values = (all[0]?.points ?? []).map((_, step) =>
      all.reduce((sum, { points }) => sum + (points[step]?.[name] ?? 0), 0),
    );
    return { label, tone, values, isPart: index >= 2 };
  }).filter(({ values, isPart }) => (isPart ? values.some(Boolean) : values.length > 0));
}

/** In seconds. */
const TICKS = [
  10,
  30,
  ...[1, 2, 5, 10, 30, 60, 120, 180, 360, 720, 1_440, 2_880, 10_080, 43_200].map((m) => 60 * m),
];

const colour = (name: string) => getComputedStyle(document.body).getPropertyValue(`--${name}`);
const secondsOf = (iso: string) => Date.parse(iso) / 1_000;

const DARK = matchMedia("(prefers-color-scheme: dark)");

export function Chart(props: Omit<Props, "history"> & { history: History | undefined }) {
  if (props.history === undefined || props.lines.length === 0) {
    const text = whyEmpty(props.history);
    return <p class={`empty ${props.isSmall ? "small-chart" : ""}`}>{text}</p>;
  }

  const key = [props.history.isUnfinished, ...props.lines.map(({ label }) => label)].join();
  return <Plot key={key} {...props} history={props.history} />;
}

function whyEmpty(history: History | undefined) {
  if (!history?.isOn || history.gaps.length > 0) return "No history is available.";
  return currentRange() || history.policies.length > 0
    ? "Nothing to draw in this range."
    : "New requests take about 20 seconds to appear here.";
}

/**
 * "Now" begins a step before the first request or fault, so that young traffic fills the chart, but not before
 * the first node has started. All charts of a page begin together.
 */
function firstStep({ from, stepMs, firstStartAt = from, policies, events, gaps }: History) {
  if (currentRange() || gaps.length > 0) return 0;

  const stepOf = (at: string) => Math.floor((Date.parse(at) - Date.parse(from)) / stepMs);
  const requests = policies
    .map(({ points }) => points.findIndex(({ allowed, denied }) => allowed + denied > 0))
    .filter((index) => index >= 0);
  const faults = events.filter(({ kind }) => isFault(kind)).map(({ at }) => stepOf(at));
  if (requests.length === 0) return 0;

  const firstActive = Math.min(...requests, ...faults);
  const hasRunBefore = stepOf(firstStartAt) < firstActive;
  return Math.max(0, hasRunBefore ? firstActive - 1 : firstActive);
}

/**
 * Returns the start of each step, in seconds. The step in which the first node started begins with that start, so that
 * its traffic is not drawn earlier.
 */
function stepStarts({ from, to, stepMs, firstStartAt = from }: History) {
  const step = stepMs / 1_000;
  const firstStart = secondsOf(firstStartAt);
  const length = Math.round((secondsOf(to) - secondsOf(from)) / step);

  return Array.from({ length }, (_, index) => {
    const start = secondsOf(from) + index * step;
    return start < firstStart && firstStart < start + step ? firstStart : start;
  });
}

/** Nodes may take this long to add a request to the history. */
const LAG_SECONDS = 20;
/** Nodes write the last requests of a step within this time after its end. */
const WRITE_SECONDS = 2;

/**
 * Scales the count of an unfinished step to a whole step, so that steady traffic is a level line. Scaling stops at the
 * count of the previous step, because a short burst would otherwise become a peak that never happened.
 * @param share of the last step that has been counted
 */
function estimateLastStep(counts: (number | null)[], share: number) {
  const last = counts.at(-1) ?? null;
  if (last === null) return null;
  return Math.max(last, Math.min(counts.at(-2) ?? 0, share > 0 ? last / share : Infinity));
}

/** Returns the counts to draw: those of steps that the nodes are still writing are estimates. */
function withEstimates(counts: (number | null)[], { to, now, stepMs, isUnfinished }: History) {
  if (!isUnfinished) return counts;

  const step = stepMs / 1_000;
  const elapsed = secondsOf(now) - (secondsOf(to) - step);
  const share = (elapsed - LAG_SECONDS) / step;

  const ended = counts.slice(0, -1);
  if (elapsed < WRITE_SECONDS && ended.length > 0) {
    ended[ended.length - 1] = estimateLastStep(ended, share + 1);
  }

  return [...ended, estimateLastStep([...ended, counts.at(-1) ?? null], share)];
}

function Plot({ title, history, lines, isSmall = false }: Props) {
  const element = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const events = useRef(history.events);
  const from = secondsOf(history.from);
  const step = history.stepMs / 1_000;
  const end = secondsOf(history.isUnfinished ? history.now : history.to);
  // One more point ends the last step.
  const times = [...stepStarts(history), end];
  const first = firstStep(history);
  events.current = history.events.filter(
    ({ at }) => first === 0 || secondsOf(at) >= from + first * step,
  );
  // If a part of the history is missing, an empty step is unknown, not zero.
  const isUnknown = (index: number) =>
    history.gaps.length > 0 &&
    !lines.some(({ values }) => typeof values !== "number" && values[index]);
  const starts = times.slice(0, -1);

  const counts = lines.map(({ values }) =>
    starts
      .map((_, index) => {
        if (typeof values === "number") return values;
        return isUnknown(index) ? null : (values[index] ?? 0);
      })
      .slice(first),
  );

  const counted = useRef(counts);
  counted.current = [starts.slice(first), ...counts];

  const columns = counts.map((column) => {
    const drawn = withEstimates(column, history);
    return [...drawn, drawn.at(-1) ?? null];
  });

  const data: uPlot.AlignedData = [times.slice(first), ...columns];
  useLayoutEffect(() => plot.current?.setData(data));

  useLayoutEffect(() => {
    const parent = element.current as HTMLElement;
    const size = () => ({ width: parent.clientWidth, height: isSmall ? 96 : 200 });

    const hooks = {
      drawAxes: [(own: uPlot) => drawEvents(own, events.current)],
      setSelect: [zoom],
    };

    const created = new uPlot(
      {
        ...size(),
        ...plotOptions(lines, { isSmall, isUnfinished: history.isUnfinished }, counted),
        hooks,
      },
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

  return (
    <div
      class="chart"
      ref={element}
      role="img"
      aria-label={`${title}, at most: ${peaks.join(", ")}`}
    />
  );
}

function zoom(plot: uPlot) {
  const { left, width } = plot.select;
  const msAt = (x: number) => Math.round(1_000 * plot.posToVal(x, "x"));
  if (width > 0) location.hash = withRange(between(msAt(left), msAt(left + width)));
}

export const isFault = (kind: string) => kind === "outage" || kind === "loss";

/** Many changes or restarts must not hide an outage. */
export const outagesFirst = (a: { kind: string }, b: { kind: string }) =>
  Number(isFault(b.kind)) - Number(isFault(a.kind));

/** An outage is a band, any other event a line. */
function drawEvents(plot: uPlot, events: History["events"]) {
  const { ctx, bbox } = plot;
  const end = bbox.left + bbox.width;
  const xOf = (at: string) =>
    Math.max(bbox.left, Math.min(end, plot.valToPos(secondsOf(at), "x", true)));
  const labels: number[][] = [];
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

/** `counted` is for the legend: it has the starts of the steps, then the unscaled counts. */
function plotOptions(
  lines: Line[],
  { isSmall, isUnfinished }: { isSmall: boolean; isUnfinished: boolean },
  counted: { current: (number | null)[][] },
): Omit<uPlot.Options, "width" | "height"> {
  /** At midnight, the day. */
  const clock = (seconds: number) => {
    const time = new Date(seconds * 1_000).toLocaleTimeString("en-GB").replace(/:00$/, "");
    return time === "00:00"
      ? new Date(seconds * 1_000).toLocaleDateString("en-GB", { day: "numeric", month: "short" })
      : time;
  };

  /** A limit applies to one step, so a total beside it would mislead. */
  const hasLimit = lines.some(({ values }) => typeof values === "number");

  const summary = ({ data }: uPlot, series: number) => {
    const values = Array.from(counted.current[series] ?? [], Number);
    if (hasLimit) return series === 0 ? "Peak" : short(Math.max(...values));
    // Under "Now", the page has live figures. The history lags, so its total would contradict them.
    if (!currentRange()) return series === 0 ? `About ${LAG_SECONDS} s behind` : "";
    if (series > 0) return short(values.reduce((sum, value) => sum + value, 0));

    const length = duration(1_000 * (Number(data[0].at(-1)) - Number(data[0][0])));
    return isUnfinished ? `Total, last ${length}` : `Total over ${length}`;
  };

  /** Without a cursor, the legend sums up the chart. */
  const legend: (format: typeof clock) => uPlot.Series.Value =
    (format) => (plot, _value, series, index) => {
      if (typeof index !== "number") return summary(plot, series);

      const isLast = index >= plot.data[0].length - 2;
      const value = counted.current[series]?.at(isLast ? -1 : index);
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
      ...lines.map((line) => ({ ...seriesOf(line), value: legend(short) })),
    ],
  };
}

/** Lines have no area, because the colours of areas would mix. */
function seriesOf({ label, tone, values, isPart }: Line) {
  const isLimit = typeof values === "number";
  const stepped = uPlot.paths.stepped?.({ align: 1 });

  return {
    label,
    width: 2,
    dash: isLimit ? [8, 6] : isPart ? [3, 3] : [],
    stroke: () => colour(tone),
    points: { show: false },
    ...(stepped && { paths: stepped }),
  } satisfies uPlot.Series;
}
