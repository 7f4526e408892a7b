// Traffic and events over time, drawn by uPlot. Dragging zooms.

import { useLayoutEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import type { History } from "../../src/node/history-resources.ts";
import { formatShort } from "../format.ts";
import { currentRange } from "../time-range.ts";
import { listBands } from "./bands.ts";
import { type ChartData, computeChartData, type PlotSetup } from "./chart-data.ts";
import type { Line } from "./lines.ts";
import { createPlotOptions } from "./plot-options.ts";

const DARK_MODE = matchMedia("(prefers-color-scheme: dark)");
const HEIGHT_PX = 200;
const SMALL_HEIGHT_PX = 96;

interface ChartProps {
  title: string;
  history: History | undefined;
  lines: Line[];
  /** A small chart has no legend. */
  isSmall?: boolean;
}

export function Chart({ title, history, lines: givenLines, isSmall = false }: ChartProps) {
  if (history === undefined || (givenLines.length === 0 && listBands(history).length === 0)) {
    return <p class={`empty ${isSmall ? "small-chart" : ""}`}>{explainEmptyChart(history)}</p>;
  }

  // A band is drawn even if there were no requests.
  const emptyLine: Line = { kind: "counts", label: title, tone: "muted", counts: [] };
  const lines = givenLines.length > 0 ? givenLines : [emptyLine];
  const setup = { lines, isSmall, isUnfinished: history.isUnfinished };
  // uPlot reads its options only once, so another setup needs a new instance.
  const key = [history.isUnfinished, ...lines.map(({ label }) => label)].join();
  const data = computeChartData(history, lines, { isLive: !currentRange() });
  return <Plot key={key} title={title} setup={setup} data={data} />;
}

function explainEmptyChart(history: History | undefined) {
  if (!history?.isOn || history.gaps.length > 0) return "No history is available.";
  if (currentRange() || history.policies.length > 0) return "Nothing to draw in this range.";
  return "New requests take about 20 seconds to appear here.";
}

/** Owns an instance of uPlot, and passes it the data of each render. */
function Plot({ title, setup, data }: { title: string; setup: PlotSetup; data: ChartData }) {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<MountedPlot | undefined>(undefined);

  useLayoutEffect(() => {
    if (plot.current) plot.current.update(data);
    else plot.current = mountPlot(container.current as HTMLElement, setup, data);
  });
  useLayoutEffect(() => () => plot.current?.destroy(), []);

  const bandLabels = [...new Set(data.bands.map(({ label }) => label))].join(", ");
  const shading = bandLabels && `. Shaded: ${bandLabels}`;
  const label = `${title}, at most: ${describePeaks(setup.lines, data)}${shading}`;
  return <div class="chart" ref={container} role="img" aria-label={label} />;
}

interface MountedPlot {
  update(data: ChartData): void;
  destroy(): void;
}

/** Draws a chart into `parent`. It follows the width of that element, and the colour scheme of the browser. */
function mountPlot(parent: HTMLElement, setup: PlotSetup, initialData: ChartData): MountedPlot {
  let data = initialData;
  let isDestroyed = false;

  const size = () => ({
    width: parent.clientWidth,
    height: setup.isSmall ? SMALL_HEIGHT_PX : HEIGHT_PX,
  });
  const options = createPlotOptions(setup, () => data);
  const instance = new uPlot({ ...size(), ...options }, toAlignedData(data), parent);

  function resize() {
    if (!isDestroyed) instance.setSize(size());
  }
  // A resize inside the observer's callback would trigger the observer again.
  const observer = new ResizeObserver(() => requestAnimationFrame(resize));
  observer.observe(parent);

  const redraw = () => instance.redraw();
  DARK_MODE.addEventListener("change", redraw);

  return {
    update(newData) {
      data = newData;
      instance.setData(toAlignedData(data));
    },
    destroy() {
      DARK_MODE.removeEventListener("change", redraw);
      observer.disconnect();
      instance.destroy();
      isDestroyed = true;
    },
  };
}

/** A stepped line needs one more point to end its last step, so the last value is repeated. */
function toAlignedData({ stepStarts, end, drawn }: ChartData): uPlot.AlignedData {
  const columns = drawn.map((column) => {
    const lastStep = column.findLastIndex((value) => value !== null);
    return column.toSpliced(lastStep + 1, 0, column[lastStep] ?? null);
  });
  return [[...stepStarts, end], ...columns];
}

function describePeaks(lines: Line[], { drawn }: ChartData) {
  const peaks = lines.map(({ label }, index) => {
    const values = Array.from(drawn[index] ?? [], Number);
    return `${label} ${formatShort(Math.max(0, ...values))}`;
  });
  return peaks.join(", ");
}
